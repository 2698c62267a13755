import { after, nothing, onAbort } from "./signals.ts";

/** Events for a `for await` loop. The stream connects when the first event is requested. */
export interface Stream<E> extends AsyncGenerator<E, void, undefined> {
  /** Like `next`, but returns undefined if no event arrives in time. No event is lost. */
  within(seconds: number): Promise<IteratorResult<E, void> | undefined>;
  /** Closes the connection immediately, and ends a waiting loop normally. `return` does the same. */
  close(): void;
}

/** Starts a stream, which ends when the signal aborts. */
export type Open<E> = (signal: AbortSignal) => AsyncGenerator<E[], void>;

export async function* noEvents(): AsyncGenerator<never[], void> {}

interface Waiter<E> {
  resolve(result: IteratorResult<E, void>): void;
  reject(error: unknown): void;
}

/** Flattens a generator's batches. A plain generator would handle `return` only after its next event. */
export class BatchStream<E> implements Stream<E> {
  readonly #open: Open<E>;
  readonly #signal?: AbortSignal;
  readonly #others?: Set<{ close(): void }>;
  readonly #controller = new AbortController();
  readonly #waiters: Waiter<E>[] = [];
  #source?: AsyncGenerator<E[], void>;
  #forget = nothing;
  #batch: E[] = [];
  #index = 0;
  #isPulling = false;
  #isOver = false;
  /** The error that ended the stream while no reader was waiting. */
  #untold?: { error: unknown };

  /** @param others Contains this stream while it is open. */
  constructor(open: Open<E>, signal?: AbortSignal, others?: Set<{ close(): void }>) {
    this.#open = open;
    this.#signal = signal;
    this.#others = others;
  }

  next(): Promise<IteratorResult<E, void>> {
    if (this.#index < this.#batch.length) return Promise.resolve({ done: false, value: this.#batch[this.#index++] });
    return new Promise((resolve, reject) => this.#wait({ resolve, reject }));
  }

  within(seconds: number): Promise<IteratorResult<E, void> | undefined> {
    if (this.#index < this.#batch.length) return this.next();
    let timer: ReturnType<typeof after>;
    return new Promise<IteratorResult<E, void> | undefined>((resolve, reject) => {
      const waiter = { resolve, reject };
      timer = after(seconds, () => {
        const place = this.#waiters.indexOf(waiter);
        if (place >= 0) this.#waiters.splice(place, 1);
        resolve(undefined);
      });
      this.#wait(waiter);
    }).finally(() => clearTimeout(timer));
  }

  close(): void {
    this.#end();
    this.#untold = undefined;
  }

  return(): Promise<IteratorResult<E, void>> {
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  throw(error: unknown): Promise<IteratorResult<E, void>> {
    this.close();
    return Promise.reject(error);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  #wait(waiter: Waiter<E>): void {
    this.#waiters.push(waiter);
    if (this.#isOver) this.#tellEnd();
    else if (!this.#isPulling) this.#pull();
  }

  async #pull(): Promise<void> {
    this.#isPulling = true;
    try {
      if (this.#source === undefined) {
        const signal = this.#signal;
        signal?.throwIfAborted();
        this.#forget = onAbort(signal, () => this.#end({ error: signal!.reason }));
        this.#others?.add(this);
        this.#source = this.#open(this.#controller.signal);
      }
      while (this.#waiters.length > 0) {
        const { done, value } = await this.#source.next();
        if (done || this.#isOver) return this.#end();
        this.#batch = value;
        this.#index = 0;
        while (this.#index < value.length && this.#waiters.length > 0) {
          this.#waiters.shift()!.resolve({ done: false, value: value[this.#index++] });
        }
      }
    } catch (error) {
      this.#end({ error });
    } finally {
      this.#isPulling = false;
    }
  }

  #end(failure?: { error: unknown }): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#untold = failure;
    this.#batch = [];
    this.#forget();
    this.#others?.delete(this);
    this.#controller.abort();
    this.#source?.return().catch(nothing);
    this.#tellEnd();
  }

  #tellEnd(): void {
    for (const waiter of this.#waiters.splice(0)) {
      if (this.#untold) waiter.reject(this.#untold.error);
      else waiter.resolve({ done: true, value: undefined });
      this.#untold = undefined;
    }
  }
}
