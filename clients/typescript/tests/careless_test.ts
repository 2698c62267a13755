// What programs and proxies do that nobody has told them to.

import { deepStrictEqual as equal, match, ok, rejects, throws } from "node:assert/strict";
import { Client, column, OutcomeUnknownError, PatinaError, rowOf } from "../src/mod.ts";
import { type Answer, collect, committed, rows, says, script, soon, take } from "./mocks.ts";

Deno.test("the key of a list of statements counts where that of one statement stands", async () => {
  const { client, keys } = script([says(200, committed), says(200, committed)]);
  const execute = client.execute.bind(client) as (...given: unknown[]) => Promise<unknown>;
  for (const none of [[], undefined]) await execute(["DELETE FROM a"], none, { key: "mine" });
  await rejects(execute(["DELETE FROM a WHERE id = ?"], [1]), /each statement of a list has its own/);
  await rejects(execute(["DELETE FROM a"], { wait: 1 }, { key: "mine" }), /each statement of a list has its own/);
  equal(keys, ["mine", "mine"]);
});

Deno.test("an onReconnect that throws does not hide a lost answer", async () => {
  const onReconnect = () => {
    throw new PatinaError("enough");
  };
  const error = await script([{}], 3, { onReconnect }).client.execute("DELETE FROM a").catch((error) => error);
  ok(error instanceof OutcomeUnknownError, `${error}`);
  match(error.message, /enough/);
  await rejects(script([says(503, "too many")], 3, { onReconnect }).client.execute("DELETE FROM a"), /^PatinaError: enough/);
});

Deno.test("a page in place of a stream, as after a login has expired, is no stream", async () => {
  for (const kind of ["updates", "changes"]) {
    const page = (): Answer => ({ ...says(200, "<html>log in</html>"), headers: { "content-type": "text/html; charset=utf-8" } });
    const { client, asked } = script(Array.from({ length: 10 }, page), 2);
    const states: string[] = [];
    const options = { after: 1, onStatus: ({ state }: { state: string }) => states.push(state) };
    const { events, error } = await collect<unknown>(
      kind === "updates" ? client.updates("a", options) : client.changes(options),
    );
    equal([events, states, asked.length], [[], ["broken"], 3]);
    match(`${error}`, /not an agent's JSON/);
  }
});

Deno.test("a subscription whose id a proxy hides begins anew", async () => {
  const asked: string[] = [];
  const client = new Client({
    url: "http://agent.test",
    reconnect: { firstPause: 0 },
    fetch: (_, init) => {
      asked.push(init!.method!);
      return Promise.resolve(init!.method === "POST" ? new Response(rows) : new Response("no id", { status: 400 }));
    },
  });
  await using events = client.subscribe("", [], { restart: true });
  const again = (await take(events, 4))[3];
  equal(asked, ["POST", "POST"]);
  match(`${again.type === "begin" && again.reason}`, /corro-query-id/);
});

Deno.test("a stream has the parameters of the moment in which it was made", async () => {
  const { client, requests, asked } = script([1, 2, 3].map((n) => ({ chunks: [n < 3 ? rows : '{"position":1}\n'], end: "open" })));
  const values = ["a"];
  const streams = [client.live("?", values), client.subscribe("?", values), client.changes({ tables: values })];
  values[0] = "b";
  for (const stream of streams) await stream.next();
  client.close();
  equal([requests[0].body, requests[1].body], ['["?",["a"]]', '["?",["a"]]']);
  match(asked[2], /tables=a/);
  const wrong = client.live("?", [NaN]);
  await rejects(wrong.next(), /parameter 1 is NaN/);
});

Deno.test("close() ends the streams whose loops have not begun, and no later ones", async () => {
  const { client, asked } = script([{ chunks: [rows], end: "open" }]);
  const early = client.live("");
  client.close();
  equal([await early.next(), asked], [{ done: true, value: undefined }, []]);
  await using late = client.live("");
  equal((await late.next()).value, [{ a: "x" }]);
});

Deno.test("a setting that is undefined is left out, and one that is no number is refused", async () => {
  const { client, asked } = script([], 0, { resend: { firstPause: 0, attempts: undefined } });
  await rejects(soon(client.query("").all(), "the last attempt"), { name: "ConnectionError" });
  equal(asked.length, 7);
  throws(() => script([], 0, { reconnect: { attempts: NaN } }), /reconnect.attempts is NaN/);
});

Deno.test("first() does not depend on what arrives together with the first row", async () => {
  const begin = '{"columns":["a"]}\n{"row":[1,[1]]}\n';
  for (const rest of ['{"row":[2,[null]]}\n{"eoq":{}}\n', '{"error":"malformed JSON"}\n']) {
    const { client } = script([says(200, begin + rest), says(200, begin + rest)]);
    const query = client.query("", [], { row: rowOf({ a: column.integer }) });
    equal(await query.first(), { a: 1 });
    await rejects(query.one(), /NULL is not|malformed/);
  }
});
