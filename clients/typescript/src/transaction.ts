import { PatinaError, RowsLostError } from "./errors.ts";
import { describe } from "./failure.ts";
import type { RowReader } from "./rows.ts";
import { type Cell, objectShape, type Row, uniqueNames } from "./values.ts";

/** What names a transaction in the whole cluster. */
export interface Version {
  /** The number that the node gave this transaction; null when no replicated row changed. */
  version: number | null;
  /** The node that ran it. */
  actor: string;
}

/** What a transaction did. Whoever has one knows that it is committed. */
export interface TransactionResult<T = Row> extends Version {
  /**
   * What its statements gave together: a SELECT, or one with RETURNING. Of columns with one name, the second is `name:1`.
   *
   * To read it throws a `RowsLostError` if `rowsLost`, and a `PatinaError` if the option `row` refused one.
   */
  rows: T[];
  /** Of each statement. `columns` is there for one that gives rows, also when it gave none. */
  results: { rowsAffected: number; rows: T[]; seconds: number; columns?: string[] }[];
  seconds: number;
  /** Whether it had run already, under the same key. */
  repeated: boolean;
  /** It had run already, and its rows were more than the 64 KiB that the agent keeps. */
  rowsLost?: true;
  /** With `wait`: whether it got as far as asked, the other nodes that have it, and those that had not said so. */
  durable?: { enough: boolean; has: string[]; missing: string[] };
}

export interface TransactionAnswer {
  results: { rows_affected: number; time: number; columns?: string[]; rows?: Cell[][]; rows_lost?: boolean }[];
  time: number;
  version: number | null;
  actor_id: string;
  repeated?: boolean;
  durable?: { enough: boolean; has: string[]; missing: string[] };
}

/**
 * Never throws, because the transaction is committed: what is wrong with its rows is thrown at whoever reads them.
 *
 * @param sqlOf The text of the statement with this index.
 */
export function resultOf<T>(answer: TransactionAnswer, sqlOf: (index: number) => string, reader?: RowReader<T>): TransactionResult<T> {
  let problem: PatinaError | undefined;
  const results = answer.results.map(({ rows_affected, time, columns, rows = [], rows_lost }, index) => {
    const result = { rowsAffected: rows_affected, rows: [] as T[], seconds: time, ...(columns && { columns: uniqueNames(columns) }) };
    // Former agents do not say so, but leave out the columns that every such statement has.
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

/** Whether a statement has columns: by its verb, which may stand behind a WITH, or by RETURNING. */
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
