// Plays every row of docs/reference/errors.md against a real agent, and holds what the library reports to the page and to the database.

import { deepStrictEqual as equal, ok } from "node:assert/strict";
import { Client, type ClientSettings, type ExecuteOptions, type OutcomeUnknownError } from "../src/mod.ts";
import { freePort, start, untrusted } from "./agent.ts";
import { inTurn, losing, soon } from "./mocks.ts";

interface Play extends Partial<ClientSettings> {
  options?: ExecuteOptions;
  /** Added to the transaction. */
  statement?: string;
  before?(): unknown;
  after?(): unknown;
}

const page = await Deno.readTextFile(new URL("../../../docs/reference/errors.md", import.meta.url));
const section = page.split("## Outcome of a failed transaction")[1];
const [head, , ...lines] = section.split("\n").filter((line) => line.startsWith("|")).map((line) =>
  line.split("|").map((cell) => cell.trim())
);
const table = lines.map((cells) => {
  const cell = (name: string) => cells[head.indexOf(name)].replaceAll("`", "");
  return { kind: cell("kind"), write: cell("the write is"), isSentAgain: cell("sent again") === "yes", reported: cell("TypeScript") };
});

const answering = (status: number, body = ""): typeof fetch => () => Promise.resolve(new Response(body, { status }));
const passingOn = (status: number, body: string): typeof fetch => (input, init) =>
  losing(input, init).catch(() => new Response(body, { status }));

Deno.test("what is known of a write", async (test) => {
  await using agent = await start('authorization = { bearer-token = "secret" }');
  await using stranger = await untrusted(agent.directory);
  const direct = agent.client({ token: "secret" });
  const nobody = `http://127.0.0.1:${freePort()}`;
  const busy = answering(503, "max concurrency limit reached");
  const plays: Record<string, Play[]> = {
    "misuse": [{ options: { key: "order 17\r\nx-other: 1" } }, { statement: "SELECT '\ud83c'" }, { token: () => "sec\nret" }],
    "unreachable": [{ url: nobody }],
    "untrusted": [{ url: `https://127.0.0.1:${stranger.addr.port}` }],
    "denied": [{ token: "other" }, { fetch: answering(403, '{"error":"the token may not write"}') }],
    "busy": [{ fetch: busy }, { fetch: answering(503, '{"results":[{"error":"closed"}]}') }],
    "failed": [{ statement: "DELETE FROM missing" }],
    "key-taken": [{ options: { key: "taken" }, before: () => direct.execute("DELETE FROM notes", [], { key: "taken" }) }],
    "lost-once": [{ fetch: inTurn(losing, fetch) }, { fetch: inTurn(passingOn(504, ""), fetch) }],
    "rows-lost": [{ fetch: inTurn(losing, fetch), statement: "SELECT hex(zeroblob(40000))" }],
    "not-durable": [{ options: { wait: 1, waitTimeoutSeconds: 0.05 } }],
    "lost": [{ fetch: losing }],
    "silent": [
      { options: { timeoutSeconds: 0.1 }, graceSeconds: 0.1, before: () => agent.freeze(), after: () => agent.freeze(false) },
      { silenceSeconds: 2, before: () => agent.freeze(), after: () => agent.freeze(false) },
    ],
    "gateway": [500, 502, 503, 504, 524].flatMap((status) =>
      ["upstream reset", "", '{"error":"timeout"}'].map((body) => ({ fetch: passingOn(status, body) }))
    ),
    "storage-failed": ['{"results":[{"error":"gone"}],"code":"outcome_unknown"}', '{"results":[{"error":"rusqlite: disk I/O error"}]}']
      .map((body) => ({ fetch: passingOn(500, body) })),
    "lost-then-hindered": [{ fetch: inTurn(losing, answering(500, '{"results":[{"error":"rusqlite: database is locked"}]}')) }],
    "garbled": ["<html>", "{}", "null", '{"results":null}', '{"results":[null]}'].map((body) => ({ fetch: passingOn(200, body) })),
    "lost-then-unreachable": [{ fetch: inTurn(losing, (_, init) => fetch(nobody, init)) }],
    "lost-then-busy": [{ fetch: inTurn(losing, busy) }],
    "lost-then-denied": [401, 403, 404, 413].map((status) => ({ fetch: inTurn(losing, answering(status)) })),
    "lost-then-failed": [{ fetch: inTurn(losing, fetch), statement: "DELETE FROM missing" }],
  };
  equal(Object.keys(plays).sort(), table.map((row) => row.kind).sort());

  for (const { kind, write, isSentAgain, reported } of table) {
    await test.step(kind, async () => {
      for (const [index, play] of plays[kind].entries()) {
        const name = `${kind} ${index}`;
        const count = `INSERT INTO other VALUES ('${name}', 1) ON CONFLICT DO UPDATE SET number = number + 1`;
        const statements = play.statement ? [count, play.statement] : [count];
        let sent = 0;
        const client = new Client({
          url: agent.url,
          token: "secret",
          resend: { firstPause: 1, attempts: 2 },
          ...play,
          fetch: (input, init) => {
            if (init?.method === "POST") sent += 1;
            return (play.fetch ?? fetch)(input, init);
          },
        });
        await play.before?.();
        let isResult = false;
        const error = await soon(client.execute(statements, play.options), "the transaction").then((result) => {
          isResult = true;
          return void result.rows;
        }).catch((error) => error).finally(play.after);
        equal([name, error?.constructor.name ?? "result"], [name, reported], `${name} is no ${reported}: ${error ?? "a result"}`);
        equal([name, sent > 1, isResult], [name, isSentAgain, write === "committed"]);
        if (write === "unknown") {
          const { key, url } = error as OutcomeUnknownError;
          ok(/may have been committed/.test(error.message) && url === `${agent.url}/`, error.message);
          await direct.execute(statements, { key });
        }
        const stored = await direct.query("SELECT number FROM other WHERE name = ?", [name]).all();
        equal(stored, write === "not run" ? [] : [{ number: 1 }]);
      }
    });
  }
});

Deno.test("the key of a call that was aborted is in doubt, be it on its way or in a pause", async () => {
  for (const isInPause of [false, true]) {
    const controller = new AbortController();
    const lost: typeof fetch = () => {
      if (!isInPause) controller.abort();
      return Promise.resolve(new Response("", { status: 504 }));
    };
    const client = new Client({ url: "http://agent.test", fetch: inTurn(lost, answering(401)), onReconnect: () => controller.abort() });
    const send = (options: ExecuteOptions) => client.execute("A", [], options).catch((error) => error.constructor.name);
    equal(
      [await send({ key: "17", signal: controller.signal }), await send({ key: "17" }), await send({ key: "18" })],
      ["DOMException", "OutcomeUnknownError", "RequestError"],
    );
  }
});
