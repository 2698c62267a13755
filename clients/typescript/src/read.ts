import type { Agent } from "./agents.ts";
import type { Exchange } from "./exchange.ts";
import { isHopeless, mayPass } from "./failure.ts";
import { parseLine } from "./lines.ts";
import { now } from "./signals.ts";
import type { Call, Transport } from "./transport.ts";

/** An agent of a list that has answered within so many seconds is sent a read without being asked whether it is there. */
export const trustedForReads = 30;

/**
 * Sends what changes nothing until `take` has made something of an answer: to one agent after the other, in rounds.
 *
 * @param seconds After so long no further round begins.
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

/** The JSON of a short answer, which has to have this member. */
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
