// What stands in for agents and networks, and ways to wait for what they do.

import { Client, type ClientSettings } from "../src/mod.ts";

export type Answer = { status?: number; chunks?: string[]; end?: "clean" | "broken" | "open"; headers?: Record<string, string> };

export const rows = '{"columns":["a"]}\n{"row":[1,["x"]]}\n{"eoq":{"time":0.1,"change_id":4}}\n';
export const committed = '{"results":[{"rows_affected":1,"time":0.1}],"time":0.1,"version":1,"actor_id":"a"}';

/** A client whose requests get these answers, one after the other; then nobody answers. `asked` is what it sent. */
export function script(answers: Answer[], attempts = 3, settings: Partial<ClientSettings> = {}) {
  const asked: string[] = [];
  const keys: (string | null)[] = [];
  const requests: RequestInit[] = [];
  const open = new Set<Answer>();
  const client = new Client({
    url: "http://agent.test/base",
    reconnect: { firstPause: 0, attempts },
    resend: { firstPause: 0, attempts },
    fetch: (input, init) => {
      keys.push(new Headers(init?.headers).get("idempotency-key"));
      asked.push(`${init?.method} ${`${input}`.slice("http://agent.test/".length)}`);
      requests.push(init!);
      const answer = answers.shift();
      if (!answer) return Promise.reject(new TypeError("refused"));
      const { status = 200, end = "broken", headers } = answer;
      const chunks = [...answer.chunks ?? []];
      open.add(answer);
      const body = new ReadableStream({
        pull(controller) {
          const chunk = chunks.shift();
          if (chunk !== undefined) controller.enqueue(new TextEncoder().encode(chunk));
          else if (end === "clean") controller.close();
          else if (end === "broken") controller.error(new TypeError("reset"));
          else return new Promise(() => {});
        },
        cancel: () => void open.delete(answer),
      });
      return Promise.resolve(new Response(body, { status, headers: { "corro-query-id": "ID", ...headers } }));
    },
    ...settings,
  });
  return { client, asked, keys, requests, open };
}

/** A whole answer. */
export function says(status: number, body = ""): Answer {
  return { status, chunks: [body], end: "clean" };
}

/** The agent does what it is asked, and its answer is lost. */
export const losing: typeof fetch = async (input, init) => {
  await (await fetch(input, init)).arrayBuffer();
  throw new TypeError("lost");
};

/** One `fetch` after the other; the last one stays. */
export function inTurn(...all: (typeof fetch)[]): typeof fetch {
  return (input, init) => (all.length > 1 ? all.shift()! : all[0])(input, init);
}

export async function collect<E>(stream: AsyncIterable<E>): Promise<{ events: E[]; error?: unknown }> {
  const events: E[] = [];
  try {
    for await (const event of stream) events.push(event);
    return { events };
  } catch (error) {
    return { events, error };
  }
}

/** The next events of a stream, without leaving it. */
export async function take<E>(stream: AsyncGenerator<E>, count: number): Promise<E[]> {
  const events: E[] = [];
  while (events.length < count) events.push((await soon(stream.next(), "an event")).value);
  return events;
}

/** Milliseconds after which a test stops waiting for what would otherwise never come. */
const never = 120_000;

export async function soon<T>(promise: Promise<T>, what: string): Promise<T> {
  let timer: ReturnType<typeof setTimeout>;
  const late = new Promise<never>((_, reject) => timer = setTimeout(() => reject(new Error(`waited in vain for ${what}`)), never));
  return await Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

export async function until(condition: () => unknown, what: string): Promise<void> {
  for (const end = Date.now() + never; !await condition(); await sleep(25)) {
    if (Date.now() > end) throw new Error(`waited in vain until ${what}`);
  }
}

export function sleep(milliseconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}
