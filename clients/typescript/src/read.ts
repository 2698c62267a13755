import type { Agent } from "./agents.ts";
import type { Exchange } from "./exchange.ts";
import { isHopeless, mayPass } from "./failure.ts";
import { parseLine } from "./lines.ts";
import { now } from "./signals.ts";
import type { Call, Transport } from "./transport.ts";

/** An agent of a list that responded within this many seconds gets a read without a liveness probe. */
export const trustedForReads = 30;

/**
 * Sends a read-only request to one agent after another, in rounds, until `take` has processed a response.
 *
 * @param seconds No new round starts after this long.
 */
export async function read<T>(transport: Transport, call: Call, seconds: number, take: (exchange: Exchange) => Promise<T>): Promise<T> {
  const began = now();
  const hopeless: Agent[] = [];
  for (let round = 1;; round += 1) {
    let failure!: Error;
    for (const agent of transport.agents.inOrder) {
      if (hopeless.includes(agent)) continue;
      let exchange: Exchange | undefined;
      try {
        if (transport.agents.all.length > 1) await transport.check(agent, trustedForReads, call.signal);
        return await take(exchange = await transport.send(agent, call));
      } catch (error) {
        exchange?.close();
        if (!mayPass(error) || call.signal?.aborted) throw error;
        transport.failed(agent, failure = error);
        if (isHopeless(error)) hopeless.push(agent);
      }
    }
    if (round > transport.resend.attempts || hopeless.length === transport.agents.all.length || now() - began >= seconds) throw failure;
    await transport.pause(failure, round, transport.resend, call.signal);
  }
}

/** Parses a short JSON response, which must have this member. */
export async function json<T>(exchange: Exchange, member: keyof T & string): Promise<T> {
  const text = await exchange.text();
  try {
    const answer = parseLine(text) as T;
    if (answer[member] !== undefined) return answer;
  } catch (error) {
    throw exchange.foreign(error);
  }
  throw exchange.foreign();
}
