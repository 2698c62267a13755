/** The base class of all errors of this library. */
export class PatinaError extends Error {
  override name = "PatinaError";
}

/**
 * The agent was unreachable, did not respond in time, or the connection broke during a response.
 *
 * For a transaction it means that nothing was sent, unless it is an `OutcomeUnknownError`.
 */
export class ConnectionError extends PatinaError {
  override name = "ConnectionError";
}

/** A transaction may or may not have been committed. For compatibility, its `name` is that of `ConnectionError`. */
export class OutcomeUnknownError extends ConnectionError {
  /**
   * @param key The transaction can be sent again with this key, and runs only once.
   * @param url The agent that may have committed it. No other agent knows the key.
   */
  constructor(message: string, readonly key: string, readonly url: string, options?: ErrorOptions) {
    super(message, options);
  }
}

/** Thrown by `rows` of a committed transaction whose first response was lost, because the agent keeps at most 64 KiB of rows. */
export class RowsLostError extends PatinaError {
  override name = "RowsLostError";
}

/** The agent rejected the request or failed to run it. A transaction has changed nothing. */
export class RequestError extends PatinaError {
  override name = "RequestError";

  /**
   * @param status The HTTP status. 200 when a query failed after its first rows.
   * @param reason The agent's message, such as `no such table: notes`.
   * @param code The kind of error, such as `constraint_failed` (docs/reference/errors.md). Undefined from proxies and most older agents.
   */
  constructor(message: string, readonly status: number, readonly reason: string, readonly code?: string) {
    super(message);
  }

  /** Whether the request may succeed later or on another agent, because this one is overloaded or shutting down. */
  get isTemporary(): boolean {
    return this.status >= 502 && this.status <= 504;
  }
}

/** The agent cannot resume a stream. The program's data may be stale and must be read again. */
export class LostError extends PatinaError {
  override name = "LostError";

  /**
   * @param reason The cause, in the agent's words if it gave one.
   * @param code The agent's error code, if it sent one.
   */
  constructor(readonly reason: string, readonly code?: string) {
    super(`the stream cannot resume: ${reason}. Start a new one, or let \`restart: true\` do so`);
  }
}
