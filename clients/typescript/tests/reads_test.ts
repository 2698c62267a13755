// Reads that are repeated and bounded, limits of time, mistakes, and values on their way there and back.

import { deepStrictEqual as equal, match, ok, rejects, throws } from "node:assert/strict";
import * as patina from "../src/mod.ts";
import { start, untrusted } from "./agent.ts";
import { collect, rows, says, script, sleep, soon, until } from "./mocks.ts";

const { Client } = patina;

Deno.test("a query is repeated until the program has a row", async () => {
  const columns = '{"columns":["a"]}\n';
  const begun = { chunks: [columns + '{"row":[1,["old"]]}\n'] };
  const failures = [says(503, "max concurrency limit reached"), says(502), { chunks: [columns] }];
  equal(await collect(script([...failures, says(200, rows)]).client.query("")), { events: [{ a: "x" }] });
  equal(await script([begun, says(200, rows)]).client.query("").all(), [{ a: "x" }]);
  const { client, asked } = script([begun, says(200, rows)]);
  const { events, error } = await collect(client.query(""));
  equal([events, (error as Error).name, asked.length], [[{ a: "old" }], "ConnectionError", 1]);
  for (const page of ["<html>\n", "1\n", "null\n", '{"row":[1,[1]]}\n']) {
    await rejects(script([says(200, page)], 0).client.query("").all(), /ConnectionError: .*not an agent's JSON/);
  }
});

Deno.test("of many queries at once 64 are sent, and the others wait", async () => {
  const held: (() => void)[] = [];
  const { client } = script([], 0, { fetch: () => new Promise((resolve) => held.push(() => resolve(new Response(rows)))) });
  const controller = new AbortController();
  const all = Array.from({ length: 200 }, () => client.query("").one());
  const aborted = rejects(client.query("", [], { signal: controller.signal }).one(), { name: "AbortError" });
  await until(() => held.length >= 64, "they are sent");
  equal(held.length, 64);
  controller.abort();
  await aborted;
  for (let index = 0; index < 200; index += 1) {
    await until(() => held.length > index, "the next is sent");
    ok(held.length <= index + 64);
    held[index]();
  }
  equal([(await Promise.all(all)).length, held.length], [200, 200]);
});

Deno.test("a query within the loop over another one does not wait for that", async () => {
  const outer = { chunks: ['{"columns":["a"]}\n{"row":[1,["x"]]}\n'], end: "open" as const };
  const { client } = script([outer, says(200, rows)], 0, { maxRequests: 1 });
  for await (const row of client.query("")) {
    equal(await soon(client.query("").one(), "the inner query"), row);
    break;
  }
});

Deno.test("time in a queue that moves is not counted", async () => {
  const { client } = script([], 0, { maxRequests: 1, graceSeconds: 0.9, fetch: () => sleep(50).then(() => new Response(rows)) });
  await Promise.all(Array.from({ length: 30 }, () => client.query("", [], { timeoutSeconds: 0.1 }).one()));
});

Deno.test("a transaction whose time has passed in the queue is not sent", async () => {
  let sent = 0;
  const { client } = script([], 0, { maxRequests: 1, graceSeconds: 0.1, fetch: () => new Promise(() => sent += 1) });
  const controller = new AbortController();
  const first = rejects(client.execute("", [], { signal: controller.signal, timeoutSeconds: 1_000 }));
  const error = await client.execute("", [], { timeoutSeconds: 0.1 }).catch((error) => error);
  controller.abort();
  await first;
  equal([error.constructor.name, sent], ["ConnectionError", 1]);
});

Deno.test("an agent that hangs is given up", async () => {
  await using agent = await start();
  let sent = 0;
  const counting: typeof fetch = (input, init) => {
    if (`${input}`.includes("transactions")) sent += 1;
    return fetch(input, init);
  };
  const client = agent.client({ graceSeconds: 0.2, silenceSeconds: 2, maxRequests: 2, fetch: counting });
  agent.freeze();
  const calls = [
    ...Array.from({ length: 10 }, () => client.query("SELECT 1", [], { timeoutSeconds: 0.1 }).all()),
    client.query("SELECT 1", [], { timeoutSeconds: 0 }).all(),
    client.ready(),
    client.health(),
    client.tableStats(["notes"]),
    client.live("SELECT id FROM notes").next(),
  ];
  const writes = Array.from({ length: 3 }, () => client.execute("DELETE FROM notes", [], { timeoutSeconds: 0.1 }).catch((error) => error));
  await soon(Promise.all(calls.map((call) => rejects(call, /ConnectionError: .*has been silent/))), "the time-outs");
  const kinds = (await Promise.all(writes)).map((error) => error.constructor.name);
  // The third has time left to be sent only if the machine has held it up.
  equal(kinds, ["OutcomeUnknownError", "OutcomeUnknownError", sent === 2 ? "ConnectionError" : "OutcomeUnknownError"]);
  agent.freeze(false);
  equal(await Promise.all([1, 2, 3].map((n) => client.query("SELECT ?", [n]).arrays().one())), [[1], [2], [3]]);
});

Deno.test("rows that stop coming are given up", async () => {
  const { client } = script([{ chunks: ['{"columns":["a"]}\n{"row":[1,["x"]]}\n'], end: "open" }], 3, { graceSeconds: 0.1 });
  const { events, error } = await soon(collect(client.query("", [], { timeoutSeconds: 0.1 })), "the time-out");
  match(`${events.length} ${error}`, /^1 ConnectionError: .*has been silent/);
});

Deno.test("against an agent", async (test) => {
  await using agent = await start();
  const client = agent.client();

  await test.step("queries wait for an agent that restarts, 200 at once", async () => {
    await agent.kill();
    const all = Promise.allSettled(Array.from({ length: 200 }, (_, index) => client.query("SELECT ?", [index]).arrays().one()));
    await agent.restart();
    equal((await all).filter((each, index) => each.status === "rejected" || each.value[0] !== index).length, 0);
  });

  await test.step("whole numbers beyond 2^53 keep their value", async () => {
    const numbers = [2 ** 55, -(2 ** 55), 2 ** 62 + 1_024, -(2 ** 63)];
    equal(await client.query("SELECT ?, ?, ?, ?", numbers).arrays().one(), numbers.map(BigInt));
    equal(await client.query("SELECT ?, ?, ?", [2 ** 63, 1e20, 1e21]).arrays().one(), [2 ** 63, 1e20, 1e21]);
  });

  await test.step("half a character is refused by the name of its parameter", async () => {
    const half = "Party 🎉".slice(0, 7);
    await rejects(client.execute("SELECT ?, ?", [1, half]), /^PatinaError: parameter 2 has a lone surrogate at index 6/);
    await rejects(client.live("SELECT :a FROM notes", { ":a": "🎉".slice(1) }).next(), /parameter :a has a lone surrogate/);
    await rejects(client.execute([`SELECT '${half}'`]), /the SQL has a lone surrogate/);
    equal(JSON.parse((await client.query<{ a: string }>("SELECT ? AS a", [[half]]).one()).a), [half]);
  });

  await test.step("rows stay apart, whatever they end with", async () => {
    const values = [']]}\n{"row":[', Uint8Array.of(1), 2n ** 60n, new Uint8Array(), null];
    const former = agent.client({ fetch: (input, init) => fetch(`${input}`.replace("blobs=base64", ""), init) });
    for (const each of [client, former]) {
      const query = each.query(`SELECT column1 AS "]]}" FROM (VALUES (?), (?), (?), (?), (?))`, values);
      equal((await query.arrays().all()).flat(), values);
    }
  });

  await test.step("columns are known without rows", async () => {
    equal(await client.query("SELECT id, text FROM notes").table(), { columns: ["id", "text"], rows: [] });
    equal(await client.query("SELECT 1 AS a, 2 AS a").arrays().table(), { columns: ["a", "a"], rows: [[1, 2]] });
  });

  await test.step("types of one's own go there and back, and rows are checked everywhere", async () => {
    const { column, rowOf } = patina;
    const typed = agent.client({ adapters: [patina.isoDates] });
    const [at, id] = [new Date(1_700_000_000_123), crypto.randomUUID()];
    await typed.execute("INSERT INTO notes (id, text, data) VALUES (1, ?, ?)", [at, patina.uuidBytes(id)]);
    const sql = "SELECT text AS at, data AS id FROM notes";
    const row = rowOf({ at: column.date, id: column.uuid });
    const one: { at: Date; id: string } = await typed.query(sql, [], { row }).one();
    equal(one, { at, id });
    equal([(await typed.execute(sql, [], { row })).rows, (await typed.live(sql, [], { row }).next()).value], [[one], [one]]);
    const wrong = { row: rowOf({ at: column.integer }) };
    await rejects(typed.query(sql, [], wrong).all(), /column at: a text is not an integer/);
    await rejects(typed.live(sql, [], wrong).next(), /column at/);
    match(`${(await collect(typed.subscribe(sql, [], wrong))).error}`, /column at/);
    typed.close();
  });

  await test.step("a mistake that waiting cannot mend is told at once, with what to change", async () => {
    await using stranger = await untrusted(agent.directory);
    const mistakes: [string, RegExp][] = [
      [`https://127.0.0.1:${stranger.addr.port}`, /Pass its CA certificate/],
      [agent.url.replace("http", "https"), /use http:\/\//],
      [agent.url.replace("//", "//me:secret@"), /url has a name or password/],
    ];
    for (const [url, advice] of mistakes) {
      let pauses = 0;
      const mistaken = new Client({ url, resend: { firstPause: 1 }, onReconnect: () => pauses += 1 });
      for (const call of [() => mistaken.execute("SELECT 1"), () => mistaken.query("SELECT 1").all(), () => mistaken.changes().next()]) {
        const error = await call().then(() => "no error", (error) => error);
        equal(pauses, 0);
        ok(advice.test(`${error}`) && !`${error}`.includes("secret"), `${error}`);
      }
    }
    throws(() => new Client({ url: "me:secret@agent:8080" }), /url is agent:8080, but must be like/);
    throws(() => new Client({ url: agent.url, maxRequests: 0 }), /maxRequests is 0, but must be at least 1/);
  });
});

Deno.test("the name and password of a URL are for the proxy", async () => {
  const { client, requests, asked } = script([says(200, rows)], 0, { url: "http://me:p%40ss@agent.test/" });
  await client.query("").all();
  equal([new Headers(requests[0].headers).get("authorization"), asked], [`Basic ${btoa("me:p@ss")}`, ["POST v1/queries?blobs=base64"]]);
});

Deno.test("a text of millions of line breaks beside a large integer", async () => {
  const text = '\n"'.repeat(4_000_000);
  const answer = `{"columns":["a","b"]}\n{"row":[1,[${JSON.stringify(text)},9007199254740993]]}\n{"eoq":{}}\n`;
  const { a, b } = await script([says(200, answer)], 0).client.query("").one();
  ok(a === text && b === 2n ** 53n + 1n);
});
