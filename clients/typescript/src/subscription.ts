import { LostError, type RequestError } from "./errors.ts";
import type { Feed } from "./follow.ts";
import type { Line } from "./lines.ts";
import type { RowReader } from "./rows.ts";
import type { Call } from "./transport.ts";
import { type Cell, objectShape } from "./values.ts";

/** What a subscription tells. Rows keep their `id` as long as they are in the result. */
export type SubscriptionEvent<T> =
  /** A result begins, and what was known of an earlier one is void. `reason` says why there was an earlier one. */
  | { type: "begin"; columns: string[]; reason?: string }
  | { type: "row"; id: number; row: T }
  /** All rows have been told; changes follow. */
  | { type: "ready" }
  /** `row` of a delete is what the row was. */
  | { type: "insert" | "update" | "delete"; id: number; row: T; change: number };

/** A change as it travels. */
type ChangeCells = [type: "insert" | "update" | "delete", row: number, cells: Cell[], change: number];

/** The rows of a query and their changes, and how to go on behind the last one. */
export class SubscriptionFeed<T> implements Feed<SubscriptionEvent<T>> {
  readonly history = "brief";
  #id: string | null = null;
  /** The last change that was told; undefined until all rows were. */
  #change?: number;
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
    if (this.#shape === undefined) return { method: "POST", path, body: { plain: () => this.statement } };
    if (this.#change === undefined) throw new LostError("the connection broke before all rows had come");
    if (this.#id === null) throw new LostError("a proxy hides the header corro-query-id, by which it would go on");
    return { method: "GET", path: `${path}/${this.#id}`, query: { from: this.#change, skip_rows: "true" } };
  }

  isLoss(error: RequestError): boolean {
    return this.hasPlace && (error.status === 404 || error.code === "history_lost");
  }

  opened(response: Response): undefined {
    this.#id = response.headers.get("corro-query-id");
  }

  take(line: Line): SubscriptionEvent<T> | undefined {
    if (line.error !== undefined) throw new LostError(line.error, line.code);
    if (line.change) return this.#takeChange(line.change as ChangeCells);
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
    return { type, id, row: this.#shape!(cells), change };
  }

  restart(reason: string): void {
    this.#id = null;
    this.#change = undefined;
    this.#shape = undefined;
    this.#reason = reason;
  }
}
