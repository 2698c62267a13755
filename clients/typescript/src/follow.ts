import type { Agent } from "./agents.ts";
import { LostError, RequestError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { isHopeless, mayPass } from "./failure.ts";
import type { Line } from "./lines.ts";
import { trustedForReads } from "./read.ts";
import { now } from "./signals.ts";
import type { Call, Transport } from "./transport.ts";
import { type Place, takePlace, turnIsOver } from "./turns.ts";

/** `live`: the stream is connected. `broken`: it is reconnecting, and the program's data may be stale. */
export type StreamStatus = { state: "live" } | { state: "broken"; error: Error };

export interface StreamOptions {
  signal?: AbortSignal;
  /** Called when the state changes. */
  onStatus?: (status: StreamStatus) => void;
}

export interface FollowOptions extends StreamOptions {
  /** If the agent cannot resume the stream, start over with a `begin` event instead of throwing a `LostError`. */
  restart?: boolean;
}

/** The state and behaviour of one kind of stream, including its position. */
export interface Feed<E> {
  /** Whether there is a position to resume from. It is valid only on the same agent. */
  readonly hasPlace: boolean;
  /** `none`: there is never a position. `kept`: programs store positions across runs, so only the first agent is used. */
  readonly history: "none" | "brief" | "kept";
  /** The request that starts or resumes the stream. Throws a `LostError` if it cannot resume. */
  next(): Call;
  /** Whether this error response means that the position is no longer available. */
  isLoss?(error: RequestError): boolean;
  /** Called with the headers of each response. */
  opened?(response: Response): E | undefined;
  /** Throws a `LostError` if the agent reports that events were missed. */
  take(line: Line): E | undefined;
  /** Forgets the position, so that `next` starts over. */
  restart(reason: string): void;
}

/** After this many consecutive failures, a restartable stream gives up its position and moves to another agent. */
const failuresAtHome = 2;

/** Yields a stream's events in batches. The first request is retried like any other, and reconnects for much longer. */
export async function* follow<E>(
  transport: Transport,
  feed: Feed<E>,
  { signal, restart = false, onStatus }: FollowOptions & { signal: AbortSignal },
): AsyncGenerator<E[], void> {
  /** The agent that responded last. */
  let home: Agent | undefined;
  let failures = 0;
  let state: StreamStatus["state"] | undefined;
  for (;;) {
    let failure: Error;
    let connection: Connection | undefined;
    try {
      connection = await connect(transport, feed, agentsFor(transport, feed, home, restart && failures >= failuresAtHome), {
        home,
        signal,
        isAfterFailure: failures > 0,
      });
      const { exchange, place } = connection;
      home = exchange.agent;
      let hasTold = false;
      if (place) {
        place.since = now();
        place.isFixed = feed.history === "none";
        // Otherwise a line that takes longer than one turn would never arrive.
        place.mayLeave = () => place.isFixed || (feed.hasPlace && (hasTold || !exchange.isWithinLine));
      }
      // A successful resume counts as progress, even if no event arrives for hours.
      if (feed.hasPlace || feed.history === "none") failures = 0;
      if (state === "broken") transport.log("info", `${exchange.place}: the stream is back`);
      if (state !== "live") onStatus?.({ state: state = "live" });
      const first = feed.opened?.(exchange.response);
      if (first !== undefined) yield [first];
      for (let lines; (lines = await exchange.lines()) !== undefined;) {
        const { events, end } = takeAll(feed, lines);
        if (feed.hasPlace && !end) failures = 0;
        hasTold ||= events.length > 0;
        if (events.length > 0) yield events;
        if (end) throw end.error;
      }
      throw exchange.broken(new Error("it ended"));
    } catch (error) {
      signal.throwIfAborted();
      if (error === turnIsOver) {
        if (feed.history === "none") feed.restart("other streams needed the connection");
        continue;
      }
      if (error instanceof LostError && restart) feed.restart(error.reason);
      else if (!mayPass(error) || (home === undefined && isHopeless(error))) throw error;
      failure = error;
    } finally {
      connection?.exchange.close();
      connection?.place?.release();
    }
    failures += 1;
    const patience = home !== undefined || failure instanceof LostError ? transport.reconnect : transport.resend;
    if (failures > patience.attempts) throw failure;
    if (state !== "broken") onStatus?.({ state: state = "broken", error: failure });
    await transport.pause(failure, failures, patience, signal);
  }
}

/** Events that precede a failure are still delivered. */
function takeAll<E>(feed: Feed<E>, lines: Line[]): { events: E[]; end?: { error: unknown } } {
  const events: E[] = [];
  try {
    for (const line of lines) {
      const event = feed.take(line);
      if (event !== undefined) events.push(event);
    }
    return { events };
  } catch (error) {
    return { events, end: { error } };
  }
}

function agentsFor({ agents }: Transport, feed: Feed<unknown>, home: Agent | undefined, mayMove: boolean): readonly Agent[] {
  if (feed.history === "kept") return [agents.all[0]];
  if (home === undefined || !feed.hasPlace) return agents.inOrder;
  return mayMove ? [home, ...agents.inOrder.filter((agent) => agent !== home)] : [home];
}

interface Connection {
  exchange: Exchange;
  place?: Place;
}

/** Connects to the first agent that responds. */
async function connect(
  transport: Transport,
  feed: Feed<unknown>,
  agents: readonly Agent[],
  { home, signal, isAfterFailure }: { home?: Agent; signal: AbortSignal; isAfterFailure: boolean },
): Promise<Connection> {
  const heartbeat = Math.min(Math.max(Math.floor(transport.silenceSeconds / 3), 1), 60);
  let failure: Error | undefined;
  for (const agent of agents) {
    let place: Place | undefined;
    try {
      // Give up the stream's position only for an agent that is alive.
      if (agents.length > 1 || isAfterFailure) await transport.check(agent, isAfterFailure ? 0 : trustedForReads, signal);
      if (home !== undefined && agent !== home && feed.hasPlace) feed.restart(`${home.url} is gone, so the stream moved to ${agent.url}`);
      const call = feed.next();
      place = await takePlace(agent.url, transport.maxStreams, !feed.hasPlace && feed.history !== "none", signal);
      const exchange = await transport.send(agent, { ...call, query: { ...call.query, heartbeat }, signal: place?.signal ?? signal });
      // For example a proxy's login page. Treating it as a connection would report "live" and retry forever.
      if (exchange.response.headers.get("content-type")?.startsWith("text/html")) {
        exchange.close();
        throw exchange.foreign();
      }
      // Older agents send no heartbeats, so their silence means nothing.
      const promised = Number(exchange.response.headers.get("patina-heartbeat"));
      exchange.patience = promised > 0 ? Math.max(transport.silenceSeconds, 2 * promised) : Infinity;
      return { exchange, place };
    } catch (error) {
      place?.release();
      if (error instanceof RequestError && feed.isLoss?.(error)) throw new LostError(error.reason, error.code);
      if (!mayPass(error) || signal.aborted) throw error;
      transport.failed(agent, error);
      if (failure === undefined || !isHopeless(error)) failure = error;
    }
  }
  throw failure;
}
