import { LostError, type RequestError } from "./errors.ts";
import type { Feed } from "./follow.ts";
import type { Line } from "./lines.ts";
import type { RowReader } from "./rows.ts";
import type { Call } from "./transport.ts";
import { type Cell, objectShape } from "./values.ts";

/** An event of a subscription. A row keeps its `id` as long as it is in the result. */
export type SubscriptionEvent<T> =
  /** A new result starts and replaces any earlier one. `reason` says why the subscription restarted. */
  | { type: "begin"; columns: string[]; reason?: string }
  | { type: "row"; id: number; row: T }
  /** All initial rows have been sent, and changes follow. */
  | { type: "ready" }
  /** For a delete, `row` has the old values. `more` is set while the rows may show a part of a transaction. */
  | { type: "insert" | "update" | "delete"; id: number; row: T; change: number; more?: true };

/** A change in its wire format. */
type ChangeCells = [type: "insert" | "update" | "delete", row: number, cells: Cell[], change: number];

/** Parses a subscription's rows and changes, and tracks the position for resuming. */
export class SubscriptionFeed<T> implements Feed<SubscriptionEvent<T>> {
  readonly history = "brief";
  #id: string | null = null;
  /** The last change that was delivered. Undefined until all initial rows were. */
  #change?: number;
  #batchEnd = 0;
  /** Undefined until the result has begun. */
  #shape?: (cells: Cell[]) => T;
  #reason?: string;

  /** @param statement As JSON. */
  constructor(readonly statement: string, readonly reader?: RowReader<T>) {}

  get hasPlace(): boolean {
    return this.#change !== undefined;
  }

  next(): Call {
    const path = "v1/subscriptions";
    if (this.#shape === undefined) return { method: "POST", path, query: { batches: "true" }, body: { plain: () => this.statement } };
    if (this.#change === undefined) throw new LostError("the connection broke before all rows had arrived");
    if (this.#id === null) throw new LostError("a proxy hides the header corro-query-id, which is needed to resume");
    return { method: "GET", path: `${path}/${this.#id}`, query: { from: this.#change, skip_rows: "true", renew: "true", batches: "true" } };
  }

  isLoss(error: RequestError): boolean {
    return this.hasPlace && (error.status === 404 || error.code === "history_lost");
  }

  opened(response: Response): undefined {
    this.#id = response.headers.get("corro-query-id");
    this.#batchEnd = 0;
  }

  take(line: Line): SubscriptionEvent<T> | undefined {
    if (line.error !== undefined) throw new LostError(line.error, line.code);
    if (line.change) return this.#takeChange(line.change as ChangeCells);
    if (line.batch_end !== undefined) this.#batchEnd = line.batch_end;
    if (line.columns) {
      this.#shape = objectShape(line.columns, this.reader);
      return { type: "begin", columns: line.columns, ...(this.#reason !== undefined && { reason: this.#reason }) };
    }
    if (line.row) return { type: "row", id: line.row[0], row: this.#shape!(line.row[1]) };
    if (line.eoq) {
      this.#change = line.eoq.change_id;
      return { type: "ready" };
    }
  }

  #takeChange([type, id, cells, change]: ChangeCells): SubscriptionEvent<T> {
    if (change !== this.#change! + 1) throw new LostError(`change ${change} came after change ${this.#change}`);
    this.#change = change;
    const row = this.#shape!(cells);
    return change < this.#batchEnd ? { type, id, row, change, more: true } : { type, id, row, change };
  }

  restart(reason: string): void {
    this.#id = null;
    this.#change = undefined;
    this.#shape = undefined;
    this.#reason = reason;
  }
}
