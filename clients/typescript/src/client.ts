import { type ChangeEvent, ChangeFeed, type ChangesOptions, type UpdateEvent, UpdateFeed } from "./changes.ts";
import { PatinaError, RequestError } from "./errors.ts";
import { follow, type FollowOptions, type StreamOptions } from "./follow.ts";
import { LiveResults } from "./live.ts";
import type { ClientSettings, RequestOptions } from "./options.ts";
import { type Ask, Query } from "./query.ts";
import { json, read } from "./read.ts";
import type { RowOptions } from "./rows.ts";
import { type Body, encodeStatement, manyBody, statementBody, transactionBody } from "./statements.ts";
import { BatchStream, noEvents, type Open, type Stream } from "./stream.ts";
import { type SubscriptionEvent, SubscriptionFeed } from "./subscription.ts";
import { resultOf, type TransactionResult, type Version } from "./transaction.ts";
import { type Call, Transport } from "./transport.ts";
import { type Adapter, objectShape, type ParameterValues, type Row, type Statement } from "./values.ts";
import { Writer } from "./write.ts";

export interface ExecuteOptions extends RequestOptions {
  /** How long each statement may take. Without a limit if left out, as long as the agent says that it is there. */
  timeoutSeconds?: number;
  /**
   * Another one for each transaction: under the same key it runs once, also when the program does the same again later. An agent knows
   * only the keys that it was sent, so such a transaction goes to the first agent of a list and to no other.
   */
  key?: string;
  /** How many other nodes, of all or of this region, shall have it on their disks first. `durable` says who has it. */
  wait?: number | "all" | `region:${number | "all"}`;
  /** After so long the result comes anyway: 10 if left out. */
  waitTimeoutSeconds?: number;
}

export interface QueryOptions extends RequestOptions {
  /** How long the agent may take for one row: 60 if left out, 0 is without a limit. */
  timeoutSeconds?: number;
  /** Results of transactions that ran at other nodes: the query waits until these have arrived. */
  after?: Version | readonly Version[];
}

/** How an agent is. */
export interface Health {
  /** Versions that are known of and not here. */
  gaps: number;
  /** Members alive, this one included. */
  members: number;
  /** Seconds that the changes of other nodes took to get here, 99 of 100 of them. */
  p99Lag: number;
  /** Changes that wait for the database. */
  queueSize: number;
  /** Values and rows of other nodes that no table here takes. */
  unapplied: number;
  /** Versions that wait for a table or column. */
  waitingForSchema: number;
}

/** What an agent takes for `timeoutSeconds` of a query, and for `waitTimeoutSeconds`, when they are left out. */
const usualSeconds = { query: 60, wait: 10 };

/** The HTTP API of an agent, or of one of several. It keeps no connection but those of its streams. */
export class Client {
  readonly #transport: Transport;
  readonly #writer: Writer;
  readonly #adapters: readonly Adapter[];
  readonly #live = new LiveResults();
  readonly #streams = new Set<{ close(): void }>();
  /** Calls of `close`. Streams that have not begun are in no list, so that those which never do are not kept. */
  #closings = 0;

  /** Throws a `PatinaError` for a URL, a token or a number that cannot be right. */
  constructor(options: ClientSettings) {
    this.#transport = new Transport(options);
    this.#writer = new Writer(this.#transport);
    this.#adapters = options.adapters ?? [];
  }

  /**
   * Runs one statement, or several in one transaction: all or none.
   *
   * It is sent again when the connection breaks or the agent has too much to do, and runs once only. After an `OutcomeUnknownError` nobody
   * knows whether it was committed; after any other `PatinaError` it was not.
   */
  execute<T = Row>(sql: string, parameters?: ParameterValues, options?: ExecuteOptions & RowOptions<T>): Promise<TransactionResult<T>>;
  execute<T = Row>(statements: readonly Statement[], options?: ExecuteOptions & RowOptions<T>): Promise<TransactionResult<T>>;
  async execute<T>(
    what: string | readonly Statement[],
    second?: ParameterValues | ExecuteOptions,
    third?: ExecuteOptions,
  ): Promise<TransactionResult<T>> {
    const isOne = typeof what === "string";
    const statements: readonly Statement[] = isOne ? [[what, second as ParameterValues | undefined]] : what;
    // Without types a list is easily called like one statement. To pass over its options would pass over its key.
    if (!isOne && (Array.isArray(second) || third !== undefined) && Object.keys(second ?? {}).length > 0) {
      throw new PatinaError("there are parameters, but each statement of a list has its own: execute([[sql, parameters], …], options)");
    }
    const options = (isOne ? third : third ?? second as ExecuteOptions | undefined) ?? {};
    const texts = statements.map((statement) => typeof statement === "string" ? statement : statement[0]);
    return await this.#transact(transactionBody(statements, this.#adapters), texts.length, (index) => texts[index], options);
  }

  /** Runs a statement once for each of the rows, in one transaction as `execute` does. Without a row nothing is sent. */
  async executeMany<T = Row>(
    sql: string,
    rows: Iterable<ParameterValues>,
    options: ExecuteOptions & RowOptions<T> = {},
  ): Promise<TransactionResult<T>> {
    const all = [...rows];
    if (all.length === 0) return { rows: [], results: [], seconds: 0, version: null, actor: "", repeated: false };
    return await this.#transact(manyBody(sql, all, this.#adapters), all.length, () => sql, options);
  }

  /** Asks for rows. `T` is what the program knows of them: only the option `row` checks it. */
  query<T = Row>(sql: string, parameters?: ParameterValues, options: QueryOptions & RowOptions<T> = {}): Query<T> {
    const { timeoutSeconds, after } = options;
    const body = statementBody([sql, parameters], this.#adapters);
    const versions = after && [after].flat().filter((each) => each.version !== null).map((each) => `${each.actor}:${each.version}`).join();
    const query = { timeout: timeoutSeconds, after: versions || undefined, blobs: "base64" };
    const seconds = timeoutSeconds ?? usualSeconds.query;
    // The agent waits so long for the versions, and then as long for a row.
    const patience = seconds > 0 ? seconds * (versions ? 2 : 1) + this.#transport.graceSeconds : undefined;
    const ask: Ask = (signal, take) =>
      read(this.#transport, { method: "POST", path: "v1/queries", query, body, signal, gate: "read", patience }, seconds || Infinity, take);
    return new Query(ask, (columns) => objectShape(columns, options.row), options.signal);
  }

  /**
   * The rows of a query, and then every change of them, wherever in the cluster it is made.
   *
   * After a break it goes on where it was. When the agent cannot do that, there is a `LostError`, or with `restart: true` a new `begin`.
   */
  subscribe<T = Row>(sql: string, parameters?: ParameterValues, options: FollowOptions & RowOptions<T> = {}): Stream<SubscriptionEvent<T>> {
    return this.#stream(options, () => {
      const feed = new SubscriptionFeed(this.encode(sql, parameters), options.row);
      return (signal) => follow(this.#transport, feed, { ...options, signal });
    });
  }

  /**
   * The rows of a query as an array, and a new array whenever they change. Rows that come later stand at the end, whatever ORDER BY says.
   *
   * It begins anew by itself when it has to. Equal queries share one connection, and the objects of their rows.
   */
  live<T = Row>(sql: string, parameters?: ParameterValues, options: StreamOptions & RowOptions<T> = {}): Stream<T[]> {
    return this.#stream(options, () => {
      const statement = this.encode(sql, parameters);
      return (signal) =>
        this.#live.view(
          statement,
          (shared) => follow(this.#transport, new SubscriptionFeed<Row>(statement), { ...shared, restart: true }),
          { ...options, signal },
        );
    });
  }

  /** Which rows of a table change, without their values. After a break there is another `begin`: read the table again. */
  updates(table: string, options: StreamOptions = {}): Stream<UpdateEvent> {
    return this.#stream(options, () => (signal) => follow(this.#transport, new UpdateFeed(table), { ...options, signal, restart: true }));
  }

  /**
   * Every change of every row, with its values before and after. Goes on after a break, and in a later run with `after`.
   *
   * Ids are those of one agent, so of a list it follows the first.
   */
  changes(options: ChangesOptions = {}): Stream<ChangeEvent> {
    return this.#stream(options, () => {
      const feed = new ChangeFeed(options);
      return (signal) => follow(this.#transport, feed, { ...options, signal });
    });
  }

  /** Closes the streams that were made so far, which ends their loops. Requests go on to their end. */
  close(): void {
    this.#closings += 1;
    for (const stream of [...this.#streams]) stream.close();
  }

  /** The JSON of a statement, which is the same for equal ones: a key for caches. Throws for a parameter that cannot be stored. */
  encode(sql: string, parameters?: ParameterValues): string {
    return encodeStatement([sql, parameters], this.#adapters);
  }

  /** How the agent is. Throws when it does not answer within `graceSeconds`, or is ending. */
  async health(options: RequestOptions = {}): Promise<Health> {
    const { response } = await this.#status<HealthAnswer>("v1/health", "response", options);
    return {
      gaps: response.gaps,
      members: response.members,
      p99Lag: response.p99_lag,
      queueSize: response.queue_size,
      unapplied: response.unapplied,
      waitingForSchema: response.waiting_for_schema,
    };
  }

  /** False while the agent catches up after its start, has too much to do, or ends. Throws when it does not answer. */
  async ready(options: RequestOptions = {}): Promise<boolean> {
    try {
      return (await this.#status<{ ready: boolean }>("v1/ready", "ready", options)).ready;
    } catch (error) {
      if (error instanceof RequestError && error.status === 503) return false;
      throw error;
    }
  }

  /** How many rows these tables have together, and which of them do not exist. */
  async tableStats(
    tables: readonly string[],
    { signal }: RequestOptions = {},
  ): Promise<{ totalRowCount: number; invalidTables: string[] }> {
    const text = JSON.stringify({ tables });
    const call: Call = { method: "POST", path: "v1/table_stats", body: { plain: () => text }, signal, gate: "read" };
    const answer = await read(this.#transport, call, Infinity, (exchange) => json<TableStatsAnswer>(exchange, "total_row_count"));
    return { totalRowCount: answer.total_row_count, invalidTables: answer.invalid_tables };
  }

  async #transact<T>(
    body: Body,
    count: number,
    sqlOf: (index: number) => string,
    { signal, key, row, timeoutSeconds = 0, wait, waitTimeoutSeconds }: ExecuteOptions & RowOptions<T>,
  ): Promise<TransactionResult<T>> {
    const query = { timeout: timeoutSeconds === 0 ? undefined : timeoutSeconds, wait, wait_timeout: waitTimeoutSeconds, blobs: "base64" };
    const waiting = wait === undefined ? 0 : waitTimeoutSeconds ?? usualSeconds.wait;
    const patience = timeoutSeconds > 0 ? timeoutSeconds * count + waiting + this.#transport.graceSeconds : undefined;
    const call: Call = { method: "POST", path: "v1/transactions", query, body, signal, gate: "write", patience };
    return resultOf(await this.#writer.write(call, key), sqlOf, row);
  }

  /** One round only: the question is how it is now. */
  #status<T>(path: string, member: keyof T & string, { signal }: RequestOptions): Promise<T> {
    const call: Call = { method: "GET", path, signal, gate: "status", patience: this.#transport.graceSeconds };
    return read(this.#transport, call, 0, (exchange) => json<T>(exchange, member));
  }

  /** @param prepare Takes the program's values as they are now. What it throws is thrown by the loop. */
  #stream<E>({ signal }: StreamOptions, prepare: () => Open<E>): Stream<E> {
    const closings = this.#closings;
    let open: Open<E>;
    try {
      open = prepare();
    } catch (error) {
      open = () => {
        throw error;
      };
    }
    return new BatchStream((own) => closings === this.#closings ? open(own) : noEvents(), signal, this.#streams);
  }
}

interface HealthAnswer {
  response: {
    gaps: number;
    members: number;
    p99_lag: number;
    queue_size: number;
    unapplied: number;
    waiting_for_schema: number;
  };
}

interface TableStatsAnswer {
  total_row_count: number;
  invalid_tables: string[];
}
