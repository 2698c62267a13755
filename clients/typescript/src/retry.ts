/** A retry policy. */
export interface ReconnectOptions {
  /** Milliseconds before the first retry. Each later pause doubles. Jitter shortens them, so that clients do not all retry at once. */
  firstPause: number;
  /** The longest pause, in milliseconds. */
  longestPause: number;
  /** The number of consecutive attempts before giving up with an error. */
  attempts: number;
}

/** About ten minutes, which is how long an agent keeps a subscription without subscribers. */
export const defaultReconnect: ReconnectOptions = { firstPause: 250, longestPause: 5_000, attempts: 125 };

/** A few seconds: long enough for an agent to restart, and short enough to report a missing one promptly. */
export const defaultResend: ReconnectOptions = { firstPause: 100, longestPause: 5_000, attempts: 6 };

/** @param random From 0 to 1. Shortens the pause by up to half. */
export function pauseBefore(attempt: number, { firstPause, longestPause }: ReconnectOptions, random: number): number {
  return Math.min(firstPause * 2 ** (attempt - 1), longestPause) * (1 - random / 2);
}
