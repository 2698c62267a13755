import type { Agent } from "./agents.ts";
import { LostError, RequestError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { isHopeless, mayPass } from "./failure.ts";
import type { Line } from "./lines.ts";
import { trustedForReads } from "./read.ts";
import { now } from "./signals.ts";
import type { Call, Transport } from "./transport.ts";
import { type Place, takePlace, turnIsOver } from "./turns.ts";

/** `live`: it is connected, for the first time or again. `broken`: what the program has may be outdated, and it is being tried again. */
export type StreamStatus = { state: "live" } | { state: "broken"; error: Error };

export interface StreamOptions {
  signal?: AbortSignal;
  /** Told when the state changes. */
  onStatus?: (status: StreamStatus) => void;
}

export interface FollowOptions extends StreamOptions {
  /** Begins anew, with a `begin` event, when the agent cannot go on where the stream was. Otherwise that is a `LostError`. */
  restart?: boolean;
}

/** What `follow` needs to know of a kind of stream. It remembers where the stream is. */
export interface Feed<E> {
  /** Whether there is a place to go on from. It means nothing to any other agent. */
  readonly hasPlace: boolean;
  /** `none`: there never is a place. `kept`: programs keep places for later runs, so it follows the first agent alone. */
  readonly history: "none" | "brief" | "kept";
  /** Asks for what comes next. Throws a `LostError` when there is no way to go on. */
  next(): Call;
  /** Whether a refusal of that says that the place is gone. */
  isLoss?(error: RequestError): boolean;
  /** Called with the head of each answer. */
  opened?(response: Response): E | undefined;
  /** Throws a `LostError` when the agent says that something was missed. */
  take(line: Line): E | undefined;
  /** Forgets where it was, so that `next` begins anew. */
  restart(reason: string): void;
}

/** Failures in a row after which a stream that may begin anew gives up its place for another agent. */
const failuresAtHome = 2;

/** The events of a stream, in batches as they arrive. Its first request is tried as long as others are, later ones far longer. */
export async function* follow<E>(
  transport: Transport,
  feed: Feed<E>,
  { signal, restart = false, onStatus }: FollowOptions & { signal: AbortSignal },
): AsyncGenerator<E[], void> {
  /** The agent that answered last. */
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
        // A line that takes longer than a turn would never arrive.
        place.mayLeave = () => place.isFixed || (feed.hasPlace && (hasTold || !exchange.isWithinLine));
      }
      // To be let in where it was is progress, even if nothing happens there for hours.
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

/** What came before a failure is told all the same. */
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

/** To the first of the agents that answers. */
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
      // The place in the stream is given up only for an agent that is there.
      if (agents.length > 1 || isAfterFailure) await transport.check(agent, isAfterFailure ? 0 : trustedForReads, signal);
      if (home !== undefined && agent !== home && feed.hasPlace) feed.restart(`${home.url} is gone, and ${agent.url} is followed now`);
      const call = feed.next();
      place = await takePlace(agent.url, transport.maxStreams, !feed.hasPlace && feed.history !== "none", signal);
      const exchange = await transport.send(agent, { ...call, query: { ...call.query, heartbeat }, signal: place?.signal ?? signal });
      // Such as a proxy's page to log in. To take its head for a connection would say "live", and try again for ever.
      if (exchange.response.headers.get("content-type")?.startsWith("text/html")) {
        exchange.close();
        throw exchange.foreign();
      }
      // Former agents promise no signs of life, so their silence says nothing.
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
