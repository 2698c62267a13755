import type { ReconnectOptions } from "./retry.ts";
import type { Adapter } from "./values.ts";

/** The agent's address and connection options. */
export interface TransportOptions {
  /** The URL of the agent's HTTP API (`api.bind_addr`), such as `http://127.0.0.1:8080`. In a browser it may be a path: `/patina/`. */
  url: string | URL;
  /** The token that the agent's `api.authorization` requires. */
  token?: string;
  /** Replaces the global `fetch`, for proxies, certificates or tests. */
  fetch?: typeof fetch;
}

/** Options for a client with one agent and one token. */
export interface ClientOptions extends TransportOptions {
  /** How long streams keep reconnecting. The defaults are in `defaultReconnect`. */
  reconnect?: Partial<ReconnectOptions>;
  /** How long a transaction, a query or a stream's first request is retried. The defaults are in `defaultResend`. */
  resend?: Partial<ReconnectOptions>;
  /** Called for every failure of a stream or request, with the milliseconds until the next attempt. */
  onReconnect?: (error: Error, pause: number) => void;
  /** Convert objects to parameters. The first adapter that returns a value is used. */
  adapters?: readonly Adapter[];
  /** For example `console`. Tokens and statements are never logged. */
  logger?: Logger;
  /** An agent that sends no heartbeat for this long is considered gone. The default is 45, and the minimum 2. */
  silenceSeconds?: number;
  /** How much longer than `timeoutSeconds` the client waits, and the timeout of a liveness probe. The default is 5. */
  graceSeconds?: number;
  /** The limit on concurrent queries per agent, and separately on transactions. Others are queued. The default is 64. */
  maxRequests?: number;
  /** The limit on connected streams per host. Others take turns. The default is 4 in a browser over HTTP/1.1, otherwise no limit. */
  maxStreams?: number;
}

/** All options of a client. */
export interface ClientSettings extends Omit<ClientOptions, "url" | "token"> {
  /** One agent, or several of the same cluster. The client stays with one as long as it responds. */
  url: string | URL | readonly (string | URL)[];
  token?: string | TokenSource;
}

/** Called before each request, and once more with `refused` if the agent rejected the token. */
export type TokenSource = (request: { refused: boolean }) => string | Promise<string>;

/** `debug` logs each response, `warn` each retry, and `info` each stream that has reconnected. */
export interface Logger {
  debug?(message: string): void;
  info?(message: string): void;
  warn?(message: string): void;
}

export interface RequestOptions {
  /** Aborts the request and closes its connection. A transaction may still have been committed. */
  signal?: AbortSignal;
}
