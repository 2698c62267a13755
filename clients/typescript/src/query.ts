import { PatinaError, RequestError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { noAnswer } from "./failure.ts";
import { joinRows } from "./lines.ts";
import { nothing } from "./signals.ts";
import { BatchStream } from "./stream.ts";
import { type Cell, decodeCells, type Value } from "./values.ts";

/** Sends the query until `take` has made something of an answer. */
export type Ask = <R>(signal: AbortSignal | undefined, take: (exchange: Exchange) => Promise<R>) => Promise<R>;

type Shape<T> = (columns: string[]) => (cells: Cell[]) => T;

/**
 * The rows of a query. It is sent when they are asked for, and again each time; leaving a loop early ends it.
 *
 * After a break it is sent again, as long as the program has not been given a row.
 */
export class Query<T> implements AsyncIterable<T> {
  readonly #ask: Ask;
  readonly #shape: Shape<T>;
  readonly #signal?: AbortSignal;

  /** Made by `Client.query`. */
  constructor(ask: Ask, shape: Shape<T>, signal?: AbortSignal) {
    this.#ask = ask;
    this.#shape = shape;
    this.#signal = signal;
  }

  /** Row after row, as fast as the program takes them. */
  [Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    return new BatchStream((signal) => this.#batches(signal), this.#signal);
  }

  async all(): Promise<T[]> {
    return (await this.#take(Infinity)).rows;
  }

  /** All rows, and the names of the columns, which are known without a row too. */
  table(): Promise<{ columns: string[]; rows: T[] }> {
    return this.#take(Infinity);
  }

  /** The first row; undefined when there is none. */
  async first(): Promise<T | undefined> {
    return (await this.#take(1)).rows[0];
  }

  /** The only row. Throws a `PatinaError` when there is none, or more than one. */
  async one(): Promise<T> {
    const { rows } = await this.#take(2);
    if (rows.length === 1) return rows[0];
    throw new PatinaError(`the query gave ${rows.length === 0 ? "no row" : "more than one row"} where one was expected`);
  }

  /** The same rows as arrays, in the order of the columns: `query("SELECT 1, 'a'").arrays<[number, string]>()`. */
  arrays<A extends Value[] = Value[]>(): Query<A> {
    return new Query(this.#ask, () => decodeCells as (cells: Cell[]) => A, this.#signal);
  }

  /** `count` rows, if there are so many. */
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

/** One answer to a query. */
class RowAnswer<T> {
  columns: string[] = [];
  isWhole = false;
  #make?: (cells: Cell[]) => T;

  constructor(readonly exchange: Exchange, readonly shape: Shape<T>) {}

  /** The next rows: at least `count`, unless they are the last ones. What comes behind `most` is passed over, failures too. */
  async read(count: number, most = Infinity): Promise<T[]> {
    const rows: T[] = [];
    while (rows.length < count && !this.isWhole) {
      const lines = await this.exchange.lines(joinRows);
      if (lines === undefined) throw noAnswer(`${this.exchange.place}: the answer ended before the last row. Ask again`);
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
    // Only a connection whose answer was read to its end serves the next request.
    if (this.isWhole) await this.exchange.text().catch(nothing);
    return rows;
  }
}
