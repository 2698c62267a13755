/** How long what broke is tried again. */
export interface ReconnectOptions {
  /** Milliseconds before the first attempt; each further pause is twice as long. Less a random part, so that not all come at once. */
  firstPause: number;
  /** Milliseconds that no pause exceeds. */
  longestPause: number;
  /** Attempts in a row before it ends with an error. */
  attempts: number;
}

/** About ten minutes: that is how long an agent remembers a subscription without a listener. */
export const defaultReconnect: ReconnectOptions = { firstPause: 250, longestPause: 5_000, attempts: 125 };

/** Some seconds: enough for an agent that restarts, and not too long to learn that there is none. */
export const defaultResend: ReconnectOptions = { firstPause: 100, longestPause: 5_000, attempts: 6 };

/** @param random From 0 to 1: takes up to half of the pause away. */
export function pauseBefore(attempt: number, { firstPause, longestPause }: ReconnectOptions, random: number): number {
  return Math.min(firstPause * 2 ** (attempt - 1), longestPause) * (1 - random / 2);
}
