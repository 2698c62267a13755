import type { ReconnectOptions } from "./retry.ts";
import type { Adapter } from "./values.ts";

/** Where the agent is, and how to talk to it. */
export interface TransportOptions {
  /** Of the agent's HTTP API (`api.bind_addr`), such as `http://127.0.0.1:8080`. In a page it may be a path: `/patina/`. */
  url: string | URL;
  /** What the agent's `api.authorization` demands. */
  token?: string;
  /** Used in place of the global `fetch`: for proxies, certificates, tests. */
  fetch?: typeof fetch;
}

/** Of a client with one agent and one token. */
export interface ClientOptions extends TransportOptions {
  /** How long streams are tried again after a break. What is left out is as in `defaultReconnect`. */
  reconnect?: Partial<ReconnectOptions>;
  /** How long a transaction, a query or the beginning of a stream is sent again. What is left out is as in `defaultResend`. */
  resend?: Partial<ReconnectOptions>;
  /** Told of every break of a stream or request, and of the milliseconds until the next attempt. */
  onReconnect?: (error: Error, pause: number) => void;
  /** Make parameters of objects that SQLite does not know. The first one that answers is right. */
  adapters?: readonly Adapter[];
  /** Such as `console`. It is told neither tokens nor statements. */
  logger?: Logger;
  /** After so long without a sign of life an agent is taken for gone: 45 if left out, at least 2. */
  silenceSeconds?: number;
  /** How much longer than a request's `timeoutSeconds` the client waits, and how long for an agent of a list to be there: 5 if left out. */
  graceSeconds?: number;
  /** Queries that wait for one agent's answer at once, and transactions; the others wait here. 64 if left out. */
  maxRequests?: number;
  /** Streams that have a connection to one host at once; the others take turns. If left out: 4 in a browser over HTTP/1.1, else all. */
  maxStreams?: number;
}

/** What a client is made of. */
export interface ClientSettings extends Omit<ClientOptions, "url" | "token"> {
  /** One agent, or several of one cluster: the client stays with one as long as it answers. */
  url: string | URL | readonly (string | URL)[];
  token?: string | TokenSource;
}

/** Asked before each request, and once more with `refused` when the agent did not take its answer. */
export type TokenSource = (request: { refused: boolean }) => string | Promise<string>;

/** `debug` hears of each answer, `warn` of what is tried again, `info` of streams that are back. */
export interface Logger {
  debug?(message: string): void;
  info?(message: string): void;
  warn?(message: string): void;
}

export interface RequestOptions {
  /** Ends the request, and closes its connection. A transaction may have been committed all the same. */
  signal?: AbortSignal;
}
