import type { Agent, Gate } from "./agents.ts";
import { describe, noAnswer } from "./failure.ts";
import { type Line, parseLines } from "./lines.ts";
import { after, nothing, now, onAbort } from "./signals.ts";

/** How long to wait: seconds (`Infinity`: for ever), or as long as the agent says that it is there when it is asked. */
export type Patience = number | { everySeconds: number; isThere(): Promise<boolean> };

/** One request and its answer. Every wait for it has a limit and ends when it is closed, whatever `fetch` does. */
export class Exchange {
  response!: Response;
  readonly #controller = new AbortController();
  readonly #forget: () => void;
  readonly #decoder = new TextDecoder();
  #reader?: ReadableStreamDefaultReader<Uint8Array>;
  #end?: { reason: unknown };
  #interrupt: (reason: unknown) => void = nothing;
  /** What has come of the next line. */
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

  /** Whether a line has come in part. Blanks are signs of life. */
  get isWithinLine(): boolean {
    return /\S/.test(this.#rest);
  }

  /** Takes the head of the answer. One that comes too late is let go. */
  answered(response: Response): Response {
    if (this.#end) response.body?.cancel().catch(nothing);
    return this.response = response;
  }

  /** Closes the connection, unless the answer is whole. Who waits for it, now or later, gets `reason`. */
  close(reason?: unknown): void {
    if (this.#end) return;
    this.#end = { reason };
    this.#forget();
    this.#interrupt(reason);
    // Of an answer that broke there is nothing left to cancel.
    (this.#reader ?? this.response?.body)?.cancel().catch(nothing);
    this.#controller.abort();
  }

  /** @param failure Makes the error of what `promise` is rejected with. */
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
   * Waits for a place at the gate. The time counts only while the agent answers nobody, so a long queue that moves is no failure.
   *
   * @returns The patience that is left for the head of the answer.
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
      // To send it now would make a doubt of what is certain.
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

  /** The lines that arrive together next; undefined at the end. A last line without an end was cut off, and is left out. */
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

  /** What to throw when the answer ends too early. */
  broken(error: unknown): Error {
    return noAnswer(`${this.place}: the connection broke in the middle of the answer (${describe(error)})`, {}, error);
  }

  /** What to throw when the answer cannot be read. */
  foreign(error?: unknown): Error {
    return noAnswer(`${this.place}: the answer is not the JSON of an agent. Is this the URL of an agent's HTTP API?`, {}, error);
  }

  async #read(): Promise<string | undefined> {
    if (this.response.body !== null) {
      this.#reader ??= this.response.body.getReader();
      const { done, value } = await this.wait(this.#reader.read(), (error) => this.broken(error));
      if (!done) return this.#decoder.decode(value, { stream: true });
    }
    // The connection serves the next request.
    this.#end ??= { reason: undefined };
    this.#forget();
  }

  #silence(isUnsent: boolean): Error {
    const how = typeof this.patience === "number" ? `for ${Math.round(this.patience * 10) / 10} s` : "and does not say how it is";
    const message = `${this.place}: the agent has been silent ${how}. Does it hang, or is its host off?`;
    return noAnswer(message, { isSilence: true, isUnsent });
  }
}
