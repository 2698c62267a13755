/**
 * A client for Patina's agents, for browsers, Node and Deno.
 *
 * ```ts
 * import { Client } from "@patina/client";
 *
 * const client = new Client({ url: "http://127.0.0.1:8080" });
 * for await (const notes of client.live("SELECT id, text FROM notes")) console.log(notes);
 * ```
 *
 * @module
 */
export type { ChangeEvent, ChangesOptions, RowChange, UpdateEvent } from "./changes.ts";
export { Client, type ExecuteOptions, type Health, type QueryOptions } from "./client.ts";
export { ConnectionError, LostError, OutcomeUnknownError, PatinaError, RequestError, RowsLostError } from "./errors.ts";
export type { FollowOptions, StreamOptions, StreamStatus } from "./follow.ts";
export type { ClientOptions, ClientSettings, Logger, RequestOptions, TokenSource, TransportOptions } from "./options.ts";
export type { Query } from "./query.ts";
export { defaultReconnect, defaultResend, type ReconnectOptions } from "./retry.ts";
export { adapter, column, type ColumnReader, type Columns, isoDates, rowOf, type RowOptions, type RowReader, uuidBytes } from "./rows.ts";
export type { Stream } from "./stream.ts";
export type { SubscriptionEvent } from "./subscription.ts";
export type { TransactionResult, Version } from "./transaction.ts";
export type { Adapter, Parameter, ParameterValues, Row, Statement, Value } from "./values.ts";
