import { type Agent, Agents } from "./agents.ts";
import { PatinaError, RequestError } from "./errors.ts";
import { Exchange, type Patience } from "./exchange.ts";
import { describe, factsOf, isInBrowser, mayPass, noAnswer, refusal, unreached } from "./failure.ts";
import type { ClientSettings, Logger, TokenSource } from "./options.ts";
import { defaultReconnect, defaultResend, pauseBefore, type ReconnectOptions } from "./retry.ts";
import { now, onAbort, pause } from "./signals.ts";
import type { Body } from "./statements.ts";

export interface Call {
  method: "GET" | "POST";
  /** Relative to the agent's URL, without a leading slash. */
  path: string;
  query?: Record<string, string | number | undefined>;
  /** A transaction's idempotency key. */
  key?: string;
  body?: Body;
  signal?: AbortSignal;
  /** The gate at which the request holds a slot until the response headers arrive. */
  gate?: keyof Agent["gates"];
  /** How many seconds the agent may be silent. Undefined means as long as it passes liveness probes. */
  patience?: number;
}

/** The slowest link assumed when extending the timeout for a large request. */
const bytesPerSecond = 100_000;

/** Sends one request to one agent, and turns every failure into an error with advice. */
export class Transport {
  readonly agents: Agents;
  readonly resend: ReconnectOptions;
  readonly reconnect: ReconnectOptions;
  readonly silenceSeconds: number;
  readonly graceSeconds: number;
  readonly maxStreams?: number;
  readonly #token?: string | TokenSource;
  readonly #fetch: typeof fetch;
  readonly #logger?: Logger;
  readonly #onReconnect: ClientSettings["onReconnect"];
  /** The liveness probes in flight, so that many requests can share one. */
  readonly #probes = new Map<string, Promise<unknown>>();

  constructor(options: ClientSettings) {
    this.agents = new Agents(options.url, atLeast(1, "maxRequests", options.maxRequests ?? 64));
    this.resend = retrying("resend", defaultResend, options.resend);
    this.reconnect = retrying("reconnect", defaultReconnect, options.reconnect);
    this.silenceSeconds = atLeast(2, "silenceSeconds", options.silenceSeconds ?? 45);
    this.graceSeconds = atLeast(0.1, "graceSeconds", options.graceSeconds ?? 5);
    this.maxStreams = options.maxStreams === undefined ? undefined : atLeast(1, "maxStreams", options.maxStreams);
    this.#token = typeof options.token === "string" ? checked(options.token) : options.token ?? undefined;
    if (this.#token !== undefined && this.agents.all.some((agent) => agent.basic !== undefined)) {
      throw new PatinaError("url has a name or password, and there is a token, but a request can carry only one of them: leave one out");
    }
    this.#fetch = options.fetch ?? ((input, init) => fetch(input, init));
    this.#logger = options.logger;
    this.#onReconnect = options.onReconnect;
  }

  /** Returns once the headers of a successful response have arrived. The caller must read it to the end or close it. */
  async send(agent: Agent, call: Call): Promise<Exchange> {
    const { body } = call;
    if (body?.compact === undefined || agent.takesCompact === false) return await this.#send(agent, call, body?.plain());
    try {
      const exchange = await this.#send(agent, call, body.compact);
      agent.takesCompact = true;
      return exchange;
    } catch (error) {
      // Older agents and Corrosion reject the compact format before running anything.
      const isOfForm = error instanceof RequestError && error.code === undefined && !/idempotency.key/.test(error.reason) &&
        (error.status === 422 || (error.status === 400 && !factsOf(error).isAgents));
      if (!isOfForm) throw error;
    }
    const exchange = await this.#send(agent, call, body.plain());
    agent.takesCompact = false;
    return exchange;
  }

  /**
   * With several agents, probes this one unless it has responded within `seconds`. So an agent that hangs or is down costs only
   * `graceSeconds`, and gets no transaction whose outcome would then be unknown.
   */
  async check(agent: Agent, seconds: number, signal?: AbortSignal): Promise<void> {
    if (this.agents.all.length === 1 || now() - agent.answeredAt < seconds) return;
    signal?.throwIfAborted();
    const error = await new Promise((resolve, reject) => {
      const forget = onAbort(signal, () => reject(signal!.reason));
      this.#probe(agent, this.graceSeconds).then(resolve).finally(forget);
    });
    if (error === undefined || (error instanceof RequestError && !error.isTemporary)) return;
    throw noAnswer((error as Error).message, { ...factsOf(error), isUnsent: true }, error);
  }

  /** Reports a failure, and waits until the next attempt is due. */
  async pause(error: Error, failures: number, options: ReconnectOptions, signal?: AbortSignal): Promise<void> {
    const milliseconds = pauseBefore(failures, options, Math.random());
    this.log("warn", `${error.message} (next attempt in ${Math.round(milliseconds)} ms)`);
    this.#onReconnect?.(error, milliseconds);
    await pause(milliseconds, signal);
  }

  /** Moves an agent to the end of the list. */
  failed(agent: Agent, error: Error): void {
    if (this.agents.all.length === 1) return;
    if (this.agents.inOrder[0] === agent) this.log("warn", `${error.message} (switching to another agent)`);
    this.agents.failed(agent);
  }

  log(level: keyof Logger, message: string): void {
    try {
      this.#logger?.[level]?.(`patina: ${message}`);
    } catch {
      // A failing logger must not make a committed transaction look failed.
    }
  }

  /** Probes the agent's health route, and resolves to the error if there is one. */
  #probe(agent: Agent, patience: number): Promise<unknown> {
    const name = `${agent.url} ${patience}`;
    let probe = this.#probes.get(name);
    if (probe === undefined) {
      probe = this.#send(agent, { method: "GET", path: "v1/health", patience })
        .then((exchange) => exchange.text()).then(() => undefined, (error) => error).finally(() => this.#probes.delete(name));
      this.#probes.set(name, probe);
    }
    return probe;
  }

  #watch(agent: Agent): Patience {
    let misses = 0;
    const isThere = async () => {
      const error = await this.#probe(agent, this.silenceSeconds * 2 / 3);
      misses = mayPass(error) && !factsOf(error).isAgents ? misses + 1 : 0;
      // An agent that accepts no new connections may still be finishing its current ones, but not for long.
      return !factsOf(error).isSilence && misses < 3;
    };
    return { everySeconds: this.silenceSeconds / 3, isThere };
  }

  /** @param refused The token that the agent has just rejected. */
  async #send(agent: Agent, call: Call, body?: string, refused?: { token: string; error: Error }): Promise<Exchange> {
    const address = agent.url.href + call.path;
    const patience = call.patience === undefined ? this.#watch(agent) : call.patience + (body?.length ?? 0) / bytesPerSecond;
    const exchange = new Exchange(agent, `${call.method} ${address}`, patience, call.signal);
    const gate = call.gate && agent.gates[call.gate];
    let token: string | undefined;
    try {
      const left = gate === undefined || gate.enter() ? patience : await exchange.enter(gate);
      try {
        token = typeof this.#token === "function" ? await this.#ask(this.#token, exchange, refused !== undefined) : this.#token;
        if (refused !== undefined && refused.token === token) throw refused.error;
        const headers: Record<string, string> = {};
        if (body !== undefined) headers["content-type"] = "application/json";
        if (call.key !== undefined) headers["idempotency-key"] = call.key;
        // An older agent's CORS preflight would reject this header.
        if (!isInBrowser || agent.url.origin === location.origin) headers["patina-inline-codes"] = "true";
        const authorization = token === undefined ? agent.basic : `Bearer ${token}`;
        if (authorization !== undefined) headers.authorization = authorization;
        const url = new URL(address + queryOf(call));
        const began = now();
        // Browsers serialize identical requests, in case the first response can be cached.
        const answer = this.#start(exchange, url, { method: call.method, headers, body, signal: exchange.signal, cache: "no-store" });
        const { status } = await exchange.wait(answer, (error) => unreached(exchange.place, url, error), {
          patience: left,
        });
        if (status < 502) agent.answeredAt = now();
        if (this.#logger) this.log("debug", `${exchange.place}: ${status} after ${Math.round((now() - began) * 1_000)} ms`);
      } finally {
        gate?.leave();
      }
      if (exchange.response.ok) return exchange;
      const text = await exchange.text().catch(() => undefined);
      call.signal?.throwIfAborted();
      throw refusal(exchange.place, exchange.response, text, agent.basic !== undefined);
    } catch (error) {
      exchange.close();
      const isOfToken = error instanceof RequestError && (error.status === 401 || error.status === 403);
      if (!isOfToken || typeof this.#token !== "function" || refused !== undefined) throw error;
      return await this.#send(agent, call, body, { token: token!, error });
    }
  }

  /** Calls `fetch` without `this`, as browsers require. A synchronous exception is handled like any other failure. */
  async #start(exchange: Exchange, url: URL, init: RequestInit): Promise<Response> {
    const send = this.#fetch;
    return exchange.answered(await send(url, init));
  }

  async #ask(source: TokenSource, exchange: Exchange, refused: boolean): Promise<string> {
    // The token function may need the network that has just failed.
    const failure = (error: unknown) =>
      noAnswer(`${exchange.place}: the token function failed (${describe(error)})`, { isUnsent: true }, error);
    let timer: ReturnType<typeof setTimeout>;
    const seconds = Math.min(this.silenceSeconds, typeof exchange.patience === "number" ? exchange.patience : Infinity, 86_400);
    const token = new Promise<string>((resolve, reject) => {
      const message = `${exchange.place}: the token function did not answer within ${Math.round(seconds)} s`;
      timer = setTimeout(() => exchange.close(noAnswer(message, { isUnsent: true, isSilence: true })), seconds * 1_000);
      Promise.resolve(source({ refused })).then(resolve, reject);
    });
    return checked(await exchange.wait(token, failure, { patience: Infinity }).finally(() => clearTimeout(timer)));
  }
}

function queryOf({ query }: Call): string {
  let text = "";
  for (const name in query) {
    if (query[name] !== undefined) text += `${text === "" ? "?" : "&"}${name}=${encodeURIComponent(query[name])}`;
  }
  return text;
}

/** Trims the line break that a token file ends with. The error must not show the token, because messages end up in logs. */
function checked(token: unknown): string {
  if (typeof token === "string" && /^[ -~]+$/.test(token.trim())) return token.trim();
  throw new PatinaError("token is empty, or has characters that are not printable ASCII: pass the agent's bearer token, or none");
}

/** With undefined or NaN in the options, retries would run forever without a pause. */
function retrying(name: string, usual: ReconnectOptions, given?: Partial<ReconnectOptions>): ReconnectOptions {
  const take = (member: keyof ReconnectOptions) => atLeast(0, `${name}.${member}`, Math.max(given?.[member] ?? usual[member], 0));
  return { firstPause: take("firstPause"), longestPause: take("longestPause"), attempts: take("attempts") };
}

function atLeast(least: number, name: string, value: number): number {
  if (value >= least) return value;
  throw new PatinaError(`${name} is ${value}, but must be at least ${least}`);
}
