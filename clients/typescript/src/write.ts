import type { Agent } from "./agents.ts";
import { ConnectionError, OutcomeUnknownError, PatinaError, RequestError } from "./errors.ts";
import { factsOf, isHopeless, isInBrowser, mayPass } from "./failure.ts";
import { json } from "./read.ts";
import type { TransactionAnswer } from "./transaction.ts";
import type { Call, Transport } from "./transport.ts";

/** How many keys of transactions with an unknown outcome a client remembers. The oldest are dropped first. */
export const mostDoubts = 10_000;

/** Like `trustedForReads`. A browser cannot tell a refused connection from a lost response, so it always probes. */
const trustedForWrites = isInBrowser ? 0 : 1;

/** An attempt that may have been committed. */
interface Doubt {
  agent: Agent;
  error: Error;
}

/** Sends transactions with retries, and reports an unknown outcome as unknown (docs/reference/errors.md). */
export class Writer {
  /** By key. A key stays bound to its agent even after the outcome is known, because only that agent knows it. */
  readonly #doubts = new Map<string, { agent: Agent; doubt?: Doubt }>();

  constructor(readonly transport: Transport) {}

  /** @param ownKey The program's key. An earlier run may have sent it, so it always goes to the first agent. */
  async write(request: Call, ownKey?: string): Promise<TransactionAnswer> {
    const { transport } = this;
    // Pages without HTTPS have no `randomUUID`.
    const key = ownKey ?? crypto.getRandomValues(new Uint32Array(4)).join("-");
    if (!/^[!-~]{1,255}$/.test(key)) {
      throw new PatinaError(`key is ${JSON.stringify(key)}, but must be 1 to 255 ASCII characters without spaces`);
    }
    const call = { ...request, key };
    const earlier = this.#doubts.get(key);
    let doubt = earlier?.doubt;
    let bound = earlier?.agent ?? (ownKey === undefined ? undefined : transport.agents.all[0]);
    const hopeless: Agent[] = [];
    for (let round = 1;; round += 1) {
      let failure!: Error;
      for (const agent of bound ? [bound] : transport.agents.inOrder.filter((each) => !hopeless.includes(each))) {
        try {
          if (!bound) await transport.check(agent, trustedForWrites, call.signal);
          const exchange = await transport.send(agent, call);
          const answer = await json<TransactionAnswer>(exchange, "results");
          if (!Array.isArray(answer.results) || !answer.results.every((each) => each?.rows_affected >= 0)) throw exchange.foreign();
          if (earlier) earlier.doubt = undefined;
          return answer;
        } catch (error) {
          if (call.signal?.aborted) {
            // The request may already have been sent.
            if (ownKey !== undefined) {
              this.#remember(key, doubt ?? { agent, error: new Error("an earlier call with this key was aborted") });
            }
            throw call.signal.reason;
          }
          failure = error as Error;
          if (factsOf(error).isVerdict) {
            if (earlier && (error as RequestError).status !== 422) earlier.doubt = undefined;
            throw error;
          }
          if (mayHaveRun(error)) doubt = { agent, error: failure };
          // A token that is rejected now says nothing about the earlier attempt.
          else if (!mayPass(error)) throw doubt ? this.#unknown(key, doubt, failure) : error;
          transport.failed(agent, failure);
          if (isHopeless(error)) hopeless.push(agent);
          // No other agent knows the key.
          if (doubt) bound = agent;
          if (bound) break;
        }
      }
      if (round > transport.resend.attempts || (bound ? [bound] : transport.agents.all).every((agent) => hopeless.includes(agent))) {
        throw doubt ? this.#unknown(key, doubt, failure) : failure;
      }
      await transport.pause(failure, round, transport.resend, call.signal).catch((error) => {
        if (doubt && ownKey !== undefined) this.#remember(key, doubt);
        // An error from the program's `onReconnect` says nothing about the transaction.
        throw doubt && !call.signal?.aborted ? this.#unknown(key, doubt, error instanceof Error ? error : failure) : error;
      });
    }
  }

  #remember(key: string, doubt: Doubt): void {
    this.#doubts.set(key, { agent: doubt.agent, doubt });
    if (this.#doubts.size > mostDoubts) this.#doubts.delete(this.#doubts.keys().next().value!);
  }

  #unknown(key: string, doubt: Doubt, last: Error): OutcomeUnknownError {
    this.#remember(key, doubt);
    const later = last === doubt.error ? "" : ` The last attempt: ${last.message}`;
    const message = `the transaction may have been committed or not: send it again with { key: "${key}" }, and it runs once. `;
    return new OutcomeUnknownError(message + doubt.error.message + later, key, doubt.agent.url.href, { cause: doubt.error });
  }
}

/** With status 500 or above, only the agent's own response proves that nothing ran. A proxy may have forwarded the request. */
function mayHaveRun(error: unknown): boolean {
  if (error instanceof RequestError) return error.status >= 500 && !factsOf(error).isNotRun;
  return error instanceof ConnectionError && !factsOf(error).isUnsent;
}
