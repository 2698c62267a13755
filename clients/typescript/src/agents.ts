import { PatinaError } from "./errors.ts";
import { toBase64 } from "./base64.ts";

/** Requests that wait at one gate, at most. */
export const mostWaiting = 100_000;

/** Lets a number of requests through at once; the others wait, and come in their order. */
export class Gate {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(places: number) {
    this.#free = places;
  }

  /** False when there is no place now. */
  enter(): boolean {
    if (this.#free < 1) return false;
    this.#free -= 1;
    return true;
  }

  /** `admit` is called with a place, unless what is returned was called before. */
  queue(admit: () => void): () => void {
    if (this.#waiting.size >= mostWaiting) throw new PatinaError(`${mostWaiting} requests wait already: await some before making more`);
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

/** An agent, and what the client has learnt of it. */
export class Agent {
  readonly url: URL;
  /** For a proxy: the header that the name and password of the URL make. */
  readonly basic?: string;
  readonly gates: Record<"read" | "write" | "status", Gate>;
  /** When the head of an answer came last, by `now`. */
  answeredAt = -Infinity;
  /** Whether it takes statements with `args` and `many`; undefined until one was sent. */
  takesCompact?: boolean;

  constructor(given: string | URL, maxRequests: number) {
    const page = globalThis.location?.href;
    // A page would take `host:8080` for a path of its own.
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
    // An agent tells four at once how it is. One place is left for the question whether it is there.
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

  /** Those that failed stand last. So the client stays with one, where it reads what it has written. */
  get inOrder(): readonly Agent[] {
    return this.#inOrder;
  }

  failed(agent: Agent): void {
    this.#inOrder = [...this.#inOrder.filter((each) => each !== agent), agent];
  }
}
