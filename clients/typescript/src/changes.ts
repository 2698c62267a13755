import { LostError, type RequestError } from "./errors.ts";
import { factsOf } from "./failure.ts";
import type { Feed, FollowOptions } from "./follow.ts";
import type { Line } from "./lines.ts";
import type { Call } from "./transport.ts";
import { type Cell, decodeCell, decodeCells, type Row, type Value } from "./values.ts";

/** The primary key of a row that was written or deleted. */
export type UpdateEvent =
  /** The stream is complete from here on. Read the table now, because changes made earlier or while disconnected are not sent. */
  | { type: "begin"; reason?: string }
  | { type: "update" | "delete"; key: Value[] };

/** Table updates have no history, so each connection starts over. */
export class UpdateFeed implements Feed<UpdateEvent> {
  readonly history = "none";
  readonly hasPlace = false;
  #reason?: string;

  constructor(readonly table: string) {}

  next(): Call {
    return { method: "POST", path: `v1/updates/${encodeURIComponent(this.table)}` };
  }

  opened(): UpdateEvent {
    const reason = this.#reason;
    this.#reason = "the connection broke";
    return { type: "begin", ...(reason !== undefined && { reason }) };
  }

  take(line: Line): UpdateEvent | undefined {
    if (line.error !== undefined) throw new LostError(line.error, line.code);
    if (line.notify) return { type: line.notify[0], key: decodeCells(line.notify[1]) };
  }

  restart(reason: string): void {
    this.#reason = reason;
  }
}

export interface ChangesOptions extends FollowOptions {
  /** Resume after this change: the `id` of the last event that was processed. */
  after?: number;
  /** Only changes to these tables. An empty list means all tables. */
  tables?: string[];
}

/** An event of the change feed. To resume later, keep the `id` of the last event. */
export type ChangeEvent =
  /** The feed is complete from here on. Read the tables now, because earlier changes are not sent. */
  | { type: "begin"; id: number; reason?: string }
  | RowChange
  /** Changes to these tables are no longer available. Read the tables again. */
  | { type: "missing"; id: number; tables: string[] };

export interface RowChange {
  type: "insert" | "update" | "delete";
  id: number;
  /** The `id` of the last change that was committed together with this one. */
  commit: number;
  table: string;
  key: Value[];
  /** Null for an insert. */
  old: Row | null;
  /** Null for a delete. */
  new: Row | null;
  /** The node that made the change, and its version number there. */
  actor?: string;
  version?: number;
}

/** A change in its wire format. */
interface ChangeLine extends Omit<RowChange, "key" | "old" | "new"> {
  key: Cell[];
  old: Record<string, Cell> | null;
  new: Record<string, Cell> | null;
}

export class ChangeFeed implements Feed<ChangeEvent> {
  readonly history = "kept";
  #after?: number;
  #reason?: string;
  readonly #tables?: string;

  constructor({ after, tables }: ChangesOptions) {
    this.#after = after;
    this.#tables = tables?.join();
  }

  get hasPlace(): boolean {
    return this.#after !== undefined;
  }

  next(): Call {
    return { method: "GET", path: "v1/changes", query: { after: this.#after, tables: this.#tables } };
  }

  isLoss(error: RequestError): boolean {
    const { code } = error;
    const { isAgents = false } = factsOf(error);
    if (!this.hasPlace || error.status !== 400) return false;
    // Older agents send no code.
    return code === undefined ? isAgents && !error.reason.startsWith("no such table") : code === "history_lost";
  }

  take(line: Line): ChangeEvent | undefined {
    if (line.error !== undefined) throw new LostError(line.error, line.code);
    if (line.position !== undefined) {
      const isFirst = this.#after === undefined;
      this.#after = line.position;
      // An agent repeats the position at which it resumed, and reports its position after a long idle time.
      if (!isFirst) return;
      return { type: "begin", id: line.position, ...(this.#reason !== undefined && { reason: this.#reason }) };
    }
    if (line.missing) {
      this.#after = line.missing.id;
      return { type: "missing", ...line.missing };
    }
    if (line.change) {
      const change = line.change as ChangeLine;
      this.#after = change.id;
      return { ...change, key: decodeCells(change.key), old: decodeRow(change.old), new: decodeRow(change.new) };
    }
  }

  restart(reason: string): void {
    this.#after = undefined;
    this.#reason = reason;
  }
}

function decodeRow(row: Record<string, Cell> | null): Row | null {
  return row && Object.fromEntries(Object.entries(row).map(([name, cell]) => [name, decodeCell(cell)]));
}
