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
  /** The time limit for each statement. By default there is none, and the client waits as long as the agent passes liveness probes. */
  timeoutSeconds?: number;
  /**
   * An idempotency key, unique to this transaction. The transaction runs only once, even if the program sends it again later. Only the
   * agent that received a key knows it, so such a transaction goes only to the first agent of a list.
   */
  key?: string;
  /** How many other nodes, in total or in this region, must store it on disk first. `durable` reports which did. */
  wait?: number | "all" | `region:${number | "all"}`;
  /** After this long, the result is returned without enough confirmations. The default is 10. */
  waitTimeoutSeconds?: number;
}

export interface QueryOptions extends RequestOptions {
  /** How long the agent may take to produce one row. The default is 60, and 0 means no limit. */
  timeoutSeconds?: number;
  /** Results of transactions that ran on other nodes. The query waits until they have been replicated to this one. */
  after?: Version | readonly Version[];
}

/** An agent's health. */
export interface Health {
  /** The number of known versions that this node lacks. */
  gaps: number;
  /** The number of live members, including this one. */
  members: number;
  /** The 99th percentile of replication lag, in seconds. */
  p99Lag: number;
  /** The number of changes queued for the database. */
  queueSize: number;
  /** The number of replicated values and rows that no local table accepts. */
  unapplied: number;
  /** The number of versions deferred until a table or column exists. */
  waitingForSchema: number;
}

/** The agent's defaults for a query's `timeoutSeconds` and for `waitTimeoutSeconds`. */
const usualSeconds = { query: 60, wait: 10 };

/** A client for the HTTP API of one or more agents. It holds no connections other than those of its streams. */
export class Client {
  readonly #transport: Transport;
  readonly #writer: Writer;
  readonly #adapters: readonly Adapter[];
  readonly #live = new LiveResults();
  readonly #streams = new Set<{ close(): void }>();
  /** Counts calls of `close`. Streams that have not started are not listed anywhere, so that unused ones can be collected. */
  #closings = 0;

  /** Throws a `PatinaError` for an invalid URL, token or number. */
  constructor(options: ClientSettings) {
    this.#transport = new Transport(options);
    this.#writer = new Writer(this.#transport);
    this.#adapters = options.adapters ?? [];
  }

  /**
   * Runs one statement, or several as one atomic transaction.
   *
   * It is retried if the connection breaks or the agent is overloaded, and runs only once. After an `OutcomeUnknownError` it may or may not
   * be committed. After any other `PatinaError` it is not.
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
    // Without type checking, a list is easily passed like one statement. Ignoring its options would ignore its key.
    if (!isOne && (Array.isArray(second) || third !== undefined) && Object.keys(second ?? {}).length > 0) {
      throw new PatinaError("there are parameters, but each statement of a list has its own: execute([[sql, parameters], …], options)");
    }
    const options = (isOne ? third : third ?? second as ExecuteOptions | undefined) ?? {};
    const texts = statements.map((statement) => typeof statement === "string" ? statement : statement[0]);
    return await this.#transact(transactionBody(statements, this.#adapters), texts.length, (index) => texts[index], options);
  }

  /** Runs a statement once per row, in one transaction like `execute`. With no rows, nothing is sent. */
  async executeMany<T = Row>(
    sql: string,
    rows: Iterable<ParameterValues>,
    options: ExecuteOptions & RowOptions<T> = {},
  ): Promise<TransactionResult<T>> {
    const all = [...rows];
    if (all.length === 0) return { rows: [], results: [], seconds: 0, version: null, actor: "", repeated: false };
    return await this.#transact(manyBody(sql, all, this.#adapters), all.length, () => sql, options);
  }

  /** Runs a query. `T` is not checked unless the `row` option is given. */
  query<T = Row>(sql: string, parameters?: ParameterValues, options: QueryOptions & RowOptions<T> = {}): Query<T> {
    const { timeoutSeconds, after } = options;
    const body = statementBody([sql, parameters], this.#adapters);
    const entries = (each: Version) => each.version === null ? each.position?.split(",") ?? [] : [`${each.actor}:${each.version}`];
    const versions = [...new Set([after ?? []].flat().flatMap(entries))].join();
    const query = { timeout: timeoutSeconds, after: versions || undefined, blobs: "base64" };
    const seconds = timeoutSeconds ?? usualSeconds.query;
    // The agent may wait this long for the versions, and as long again for a row.
    const patience = seconds > 0 ? seconds * (versions ? 2 : 1) + this.#transport.graceSeconds : undefined;
    const ask: Ask = (signal, take) =>
      read(this.#transport, { method: "POST", path: "v1/queries", query, body, signal, gate: "read", patience }, seconds || Infinity, take);
    return new Query(ask, (columns) => objectShape(columns, options.row), options.signal);
  }

  /**
   * Streams the rows of a query, and then every change to them from anywhere in the cluster.
   *
   * It resumes after a disconnect. If the agent cannot resume, it throws a `LostError`, or with `restart: true` sends a new `begin`.
   */
  subscribe<T = Row>(sql: string, parameters?: ParameterValues, options: FollowOptions & RowOptions<T> = {}): Stream<SubscriptionEvent<T>> {
    return this.#stream(options, () => {
      const feed = new SubscriptionFeed(this.encode(sql, parameters), options.row);
      return (signal) => follow(this.#transport, feed, { ...options, signal });
    });
  }

  /**
   * Yields the rows of a query as an array, and a new array whenever they change. New rows are appended, regardless of ORDER BY.
   *
   * It restarts by itself when necessary. Identical queries share one connection and their row objects.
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

  /** Streams the keys of a table's changed rows. After a disconnect there is another `begin`: read the table again. */
  updates(table: string, options: StreamOptions = {}): Stream<UpdateEvent> {
    return this.#stream(options, () => (signal) => follow(this.#transport, new UpdateFeed(table), { ...options, signal, restart: true }));
  }

  /**
   * Streams every row change, with old and new values. It resumes after a disconnect, and in a later process with `after`.
   *
   * Ids are specific to one agent, so it uses only the first agent of a list.
   */
  changes(options: ChangesOptions = {}): Stream<ChangeEvent> {
    return this.#stream(options, () => {
      const feed = new ChangeFeed(options);
      return (signal) => follow(this.#transport, feed, { ...options, signal });
    });
  }

  /** Closes all streams created so far, which ends their loops. Requests in progress run to completion. */
  close(): void {
    this.#closings += 1;
    for (const stream of [...this.#streams]) stream.close();
  }

  /** Returns the JSON of a statement, which can serve as a cache key. Throws for a parameter that cannot be stored. */
  encode(sql: string, parameters?: ParameterValues): string {
    return encodeStatement([sql, parameters], this.#adapters);
  }

  /** Returns the agent's health. Throws if it does not respond within `graceSeconds`, or is shutting down. */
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

  /** Returns false while the agent is catching up after a start, overloaded or shutting down. Throws if it does not respond. */
  async ready(options: RequestOptions = {}): Promise<boolean> {
    try {
      return (await this.#status<{ ready: boolean }>("v1/ready", "ready", options)).ready;
    } catch (error) {
      if (error instanceof RequestError && error.status === 503) return false;
      throw error;
    }
  }

  /** Returns the total row count of these tables, and the names of those that do not exist. */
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

  /** Tries each agent only once, because the caller wants the current state. */
  #status<T>(path: string, member: keyof T & string, { signal }: RequestOptions): Promise<T> {
    const call: Call = { method: "GET", path, signal, gate: "status", patience: this.#transport.graceSeconds };
    return read(this.#transport, call, 0, (exchange) => json<T>(exchange, member));
  }

  /** @param prepare Captures the program's current values. Its errors are thrown by the loop. */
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
