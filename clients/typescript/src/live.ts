import type { StreamOptions, StreamStatus } from "./follow.ts";
import type { RowReader } from "./rows.ts";
import { nothing, onAbort } from "./signals.ts";
import type { SubscriptionEvent } from "./subscription.ts";
import type { Row } from "./values.ts";

type Subscribe = (options: StreamOptions & { signal: AbortSignal }) => AsyncIterable<SubscriptionEvent<Row>[]>;

interface View {
  wake(): void;
  tell(status: StreamStatus): void;
}

/** The result of one query, kept up to date for all its views. */
class Result {
  readonly views = new Set<View>();
  readonly controller = new AbortController();
  /** The last complete result. It stays while a new one is arriving. */
  rows = new Map<number, Row>();
  /** Counts changes. 0 until the first result is complete. */
  edition = 0;
  status?: StreamStatus;
  end?: { error: unknown };

  async keep(subscribe: Subscribe): Promise<void> {
    const onStatus = (status: StreamStatus) => {
      this.status = status;
      for (const view of [...this.views]) view.tell(status);
    };
    /** The events that wait for the end of the rows, or of their batch. */
    let held: SubscriptionEvent<Row>[] = [];
    try {
      for await (const events of subscribe({ signal: this.controller.signal, onStatus })) {
        const edition = this.edition;
        for (const event of events) {
          if (event.type === "begin") held = [];
          held.push(event);
          if (event.type === "begin" || event.type === "row" || "more" in event) continue;
          this.#apply(held);
          held = [];
        }
        if (edition === this.edition) continue;
        for (const view of this.views) view.wake();
      }
    } catch (error) {
      this.end = { error };
      for (const view of this.views) view.wake();
    }
  }

  #apply(events: SubscriptionEvent<Row>[]): void {
    for (const event of events) {
      if (event.type === "begin") this.rows = new Map();
      else if (event.type === "delete") this.rows.delete(event.id);
      else if (event.type !== "ready") this.rows.set(event.id, event.row);
    }
    this.edition += 1;
  }
}

/** Shares one subscription among a client's identical queries. A slow view blocks no other, and gets the latest rows when it reads. */
export class LiveResults {
  readonly #results = new Map<string, Result>();

  /** Yields batches of one array each. */
  async *view<T>(
    key: string,
    subscribe: Subscribe,
    { signal, onStatus, row: reader }: StreamOptions & { signal: AbortSignal; row?: RowReader<T> },
  ): AsyncGenerator<T[][], void> {
    const known = this.#results.get(key);
    const result = known === undefined || known.end ? new Result() : known;
    let ownEnd: { error: unknown } | undefined;
    const view: View = {
      wake: nothing,
      tell(status) {
        // An error in one view must not end the others.
        try {
          onStatus?.(status);
        } catch (error) {
          ownEnd ??= { error };
          view.wake();
        }
      },
    };
    const leave = () => {
      view.wake();
      if (!result.views.delete(view) || result.views.size > 0) return;
      result.controller.abort();
      if (this.#results.get(key) === result) this.#results.delete(key);
    };
    const forget = onAbort(signal, leave);
    result.views.add(view);
    this.#results.set(key, result);
    if (result !== known) result.keep(subscribe);
    else if (result.status) view.tell(result.status);

    // An unchanged row keeps its object identity, so that UI frameworks can skip it.
    const read = new WeakMap<Row, T>();
    const readOnce = (row: Row) => read.get(row) ?? read.set(row, reader!({ ...row })).get(row)!;
    try {
      for (let seen = 0; !signal.aborted;) {
        if (ownEnd) throw ownEnd.error;
        if (seen < result.edition) {
          seen = result.edition;
          yield [reader ? Array.from(result.rows.values(), readOnce) : [...result.rows.values()] as T[]];
        } else if (result.end) throw result.end.error;
        else await new Promise<void>((resolve) => view.wake = resolve);
      }
    } finally {
      forget();
      leave();
    }
  }
}
