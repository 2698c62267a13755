import type { Agent, Gate } from "./agents.ts";
import { describe, noAnswer } from "./failure.ts";
import { type Line, parseLines } from "./lines.ts";
import { after, nothing, now, onAbort } from "./signals.ts";

/** How long to wait: a number of seconds (`Infinity` for no limit), or as long as the agent passes liveness probes. */
export type Patience = number | { everySeconds: number; isThere(): Promise<boolean> };

/** One request and its response. Every wait has a time limit and ends on `close`, regardless of what `fetch` does. */
export class Exchange {
  response!: Response;
  readonly #controller = new AbortController();
  readonly #forget: () => void;
  readonly #decoder = new TextDecoder();
  #reader?: ReadableStreamDefaultReader<Uint8Array>;
  #end?: { reason: unknown };
  #interrupt: (reason: unknown) => void = nothing;
  /** The incomplete next line. */
  #rest = "";

  /** @param place Method and URL, for messages. */
  constructor(readonly agent: Agent, readonly place: string, public patience: Patience, signal?: AbortSignal) {
    signal?.throwIfAborted();
    this.#forget = onAbort(signal, () => this.close(signal!.reason));
  }

  /** For `fetch`. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Whether a line has partly arrived. Spaces are keep-alives and do not count. */
  get isWithinLine(): boolean {
    return /\S/.test(this.#rest);
  }

  /** Accepts the response headers. A response that arrives after `close` is discarded. */
  answered(response: Response): Response {
    if (this.#end) response.body?.cancel().catch(nothing);
    return this.response = response;
  }

  /** Closes the connection unless the response is complete. Current and future waits are rejected with `reason`. */
  close(reason?: unknown): void {
    if (this.#end) return;
    this.#end = { reason };
    this.#forget();
    this.#interrupt(reason);
    // A response that has already failed has nothing left to cancel.
    (this.#reader ?? this.response?.body)?.cancel().catch(nothing);
    this.#controller.abort();
  }

  /** @param failure Converts the rejection of `promise` to an error. */
  wait<T>(promise: Promise<T>, failure: (error: unknown) => unknown, { isUnsent = false, patience = this.patience } = {}): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: ReturnType<typeof after> | undefined;
      let isOver = false;
      const stop = () => {
        isOver = true;
        clearTimeout(timer);
      };
      const fail = this.#interrupt = (reason) => {
        stop();
        reject(reason);
      };
      promise.then((value) => {
        stop();
        resolve(value);
      }, (error) => isOver || fail(failure(error)));
      if (this.#end) return fail(this.#end.reason);
      if (typeof patience === "number") {
        if (patience !== Infinity) timer = after(patience, () => this.close(this.#silence(isUnsent)));
        return;
      }
      const ask = async () => {
        const isThere = await patience.isThere();
        if (isOver) return;
        if (isThere) timer = after(patience.everySeconds, ask);
        else this.close(this.#silence(isUnsent));
      };
      timer = after(patience.everySeconds, ask);
    });
  }

  /**
   * Waits for a slot. Time counts only while the agent responds to no request, so a long queue that is moving does not time out.
   *
   * @returns The time that is left for the response headers.
   */
  async enter(gate: Gate): Promise<Patience> {
    const { patience } = this;
    const began = now();
    let hasPlace = false;
    let admit = nothing;
    const admitted = new Promise<void>((resolve) => admit = resolve);
    const withdraw = gate.queue(() => {
      hasPlace = true;
      admit();
    });
    const left = (seconds: number) => seconds - (now() - Math.max(began, this.agent.answeredAt));
    try {
      const moving = typeof patience === "number"
        ? { everySeconds: patience / 4, isThere: () => Promise.resolve(left(patience) > 0) }
        : patience;
      await this.wait(admitted, (error) => error, { isUnsent: true, patience: moving });
      if (typeof patience !== "number") return patience;
      // Sending with so little time left would turn a certain failure into an unknown outcome.
      if (left(patience) < Math.min(1, patience / 2)) throw this.#silence(true);
      return left(patience);
    } catch (error) {
      if (hasPlace) gate.leave();
      else withdraw();
      throw error;
    }
  }

  /** The whole body. */
  async text(): Promise<string> {
    let text = "";
    for (let piece; (piece = await this.#read()) !== undefined;) text += piece;
    return text;
  }

  /** Returns the next batch of lines, or undefined at the end. An unterminated last line was cut off, and is dropped. */
  async lines(prepare = (text: string) => text): Promise<Line[] | undefined> {
    for (let piece; (piece = await this.#read()) !== undefined;) {
      const end = piece.lastIndexOf("\n");
      if (end < 0) {
        this.#rest += piece;
        continue;
      }
      const text = this.#rest + piece.slice(0, end);
      this.#rest = piece.slice(end + 1);
      try {
        return parseLines(prepare(text));
      } catch (error) {
        throw this.foreign(error);
      }
    }
  }

  /** The error for a response that ends too early. */
  broken(error: unknown): Error {
    return noAnswer(`${this.place}: the connection broke in the middle of the response (${describe(error)})`, {}, error);
  }

  /** The error for a response that cannot be parsed. */
  foreign(error?: unknown): Error {
    return noAnswer(`${this.place}: the response is not an agent's JSON. Is this the URL of an agent's HTTP API?`, {}, error);
  }

  async #read(): Promise<string | undefined> {
    if (this.response.body !== null) {
      this.#reader ??= this.response.body.getReader();
      const { done, value } = await this.wait(this.#reader.read(), (error) => this.broken(error));
      if (!done) return this.#decoder.decode(value, { stream: true });
    }
    // The connection can be reused.
    this.#end ??= { reason: undefined };
    this.#forget();
  }

  #silence(isUnsent: boolean): Error {
    const how = typeof this.patience === "number" ? `for ${Math.round(this.patience * 10) / 10} s` : "and does not answer health checks";
    const message = `${this.place}: the agent has been silent ${how}. Does it hang, or is its host off?`;
    return noAnswer(message, { isSilence: true, isUnsent });
  }
}
