// Over HTTP/1.1, a browser allows six connections per host across all tabs, and each stream needs one. So streams get only some of them and
// take turns. A stream that gives up its connection later resumes after its last change.

import { isInBrowser } from "./failure.ts";
import { after, now, onAbort } from "./signals.ts";

/** Out of six. The rest are left for requests, including the page's own. */
const streamsInBrowser = 4;
/** The length of a turn in seconds while other streams wait. */
const turn = 0.5;
/** The length of a turn while a stream waits for its first rows. */
const shortTurn = 0.05;
/** The length of a turn for a stream that cannot resume. It yields only if all slots are held by such streams. */
const longTurn = 5;
/** The priority, in milliseconds, that a stream without its first rows has over other waiting streams. */
const headStart = 10_000;
/** The polling interval in milliseconds while streams wait. */
const tick = 100;
/** A tab that misses this many polls is considered gone. */
const mostMissed = 20;
/** How many seconds a tab without streams keeps listening to the others. */
const lingering = 10;

export const turnIsOver: symbol = Symbol("another stream needs the connection");

/** A stream's slot: its right to hold a connection. */
export interface Place {
  /** When the stream got its response headers, on the clock of `now`. */
  since?: number;
  /** The stream cannot resume. */
  isFixed: boolean;
  /** Whether giving up the slot now would waste no work. */
  mayLeave(): boolean;
  /** For the request. Aborts with the stream's signal, or with `turnIsOver` when the slot goes to another stream. */
  readonly signal: AbortSignal;
  release(): void;
}

/** The message that tabs exchange. */
interface Report {
  tab: number;
  held: number;
  fixed: number;
  waiting: number;
  /** Describes the waiting streams: whether one has no rows yet, and the rank of the first. */
  isUrgent: boolean;
  rank: number;
}

const hosts = new Map<string, Turns>();

/** Waits for a slot among the streams of all clients and tabs to this host. Returns undefined if there is no limit. */
export function takePlace(url: URL, bound: number | undefined, isUrgent: boolean, signal: AbortSignal): Promise<Place> | undefined {
  const places = bound ?? (isInBrowser && !isMultiplexed(url) ? streamsInBrowser : Infinity);
  if (places === Infinity) return;
  signal.throwIfAborted();
  const name = `patina streams 1 ${url.origin} ${places}`;
  const turns = hosts.get(name) ?? new Turns(name, places);
  hosts.set(name, turns);
  return turns.take(isUrgent, signal);
}

/** Browsers use HTTP/2 only over TLS, where an agent offers it. They reveal the protocol only for the page's own origin. */
function isMultiplexed(url: URL): boolean {
  if (url.protocol !== "https:") return false;
  const [page] = performance.getEntriesByType("navigation") as { nextHopProtocol?: string }[];
  return url.origin !== location.origin || !page?.nextHopProtocol?.startsWith("http/1");
}

/**
 * The slots of one host, while this tab holds or wants one.
 *
 * Tabs coordinate through reports, because pages without HTTPS have no Web Locks. If two take the last slot at once, one stream leaves
 * after its turn. Each report makes a tab check its streams, because hidden tabs have throttled timers but still receive messages.
 */
class Turns {
  readonly #tab = Math.random();
  readonly #held = new Map<Place, AbortController>();
  readonly #waiting: { rank: number; isUrgent: boolean; admit(): void }[] = [];
  readonly #others = new Map<number, Report & { missed: number }>();
  readonly #channel?: BroadcastChannel;
  readonly #listening = new AbortController();
  #timer?: ReturnType<typeof setInterval>;
  #closing?: ReturnType<typeof after>;
  #told = "";
  /** A frozen tab would keep its connections and not respond to other tabs. */
  #isFrozen = false;

  constructor(readonly name: string, readonly places: number) {
    if (!isInBrowser) return;
    this.#channel = new BroadcastChannel(name);
    this.#channel.onmessage = ({ data }: MessageEvent<Report & { asks: boolean }>) => {
      if (data.held + data.waiting > 0) this.#others.set(data.tab, { ...data, missed: 0 });
      else this.#others.delete(data.tab);
      this.#settle(data.asks ? "answer" : undefined);
    };
    for (const event of ["freeze", "pagehide", "resume", "pageshow"]) {
      addEventListener(event, () => {
        this.#isFrozen = event === "freeze" || event === "pagehide";
        this.#settle("ask");
      }, { capture: true, signal: this.#listening.signal });
    }
  }

  take(isUrgent: boolean, signal: AbortSignal): Promise<Place> {
    return new Promise((resolve, reject) => {
      const waiter = {
        rank: Date.now() - (isUrgent ? headStart : 0),
        isUrgent,
        admit: () => {
          forget();
          resolve(this.#give(signal));
        },
      };
      const forget = onAbort(signal, () => {
        this.#waiting.splice(this.#waiting.indexOf(waiter), 1);
        this.#settle();
        reject(signal.reason);
      });
      this.#waiting.splice(this.#waiting.findLastIndex((each) => each.rank <= waiter.rank) + 1, 0, waiter);
      this.#settle(this.#told === "" ? "ask" : undefined);
    });
  }

  #report(): Report {
    const waiting = this.#isFrozen ? [] : this.#waiting;
    return {
      tab: this.#tab,
      held: this.#held.size,
      fixed: [...this.#held.keys()].filter((place) => place.isFixed).length,
      waiting: waiting.length,
      isUrgent: waiting[0]?.isUrgent ?? false,
      rank: waiting[0]?.rank ?? 0,
    };
  }

  #total(member: "held" | "fixed" | "waiting"): number {
    return [this.#report(), ...this.#others.values()].reduce((sum, report) => sum + report[member], 0);
  }

  #settle(message?: "ask" | "answer"): void {
    this.#dismiss();
    this.#admit();
    const report = this.#report();
    const told = JSON.stringify(report);
    if (message || told !== this.#told) this.#channel?.postMessage({ ...report, asks: message === "ask" });
    this.#told = told;

    const isIdle = this.#held.size + this.#waiting.length === 0;
    if (isIdle || (this.#total("waiting") === 0 && this.#total("held") <= this.places)) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    } else this.#timer ??= setInterval(() => this.#look(), tick);
    if (!isIdle) {
      clearTimeout(this.#closing);
      this.#closing = undefined;
    } else if (this.#channel === undefined) this.#close();
    // A tab's only stream returns immediately after its turn, and must then know which others are waiting.
    else this.#closing ??= after(lingering, () => this.#close());
  }

  #close(): void {
    this.#channel?.close();
    this.#listening.abort();
    hosts.delete(this.name);
  }

  #look(): void {
    for (const [tab, other] of this.#others) if ((other.missed += 1) > mostMissed) this.#others.delete(tab);
    this.#settle("ask");
  }

  /** Dismisses streams whose turn is over, one for each missing slot. */
  #dismiss(): void {
    let missing = this.#isFrozen ? Infinity : this.#total("held") + this.#total("waiting") - this.places;
    const isUrgent = [this.#report(), ...this.#others.values()].some((report) => report.isUrgent);
    for (const [place, controller] of [...this.#held]) {
      if (missing <= 0) return;
      const seconds = !place.isFixed ? (isUrgent ? shortTurn : turn) : this.#total("fixed") >= this.places ? longTurn : Infinity;
      const isOver = this.#isFrozen || (place.since !== undefined && now() - place.since >= seconds);
      if (!isOver || !place.mayLeave()) continue;
      this.#held.delete(place);
      controller.abort(turnIsOver);
      missing -= 1;
    }
  }

  #admit(): void {
    while (!this.#isFrozen && this.#waiting.length > 0 && this.#total("held") < this.places) {
      const [{ rank, admit }] = this.#waiting;
      const isAhead = (other: Report) => other.waiting > 0 && (other.rank < rank || (other.rank === rank && other.tab < this.#tab));
      if ([...this.#others.values()].some(isAhead)) return;
      this.#waiting.shift();
      admit();
    }
  }

  #give(signal: AbortSignal): Place {
    const controller = new AbortController();
    const forget = onAbort(signal, () => controller.abort(signal.reason));
    const place: Place = {
      isFixed: false,
      mayLeave: () => true,
      signal: controller.signal,
      release: () => {
        forget();
        if (this.#held.delete(place)) this.#settle();
      },
    };
    this.#held.set(place, controller);
    return place;
  }
}
