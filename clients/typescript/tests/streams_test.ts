// Streams that break in every way, over a `fetch` that answers what the test says.

import { deepStrictEqual as equal, ok, rejects, throws } from "node:assert/strict";
import { Client, ConnectionError, defaultReconnect, LostError, RequestError } from "../src/mod.ts";
import { pauseBefore } from "../src/retry.ts";
import { type Answer, collect, rows, script } from "./mocks.ts";

Deno.test("lines are put together from any pieces", async () => {
  const text = '{"columns":["a"]}\n{"row":[1,["💡"]]}\n{"row":[2,["b"]]}\n{"eoq":{"time":0.1}}\n';
  for (const size of [1, 3, 20, 1_000]) {
    const chunks = text.match(new RegExp(`[^]{1,${size}}`, "gu"))!;
    equal(await script([{ chunks, end: "clean" }]).client.query("").all(), [{ a: "💡" }, { a: "b" }]);
  }
});

Deno.test("a query that is cut off, or fails on its way, is an error", async () => {
  const begun = '{"columns":["a"]}\n{"row":[1,["x"]]}\n';
  for (const end of ["clean", "broken"] as const) {
    const { events, error } = await collect(script([{ chunks: [begun], end }]).client.query(""));
    equal(events, [{ a: "x" }]);
    ok(error instanceof ConnectionError);
  }
  const failed = script([{ chunks: [begun + '{"error":"interrupted"}\n'], end: "clean" }]).client.query("").all();
  await rejects(failed, { name: "RequestError", reason: "interrupted" });
});

Deno.test("queries and subscriptions that have not begun are sent as often as transactions", async () => {
  const { client, asked } = script([]);
  await rejects(client.query("SELECT 1").all(), /POST http:\/\/agent.test\/base\/v1\/queries: no answer from the agent \(refused\)/);
  await rejects(client.subscribe("SELECT 1").next(), ConnectionError);
  equal(asked.length, 8);
});

Deno.test("transactions are sent under one key until there is an answer", async () => {
  const done = '{"results":[{"rows_affected":1,"time":0.1}],"time":0.1,"version":1,"actor_id":"a"}';
  const { client, keys } = script([{ chunks: [done.slice(9)] }, { status: 503, end: "clean" }, { chunks: [done], end: "clean" }]);
  equal((await client.execute("DELETE FROM a")).version, 1);
  await rejects(client.execute("DELETE FROM a", [], { key: "mine" }), ConnectionError);
  equal([new Set(keys.slice(0, 3)).size, keys.slice(3)], [1, ["mine", "mine", "mine", "mine"]]);
  await rejects(client.execute("DELETE FROM a", [], { key: "é" }), /key is "é", but must be/);

  const busy: Answer = { status: 503, chunks: ["max concurrency limit reached"], end: "clean" };
  await rejects(script([busy, busy], 1).client.execute("DELETE FROM a"), { name: "RequestError", status: 503 });
  // The answer that was lost may have been a success, unless another one says that it was none.
  await rejects(script([{}, busy], 1).client.execute("DELETE FROM a"), { name: "ConnectionError" });
  const failed = '{"results":[{"error":"no"}],"code":"statement_failed"}';
  await rejects(script([{}, { ...busy, status: 500, chunks: [failed] }], 1).client.execute("DELETE FROM a"), {
    name: "RequestError",
    status: 500,
  });
});

Deno.test("a subscription goes on behind the last change, however its stream ended", async () => {
  const { client, asked } = script([
    { chunks: [rows, '{"change":["insert",2,["y"],5]}\n{"change":["upd'] },
    { status: 503 },
    { chunks: ['{"change":["update",2,["z"],6]}\n'], end: "clean" },
    { chunks: ['{"change":["delete",2,["z"],7]}\n'] },
    { status: 404, chunks: ['{"error":"unknown"}'], end: "clean" },
  ]);
  const { events, error } = await collect(client.subscribe<{ a: string }>("SELECT a FROM t"));
  equal(events.slice(3), [
    { type: "insert", id: 2, row: { a: "y" }, change: 5 },
    { type: "update", id: 2, row: { a: "z" }, change: 6 },
    { type: "delete", id: 2, row: { a: "z" }, change: 7 },
  ]);
  ok(error instanceof LostError && error.reason === "unknown");
  const again = [5, 5, 6, 7].map((id) => `GET base/v1/subscriptions/ID?from=${id}&skip_rows=true&renew=true&batches=true&heartbeat=15`);
  equal(asked, ["POST base/v1/subscriptions?batches=true&heartbeat=15", ...again]);
});

Deno.test("live shows only whole batches, also across a reconnect", async () => {
  const change = (id: number, text: string) => `{"change":["insert",${id},["${text}"],${id}]}\n`;
  const { client } = script([
    { chunks: [rows, '{"batch_end":6}\n' + change(5, "a"), change(6, "b") + '{"batch_end":8}\n' + change(7, "c")] },
    { chunks: [change(8, "d")], end: "open" },
  ]);
  for await (const result of client.live<{ a: string }>("SELECT a FROM t")) {
    const text = result.map((row) => row.a).join("");
    ok(["x", "xab", "xabcd"].includes(text), text);
    if (text === "xabcd") break;
  }
});

Deno.test("whatever was missed is told: by an error, or by another beginning", async () => {
  const misses: [Answer[], RegExp][] = [
    [[{ chunks: ['{"columns":["a"]}\n{"row":[1,["x"]]}\n'] }], /before all rows had arrived/],
    [[{ chunks: [rows, '{"change":["insert",2,["y"],6]}\n'] }], /change 6 came after change 4/],
    [[{ chunks: [rows, '{"error":"the schema changed"}\n'], end: "clean" }], /the schema changed/],
  ];
  for (const [answers, reason] of misses) {
    const copy = structuredClone(answers);
    const { error } = await collect(script(answers).client.subscribe(""));
    ok(error instanceof LostError && reason.test(error.message), `${error}`);
    const { events } = await collect(script([...copy, { chunks: [rows] }]).client.subscribe("", [], { restart: true }));
    const begins = events.filter((event) => event.type === "begin");
    ok(begins.length === 2 && reason.test(begins[1].reason!), JSON.stringify(events));
  }
});

Deno.test("attempts are bounded, and pauses too", async () => {
  const { client, asked } = script([{ chunks: [rows] }], 3);
  const { error } = await collect(client.subscribe(""));
  ok(error instanceof ConnectionError);
  equal(asked.length, 4);
  equal([1, 2, 3, 9, 2_000].map((attempt) => pauseBefore(attempt, defaultReconnect, 0)), [250, 500, 1_000, 5_000, 5_000]);
  equal(pauseBefore(1, defaultReconnect, 1), 125);
});

Deno.test("what does not pass is not tried again", async () => {
  const { client, asked } = script([{ chunks: [rows] }, { status: 401, end: "clean" }]);
  const { error } = await collect(client.subscribe(""));
  ok(error instanceof RequestError && error.status === 401);
  equal(asked.length, 2);
});

Deno.test("live arrays change once for what arrives together", async () => {
  const changes = '{"change":["insert",2,["y"],5]}\n{"change":["update",1,["z"],6]}\n';
  const { events } = await collect(
    script([{ chunks: [rows, changes, '{"change":["delete",1,["z"],7]}\n'] }]).client.live<{ a: string }>(""),
  );
  equal(events, [[{ a: "x" }], [{ a: "z" }, { a: "y" }], [{ a: "y" }]]);
});

Deno.test("the URL is checked", () => {
  for (const url of ["", "/path", "agent:8080", "ftp://agent"]) throws(() => new Client({ url }), /but must be like http:/);
});

Deno.test("leaving a loop closes the connection, and so does a signal, also in a pause", async () => {
  for (const leave of ["break", "abort"]) {
    const closed = Promise.withResolvers<void>();
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, () => {
      const body = new ReadableStream({
        start: (controller) => controller.enqueue(new TextEncoder().encode(rows)),
        cancel: () => closed.resolve(),
      });
      return new Response(body);
    });
    const controller = new AbortController();
    const client = new Client({ url: `http://127.0.0.1:${server.addr.port}` });
    const events = client.subscribe("", [], { signal: controller.signal });
    for await (const event of events) if (event.type === "ready") break;
    if (leave === "abort") {
      const other = client.subscribe("", [], { signal: controller.signal });
      for (let count = 0; count < 3; count += 1) await other.next();
      const next = rejects(other.next(), { name: "AbortError" });
      controller.abort();
      await next;
    }
    await closed.promise;
  }
  const controller = new AbortController();
  const options = { url: "http://agent.test", reconnect: { firstPause: 1e9, longestPause: 1e9 }, onReconnect: () => controller.abort() };
  const client = new Client({ ...options, fetch: () => Promise.resolve(new Response(rows)) });
  const { error } = await collect(client.subscribe("", [], { signal: controller.signal }));
  equal((error as Error).name, "AbortError");
});
