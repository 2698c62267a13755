/**
 * Hooks for React 18 or later.
 *
 * ```ts ignore
 * const { rows, loading, error } = useLive<Note>(client, "SELECT id, text FROM notes WHERE author = ?", [author]);
 * ```
 *
 * @module
 */
import { useCallback, useEffect, useState } from "react";
import type { Client } from "./client.ts";
import { mayPass } from "./failure.ts";
import type { StreamStatus } from "./follow.ts";
import type { RowOptions } from "./rows.ts";
import { pause } from "./signals.ts";
import type { ParameterValues, Row } from "./values.ts";

/** The state of a query, for a component to render. */
export interface Rows<T> {
  /** Empty until the rows arrive, and never the rows of other SQL or parameters. Copy the array to sort it. */
  rows: readonly T[];
  /** Neither rows nor an error have arrived yet. */
  loading: boolean;
  error?: Error;
  /** For `useLive`: the stream is reconnecting, so the rows may be stale. */
  broken: boolean;
  /** Runs the query again. The old rows stay until the new ones arrive. */
  refresh(): void;
}

type State<T> = Omit<Rows<T>, "refresh">;

/** Milliseconds until `useLive` starts over after the client has given up on its agents. */
const pauseAfterError = 5_000;

/**
 * The rows of a query, kept up to date while the component is mounted. Identical queries share one connection.
 *
 * Parameters are compared by value. `sql: null` sends nothing. The `row` option is read when the query starts.
 */
export function useLive<T = Row>(client: Client, sql: string | null, parameters?: ParameterValues, { row }: RowOptions<T> = {}): Rows<T> {
  return useRows<T>(client, sql, parameters, async (signal, show) => {
    const onStatus = ({ state }: StreamStatus) => show({ broken: state === "broken" });
    for (;;) {
      try {
        for await (const rows of client.live(sql!, parameters, { signal, row, onStatus })) show({ rows, loading: false, error: undefined });
        return;
      } catch (error) {
        if (!mayPass(error)) throw error;
        show({ error, loading: false, broken: true });
        await pause(pauseAfterError, signal);
      }
    }
  });
}

/** The rows of a query as they were when the component was mounted, or at the last `refresh`. Otherwise like `useLive`. */
export function useQuery<T = Row>(client: Client, sql: string | null, parameters?: ParameterValues, { row }: RowOptions<T> = {}): Rows<T> {
  return useRows<T>(client, sql, parameters, async (signal, show) => {
    show({ rows: await client.query(sql!, parameters, { signal, row }).all(), loading: false, error: undefined });
  });
}

const none: readonly never[] = Object.freeze([]);

function useRows<T>(
  client: Client,
  sql: string | null,
  parameters: ParameterValues | undefined,
  run: (signal: AbortSignal, show: (change: Partial<State<T>>) => void) => Promise<void>,
): Rows<T> {
  const key = sql === null ? null : keyOf(client, sql, parameters);
  const [round, setRound] = useState(0);
  const [shown, setShown] = useState<{ client: Client; key: string | null; state: State<T> } | undefined>(undefined);
  const stateOf = (known: typeof shown): State<T> =>
    known?.client === client && known.key === key ? known.state : { rows: none, loading: key !== null, broken: false };
  useEffect(() => {
    setShown((before) => before?.client === client && before.key === key ? before : undefined);
    if (key === null) return;
    const controller = new AbortController();
    const { signal } = controller;
    const show = (change: Partial<State<T>>) => {
      if (!signal.aborted) setShown((before) => ({ client, key, state: { ...stateOf(before), ...change } }));
    };
    // StrictMode cancels the first effect immediately. With this delay, it has sent nothing.
    Promise.resolve().then(() => run(signal, show)).catch((error) => show({ error, loading: false, broken: false }));
    return () => controller.abort();
  }, [client, key, round]);
  return { ...stateOf(shown), refresh: useCallback(() => setRound((before) => before + 1), []) };
}

function keyOf(client: Client, sql: string, parameters?: ParameterValues): string {
  try {
    return client.encode(sql, parameters);
  } catch (error) {
    // The query fails for the same reason, and reports it as its error.
    return `${error}`;
  }
}
