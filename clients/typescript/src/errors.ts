/** What all errors of this library are, so that one `instanceof` tells them from a program's own. */
export class PatinaError extends Error {
  override name = "PatinaError";
}

/**
 * The agent was not reached, did not answer in time, or the connection broke in the middle of an answer.
 *
 * Of a transaction it says that nothing was sent, unless it is an `OutcomeUnknownError`.
 */
export class ConnectionError extends PatinaError {
  override name = "ConnectionError";
}

/** A transaction may have been committed or not. Its `name` is that of a `ConnectionError`, by which programs know it. */
export class OutcomeUnknownError extends ConnectionError {
  /**
   * @param key Under this key the same transaction may be sent again, and runs once.
   * @param url Of the agent that may have it. No other one knows the key.
   */
  constructor(message: string, readonly key: string, readonly url: string, options?: ErrorOptions) {
    super(message, options);
  }
}

/** Thrown by the `rows` of a transaction that is committed: its first answer was lost, and the agent keeps no rows over 64 KiB. */
export class RowsLostError extends PatinaError {
  override name = "RowsLostError";
}

/** The agent answered that it will not, or cannot, do what it was asked. A transaction has changed nothing. */
export class RequestError extends PatinaError {
  override name = "RequestError";

  /**
   * @param status The HTTP status. 200 when a query failed after its first rows.
   * @param reason What the agent said, such as `no such table: notes`.
   * @param code The kind of error, such as `constraint_failed` (docs/reference/errors.md). Undefined from proxies and most older agents.
   */
  constructor(message: string, readonly status: number, readonly reason: string, readonly code?: string) {
    super(message);
  }

  /** Whether the same request may succeed later, or at another agent: too much was asked at once, or the agent is ending. */
  get isTemporary(): boolean {
    return this.status >= 502 && this.status <= 504;
  }
}

/** The agent cannot go on where a stream was: what the program knows of the data may be outdated, and has to be read anew. */
export class LostError extends PatinaError {
  override name = "LostError";

  /**
   * @param reason The cause, in the agent's words if it gave one.
   * @param code The agent's error code, if it sent one.
   */
  constructor(readonly reason: string, readonly code?: string) {
    super(`the stream cannot go on where it was: ${reason}. Begin anew, or let \`restart: true\` do so`);
  }
}
