import { PatinaError } from "./errors.ts";
import { toBase64 } from "./base64.ts";

/** The most requests that may wait at one gate. */
export const mostWaiting = 100_000;

/** A FIFO semaphore that limits concurrent requests. */
export class Gate {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(places: number) {
    this.#free = places;
  }

  /** Returns false if no slot is free. */
  enter(): boolean {
    if (this.#free < 1) return false;
    this.#free -= 1;
    return true;
  }

  /** Calls `admit` when a slot is free. The returned function cancels the wait. */
  queue(admit: () => void): () => void {
    if (this.#waiting.size >= mostWaiting) {
      throw new PatinaError(`${mostWaiting} requests are already queued: await some before making more`);
    }
    this.#waiting.add(admit);
    return () => void this.#waiting.delete(admit);
  }

  leave(): void {
    for (const admit of this.#waiting) {
      this.#waiting.delete(admit);
      return admit();
    }
    this.#free += 1;
  }
}

/** An agent, and what the client has learned about it. */
export class Agent {
  readonly url: URL;
  /** The Basic authorization header from the URL's user name and password, for a proxy. */
  readonly basic?: string;
  readonly gates: Record<"read" | "write" | "status", Gate>;
  /** When response headers last arrived, on the clock of `now`. */
  answeredAt = -Infinity;
  /** Whether it accepts statements with `args` and `many`. Undefined until one has been sent. */
  takesCompact?: boolean;

  constructor(given: string | URL, maxRequests: number) {
    const page = globalThis.location?.href;
    // A browser would take `host:8080` for a relative path.
    const url = URL.canParse(`${given}`, page) && !/^[\w.-]+:\d+(\/|$)/.test(`${given}`) ? new URL(given, page) : undefined;
    if (url?.protocol !== "http:" && url?.protocol !== "https:") {
      throw new PatinaError(`url is ${`${given}`.replace(/[^/]*@/, "")}, but must be like http://127.0.0.1:8080`);
    }
    if (url.username !== "" || url.password !== "") {
      const bytes = `${url.username}:${url.password}`.match(/%[\da-f]{2}|./gi)!;
      this.basic = `Basic ${
        toBase64(Uint8Array.from(bytes, (each) => each.length > 1 ? parseInt(each.slice(1), 16) : each.charCodeAt(0)))
      }`;
    }
    url.username =
      url.password =
      url.search =
      url.hash =
        "";
    if (!url.pathname.endsWith("/")) url.pathname += "/";
    this.url = url;
    // An agent serves four status requests at once. One slot is left for the liveness probe.
    this.gates = { read: new Gate(maxRequests), write: new Gate(maxRequests), status: new Gate(3) };
  }
}

/** The agents of a client. */
export class Agents {
  readonly all: readonly Agent[];
  #inOrder: readonly Agent[];

  constructor(urls: string | URL | readonly (string | URL)[], maxRequests: number) {
    this.all = this.#inOrder = [urls].flat().map((url) => new Agent(url, maxRequests));
    if (this.all.length === 0) throw new PatinaError("url is an empty list, but must name an agent, like http://127.0.0.1:8080");
  }

  /** Agents that failed come last. So the client stays with one agent and reads its own writes. */
  get inOrder(): readonly Agent[] {
    return this.#inOrder;
  }

  failed(agent: Agent): void {
    this.#inOrder = [...this.#inOrder.filter((each) => each !== agent), agent];
  }
}
