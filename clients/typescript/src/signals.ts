const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls `listener` when the signal aborts. The returned function removes it.
 *
 * All listeners share one event listener, because Node warns about more than ten.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return nothing;
  let all = listeners.get(signal);
  if (all === undefined) {
    const created = all = new Set();
    listeners.set(signal, created);
    signal.addEventListener("abort", () => [...created].forEach((each) => each()), { once: true });
  }
  all.add(listener);
  return () => void all.delete(listener);
}

export function nothing(): void {}

/** `setTimeout` in seconds. A plain `setTimeout` would fire immediately for a delay of more than 24 days. */
export function after(seconds: number, action: () => void): ReturnType<typeof setTimeout> {
  return setTimeout(action, Math.min(seconds * 1_000, 2 ** 31 - 1));
}

/** Seconds on a monotonic clock. */
export function now(): number {
  return performance.now() / 1_000;
}

export function pause(milliseconds: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const timer = after(milliseconds / 1_000, () => {
      forget();
      resolve();
    });
    const forget = onAbort(signal, () => {
      clearTimeout(timer);
      reject(signal!.reason);
    });
  });
}
