import { PatinaError, RequestError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { noAnswer } from "./failure.ts";
import { joinRows } from "./lines.ts";
import { nothing } from "./signals.ts";
import { BatchStream } from "./stream.ts";
import { type Cell, decodeCells, type Value } from "./values.ts";

/** Sends the query, with retries, until `take` has processed a response. */
export type Ask = <R>(signal: AbortSignal | undefined, take: (exchange: Exchange) => Promise<R>) => Promise<R>;

type Shape<T> = (columns: string[]) => (cells: Cell[]) => T;

/**
 * The rows of a query. The query is sent each time the rows are requested. Leaving a loop early cancels it.
 *
 * It is retried after a disconnect, as long as no row has been delivered.
 */
export class Query<T> implements AsyncIterable<T> {
  readonly #ask: Ask;
  readonly #shape: Shape<T>;
  readonly #signal?: AbortSignal;

  /** Called by `Client.query`. */
  constructor(ask: Ask, shape: Shape<T>, signal?: AbortSignal) {
    this.#ask = ask;
    this.#shape = shape;
    this.#signal = signal;
  }

  /** Streams the rows as fast as the program consumes them. */
  [Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    return new BatchStream((signal) => this.#batches(signal), this.#signal);
  }

  async all(): Promise<T[]> {
    return (await this.#take(Infinity)).rows;
  }

  /** Returns all rows, and the column names even if there are no rows. */
  table(): Promise<{ columns: string[]; rows: T[] }> {
    return this.#take(Infinity);
  }

  /** Returns the first row, or undefined if there is none. */
  async first(): Promise<T | undefined> {
    return (await this.#take(1)).rows[0];
  }

  /** Returns the only row. Throws a `PatinaError` unless there is exactly one. */
  async one(): Promise<T> {
    const { rows } = await this.#take(2);
    if (rows.length === 1) return rows[0];
    throw new PatinaError(`the query gave ${rows.length === 0 ? "no row" : "more than one row"} where one was expected`);
  }

  /** The same rows as arrays, in the order of the columns: `query("SELECT 1, 'a'").arrays<[number, string]>()`. */
  arrays<A extends Value[] = Value[]>(): Query<A> {
    return new Query(this.#ask, () => decodeCells as (cells: Cell[]) => A, this.#signal);
  }

  /** Returns up to `count` rows. */
  #take(count: number): Promise<{ columns: string[]; rows: T[] }> {
    return this.#ask(this.#signal, async (exchange) => {
      const answer = new RowAnswer(exchange, this.#shape);
      const rows = await answer.read(count, count);
      exchange.close();
      return { columns: answer.columns, rows };
    });
  }

  async *#batches(signal: AbortSignal): AsyncGenerator<T[], void> {
    const [answer, first] = await this.#ask(signal, async (exchange) => {
      const answer = new RowAnswer(exchange, this.#shape);
      return [answer, await answer.read(1)] as const;
    });
    try {
      yield first;
      while (!answer.isWhole) yield await answer.read(1);
    } finally {
      answer.exchange.close();
    }
  }
}

/** One response to a query. */
class RowAnswer<T> {
  columns: string[] = [];
  isWhole = false;
  #make?: (cells: Cell[]) => T;

  constructor(readonly exchange: Exchange, readonly shape: Shape<T>) {}

  /** Returns at least `count` more rows, unless the result ends first. Rows and errors after the first `most` rows are ignored. */
  async read(count: number, most = Infinity): Promise<T[]> {
    const rows: T[] = [];
    while (rows.length < count && !this.isWhole) {
      const lines = await this.exchange.lines(joinRows);
      if (lines === undefined) throw noAnswer(`${this.exchange.place}: the response ended before the last row. Run the query again`);
      for (const line of lines) {
        if (line.row) {
          if (this.#make === undefined) throw this.exchange.foreign();
          for (let index = 1; index < line.row.length && rows.length < most; index += 2) rows.push(this.#make(line.row[index] as Cell[]));
        } else if (line.columns) this.#make = this.shape(this.columns = line.columns);
        else if (line.eoq) this.isWhole = true;
        else if (line.error !== undefined && rows.length < most) {
          throw new RequestError(`the query failed after its first rows: ${line.error}`, 200, line.error, line.code);
        }
      }
    }
    // A connection can be reused only if its response was read to the end.
    if (this.isWhole) await this.exchange.text().catch(nothing);
    return rows;
  }
}
