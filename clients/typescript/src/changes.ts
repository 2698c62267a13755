import { LostError, type RequestError } from "./errors.ts";
import { factsOf } from "./failure.ts";
import type { Feed, FollowOptions } from "./follow.ts";
import type { Line } from "./lines.ts";
import type { Call } from "./transport.ts";
import { type Cell, decodeCell, decodeCells, type Row, type Value } from "./values.ts";

/** Which row of a table was written or deleted, by its primary key. */
export type UpdateEvent =
  /** From here on all is told. Read the table now: what was changed before is not told, and neither what was during a break. */
  | { type: "begin"; reason?: string }
  | { type: "update" | "delete"; key: Value[] };

/** Keys have no history, so that each connection begins anew. */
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
  /** Go on behind this change: the `id` of the last event that was dealt with. */
  after?: number;
  /** Of these tables alone. An empty list is all of them. */
  tables?: string[];
}

/** What happened to any row of any table. To go on later, keep the `id` of the last event. */
export type ChangeEvent =
  /** From here on all is told. Read the tables now: what was changed before is not told. */
  | { type: "begin"; id: number; reason?: string }
  | RowChange
  /** Changes of these tables are not there any more: read them again. */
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
  /** The node that made the change, and the version that it gave it. */
  actor?: string;
  version?: number;
}

/** A change as it travels. */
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
    // Former agents have no codes.
    return code === undefined ? isAgents && !error.reason.startsWith("no such table") : code === "history_lost";
  }

  take(line: Line): ChangeEvent | undefined {
    if (line.error !== undefined) throw new LostError(line.error, line.code);
    if (line.position !== undefined) {
      const isFirst = this.#after === undefined;
      this.#after = line.position;
      // An agent repeats the place where it was asked to go on, and says where it is when there was nothing to tell for long.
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
