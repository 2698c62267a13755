import { PatinaError, RowsLostError } from "./errors.ts";
import { describe } from "./failure.ts";
import type { RowReader } from "./rows.ts";
import { type Cell, objectShape, type Row, uniqueNames } from "./values.ts";

/** Identifies a transaction across the cluster. */
export interface Version {
  /** The node's version number for this transaction. Null if no replicated row changed. */
  version: number | null;
  /** The node that ran it. */
  actor: string;
  /** What a transaction without a version may have seen. A query with `after` waits for that. */
  position?: string;
}

/** The result of a committed transaction. */
export interface TransactionResult<T = Row> extends Version {
  /**
   * The rows of all statements (SELECT or RETURNING). A second column with the same name is called `name:1`.
   *
   * Reading it throws a `RowsLostError` if `rowsLost` is set, and a `PatinaError` if the `row` option rejected a row.
   */
  rows: T[];
  /** The result of each statement. `columns` is present if the statement can return rows, even if it returned none. */
  results: { rowsAffected: number; rows: T[]; seconds: number; columns?: string[] }[];
  seconds: number;
  /** Whether the transaction had already run under the same key. */
  repeated: boolean;
  /** The transaction had already run, and its rows exceeded the 64 KiB that the agent keeps. */
  rowsLost?: true;
  /** With `wait`: whether enough nodes confirmed it, which other nodes did, and which had not yet. */
  durable?: { enough: boolean; has: string[]; missing: string[] };
}

export interface TransactionAnswer {
  results: { rows_affected: number; time: number; columns?: string[]; rows?: Cell[][]; rows_lost?: boolean }[];
  time: number;
  version: number | null;
  actor_id: string;
  position?: string;
  repeated?: boolean;
  durable?: { enough: boolean; has: string[]; missing: string[] };
}

/**
 * Never throws, because the transaction is committed. A problem with its rows is thrown when they are read.
 *
 * @param sqlOf Returns the text of the statement with this index.
 */
export function resultOf<T>(answer: TransactionAnswer, sqlOf: (index: number) => string, reader?: RowReader<T>): TransactionResult<T> {
  let problem: PatinaError | undefined;
  const results = answer.results.map(({ rows_affected, time, columns, rows = [], rows_lost }, index) => {
    const result = { rowsAffected: rows_affected, rows: [] as T[], seconds: time, ...(columns && { columns: uniqueNames(columns) }) };
    // Older agents do not set `rows_lost`, but omit the columns that such a statement always has.
    if (rows_lost || (answer.repeated && columns === undefined && givesRows(sqlOf(index)))) {
      problem ??= new RowsLostError(
        "the transaction is committed, but its rows are gone: its first answer was lost, and the agent keeps only 64 KiB. Query them",
      );
      return withoutRows(result, problem);
    }
    try {
      if (result.columns) result.rows = rows.map(objectShape(result.columns, reader));
      return result;
    } catch (cause) {
      problem ??= new PatinaError(`the transaction is committed, but its rows cannot be read: ${describe(cause)}`, { cause });
      return withoutRows(result, problem);
    }
  });
  const whole: TransactionResult<T> = {
    rows: problem ? [] : results.flatMap((result) => result.rows),
    results,
    seconds: answer.time,
    version: answer.version,
    actor: answer.actor_id,
    ...(answer.position !== undefined && { position: answer.position }),
    repeated: answer.repeated ?? false,
    ...(problem instanceof RowsLostError && { rowsLost: true }),
    ...(answer.durable && { durable: answer.durable }),
  };
  return problem ? withoutRows(whole, problem) : whole;
}

/** Not enumerable, so that the rest can be logged. */
function withoutRows<R>(result: R, problem: Error): R {
  return Object.defineProperty(result, "rows", {
    enumerable: false,
    get() {
      throw problem;
    },
  });
}

/** Whether a statement has result columns, judging by its verb (which may follow WITH) or by RETURNING. */
export function givesRows(sql: string): boolean {
  let depth = 0;
  let writes = false;
  for (const [token] of sql.matchAll(/'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--.*|\/\*[^]*?(?:\*\/|$)|[()]|[:@$\w\x80-\uffff]+/g)) {
    if (token === "(") depth += 1;
    else if (token === ")") depth -= 1;
    else if (depth > 0) continue;
    else if (/^returning$/i.test(token) || (!writes && /^(select|values|explain)$/i.test(token))) return true;
    else if (/^(insert|replace|update|delete)$/i.test(token)) writes = true;
  }
  return false;
}
