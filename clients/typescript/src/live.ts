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

/** The result of one query, kept up to date for all who look at it. */
class Result {
  readonly views = new Set<View>();
  readonly controller = new AbortController();
  /** The last whole result: while a new one arrives, this is the old one. */
  rows = new Map<number, Row>();
  /** Counts its changes; 0 until it has been whole. */
  edition = 0;
  status?: StreamStatus;
  end?: { error: unknown };

  async keep(subscribe: Subscribe): Promise<void> {
    const onStatus = (status: StreamStatus) => {
      this.status = status;
      for (const view of [...this.views]) view.tell(status);
    };
    let rows = new Map<number, Row>();
    try {
      for await (const events of subscribe({ signal: this.controller.signal, onStatus })) {
        for (const event of events) {
          if (event.type === "begin") rows = new Map();
          else if (event.type === "ready") this.rows = rows;
          else if (event.type === "delete") rows.delete(event.id);
          else rows.set(event.id, event.row);
        }
        if (rows !== this.rows) continue;
        this.edition += 1;
        for (const view of this.views) view.wake();
      }
    } catch (error) {
      this.end = { error };
      for (const view of this.views) view.wake();
    }
  }
}

/** Equal queries of a client share one subscription. A view that is slow holds up nobody: it gets the newest rows when it asks. */
export class LiveResults {
  readonly #results = new Map<string, Result>();

  /** Batches of one array each. */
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
        // What one view throws is no reason for the others to end.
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

    // A row that has not changed stays the same object, which spares frameworks their work.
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
