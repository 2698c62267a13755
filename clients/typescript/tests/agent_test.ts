// Against real agents: what they take and answer, and that streams survive their end.

import { deepStrictEqual as equal, ok, rejects } from "node:assert/strict";
import { LostError, RequestError, type SubscriptionEvent } from "../src/mod.ts";
import { start } from "./agent.ts";
import { take } from "./mocks.ts";

interface Note {
  id: number;
  text: string;
}

Deno.test("transactions and queries", async (test) => {
  await using agent = await start();
  const client = agent.client();

  await test.step("one statement, and several in one transaction", async () => {
    const one = await client.execute("INSERT INTO notes (id, text) VALUES (?, ?)", [1, "a"]);
    equal(one.results.map((result) => result.rowsAffected), [1]);
    equal(one.version, 1);
    const both = await client.execute([
      ["INSERT INTO notes (id, text) VALUES (:id, :text)", { ":id": 2, ":text": "b" }],
      "DELETE FROM other",
    ]);
    equal(both.results.map((result) => result.rowsAffected), [1, 0]);
    equal((await client.execute("DELETE FROM other")).version, null);
  });

  await test.step("rows of SELECT and RETURNING", async () => {
    const insert = "INSERT INTO other (name, number) VALUES (?, ?) RETURNING number AS a, name AS a";
    const done = await client.execute([[insert, ["x", 2n ** 60n]], "DELETE FROM other", "SELECT count(*) AS count FROM other"]);
    equal(done.rows, [{ a: 2n ** 60n, "a:1": "x" }, { count: 0 }]);
    equal(done.results.map((result) => result.rows.length), [1, 0, 1]);
  });

  await test.step("arrays and objects are JSON", async () => {
    equal(await client.query("SELECT value FROM json_each(?)", [[1, 255]]).all(), [{ value: 1 }, { value: 255 }]);
    equal(await client.query("SELECT ? ->> 'a' AS a", [{ a: "é" }]).one(), { a: "é" });
  });

  await test.step("a transaction that fails changes nothing", async () => {
    await rejects(client.execute(["DELETE FROM notes", "INSERT INTO missing VALUES (1)"]), (error) => {
      ok(error instanceof RequestError);
      equal([error.status, error.isTemporary], [500, false]);
      ok(error.message.includes("/v1/transactions: 500, no such table: missing"), error.message);
      return true;
    });
    equal(await client.query("SELECT count(*) FROM notes").arrays().one(), [2]);
  });

  await test.step("rows as objects and arrays; all, first, one", async () => {
    const notes = client.query<Note>("SELECT id, text FROM notes ORDER BY id");
    equal(await notes.all(), [{ id: 1, text: "a" }, { id: 2, text: "b" }]);
    equal(await notes.arrays<[number, string]>().all(), [[1, "a"], [2, "b"]]);
    equal(await notes.first(), { id: 1, text: "a" });
    await rejects(notes.one(), /more than one row/);
    const none = client.query("SELECT id FROM notes WHERE id = ?", [9]);
    equal(await none.first(), undefined);
    await rejects(none.one(), /no row/);
  });

  await test.step("every value comes back as it was", async () => {
    const values = [
      null,
      0,
      -1.5,
      1e300,
      2 ** 53 - 1,
      2n ** 53n,
      -(2n ** 63n),
      2n ** 63n - 1n,
      "",
      'ü"\\\n\u0000 12345678901234567890',
      "💡",
    ];
    const blobs = [new Uint8Array(), Uint8Array.of(0, 127, 255)];
    const marks = [...values, ...blobs].map(() => "?").join();
    equal(await client.query(`VALUES (${marks})`, [...values, ...blobs]).arrays().one(), [...values, ...blobs]);
    equal(await client.query("SELECT ?, ?", [true, false]).arrays().one(), [1, 0]);
  });

  await test.step("a long answer, whole and left early", async () => {
    const many = client.query(
      "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50000) SELECT i, 'some text' AS t FROM n",
    );
    const rows = await many.all();
    equal([rows.length, rows.at(-1)], [50_000, { i: 50_000, t: "some text" }]);
    let seen = 0;
    for await (const row of many) {
      if (row.i === 3) break;
      seen += 1;
    }
    equal(seen, 2);
  });

  await test.step("what the agent refuses", async () => {
    await rejects(client.query("SELEC 1").all(), { name: "RequestError", status: 400, reason: 'near "SELEC": syntax error' });
    await rejects(client.query("DELETE FROM notes").all(), { reason: "statement is not readonly" });
    await rejects(client.subscribe("SELECT random()").next(), { name: "RequestError", status: 400 });
    await rejects(client.updates("missing").next(), { reason: "table not found in schema: missing" });
    await rejects(client.execute([]), { status: 400 });
  });

  await test.step("health and table statistics", async () => {
    const health = await client.health();
    equal([health.members, health.gaps, health.p99Lag, health.queueSize, health.unapplied, health.waitingForSchema], [1, 0, 0, 0, 0, 0]);
    equal(await client.tableStats(["notes", "missing"]), { totalRowCount: 2, invalidTables: ["missing"] });
  });
});

Deno.test("a token", async () => {
  await using agent = await start('authorization = { bearer-token = "secret" }');
  equal((await agent.client({ token: "secret" }).health()).members, 1);
  await rejects(agent.client().health(), /401, .*new Client\(\{ url, token \}\)/);
  await rejects(agent.client({ token: "other" }).health(), (error: Error) => !error.message.includes("other"));
});

Deno.test("a transaction whose answer is lost runs once, also when another program sends it again", async () => {
  await using agent = await start();
  const insert = "INSERT INTO notes (id) VALUES (1) RETURNING id";
  let isBack: Promise<void> | undefined;
  const losing = agent.client({
    fetch: async (input, init) => {
      const response = await fetch(input, init);
      if (isBack) return response;
      await response.body?.cancel();
      await agent.kill();
      isBack = agent.restart();
      throw new TypeError("lost");
    },
  });
  const done = await losing.execute<{ id: number }>(insert, [], { key: "first" });
  await isBack;
  equal([done.rows, done.repeated], [[{ id: 1 }], true]);
  const again = await agent.client().execute(insert, [], { key: "first" });
  equal([again.version, again.repeated], [done.version, true]);
  await rejects(agent.client().execute("DELETE FROM notes", [], { key: "first" }), { status: 422 });
});

Deno.test("what one node writes is read at another, and is safe there", async () => {
  await using agent = await start();
  await using other = await start("", agent);
  const [writer, reader] = [agent.client(), other.client()];
  while (!await reader.ready()) await new Promise((resolve) => setTimeout(resolve, 20));
  const first = await writer.execute("INSERT INTO notes (id) VALUES (1)");
  const second = await reader.execute("INSERT INTO notes (id) VALUES (2)");
  const nothing = await writer.execute("DELETE FROM other");
  equal(await reader.query("SELECT id FROM notes", [], { after: first }).all(), [{ id: 1 }, { id: 2 }]);
  equal(await writer.query("SELECT id FROM notes", [], { after: [first, second, nothing] }).all(), [{ id: 1 }, { id: 2 }]);
  const later = { ...first, version: 1_000 };
  await rejects(reader.query("SELECT 1", [], { after: later, timeoutSeconds: 0.1 }).all(), /503, .*have not reached/);
  equal((await writer.execute("DELETE FROM notes", [], { wait: "all" })).durable, { enough: true, has: [second.actor], missing: [] });
  await other.kill();
  const alone = await writer.execute("INSERT INTO notes (id) VALUES (3)", [], { wait: 1, waitTimeoutSeconds: 0.1 });
  equal([first.durable, alone.durable], [undefined, { enough: false, has: [], missing: [second.actor] }]);
});

Deno.test("a subscription goes on after kill -9 and SIGTERM, and tells each change once", async () => {
  await using agent = await start();
  const breaks: Error[] = [];
  const client = agent.client({ onReconnect: (error) => breaks.push(error) });
  await client.execute("INSERT INTO notes (id, text) VALUES (1, 'a')");
  const events = client.subscribe<Note>("SELECT id, text FROM notes WHERE id < ?", [100]);
  equal(await take(events, 3), [
    { type: "begin", columns: ["id", "text"] },
    { type: "row", id: 1, row: { id: 1, text: "a" } },
    { type: "ready" },
  ]);

  let next = events.next();
  await agent.kill();
  await agent.restart();
  await client.execute("INSERT INTO notes (id, text) VALUES (2, 'b'), (100, 'not in the result')");
  equal((await next).value, { type: "insert", id: 2, row: { id: 2, text: "b" }, change: 1 });

  for (let change = 2; change <= 4; change += 1) {
    next = events.next();
    await agent.kill(change === 2 ? "SIGTERM" : "SIGKILL");
    await agent.restart();
    await client.execute("UPDATE notes SET text = ? WHERE id = 1", [`${change}`]);
    equal((await next).value, { type: "update", id: 1, row: { id: 1, text: `${change}` }, change });
  }
  await client.execute("DELETE FROM notes WHERE id = 2");
  equal((await events.next()).value, { type: "delete", id: 2, row: { id: 2, text: "b" }, change: 5 });
  ok(breaks.length >= 4);
  await events.return();
});

Deno.test("a forgotten subscription is an error, or begins anew", async () => {
  await using agent = await start();
  const client = agent.client();
  await client.execute("INSERT INTO notes (id, text) VALUES (1, 'a')");
  const sql = "SELECT id, text FROM notes";
  const strict = client.subscribe<Note>(sql);
  const patient = client.subscribe<Note>(sql, [], { restart: true });
  const live = client.live<Note>(sql);
  await take(strict, 3);
  await take(patient, 3);
  equal((await live.next()).value, [{ id: 1, text: "a" }]);
  await client.execute("INSERT INTO notes (id, text) VALUES (2, 'b')");
  equal((await strict.next()).value?.type, "insert");
  equal((await patient.next()).value?.type, "insert");
  equal((await live.next()).value, [{ id: 1, text: "a" }, { id: 2, text: "b" }]);

  const [lost, begin, array] = [rejects(strict.next(), LostError), patient.next(), live.next()];
  await agent.kill();
  for await (const file of Deno.readDir(agent.directory)) {
    if (file.name.startsWith("patina.db-subscriptions")) await Deno.remove(`${agent.directory}/${file.name}`);
  }
  await agent.restart();
  await lost;
  const event = (await begin).value as SubscriptionEvent<Note>;
  ok(event.type === "begin" && event.reason?.startsWith("could not find subscription"), JSON.stringify(event));
  equal((await take(patient, 3)).map((event) => event.type), ["row", "row", "ready"]);
  equal((await array).value, [{ id: 1, text: "a" }, { id: 2, text: "b" }]);
  await patient.return();
  await live.return();
});

Deno.test("updates of a table say when to read it", async () => {
  await using agent = await start();
  const client = agent.client();
  const updates = client.updates("other");
  equal((await updates.next()).value, { type: "begin" });
  await client.execute("INSERT INTO other (name) VALUES ('a')");
  equal((await updates.next()).value, { type: "update", key: ["a"] });
  await client.execute("DELETE FROM other");
  equal((await updates.next()).value, { type: "delete", key: ["a"] });
  const next = updates.next();
  await agent.kill();
  await agent.restart();
  equal((await next).value, { type: "begin", reason: "the connection broke" });
  await updates.return();
});

Deno.test("all changes, after a crash and in another run too", async () => {
  await using agent = await start();
  const client = agent.client();
  const changes = client.changes({ tables: ["notes"] });
  const begin = (await changes.next()).value!;
  equal(begin.type, "begin");
  const big = 2n ** 60n;
  await client.execute([["INSERT INTO notes (id, data) VALUES (?, ?)", [big, Uint8Array.of(7)]], "INSERT INTO other (name) VALUES ('a')"]);
  const insert = (await changes.next()).value!;
  ok(insert.type === "insert");
  equal([insert.table, insert.key, insert.old], ["notes", [big], null]);
  equal(insert.new, { id: big, text: "", data: Uint8Array.of(7), ratio: null });

  const next = changes.next();
  await agent.kill();
  await agent.restart();
  await client.execute("UPDATE notes SET text = 'b'");
  const update = (await next).value!;
  ok(update.type === "update");
  equal([update.old?.text, update.new?.text], ["", "b"]);
  await changes.return();

  const later = client.changes({ after: insert.id });
  equal((await take(later, 2)).map((event) => event.type), ["insert", "update"]);
  await later.return();
  await rejects(client.changes({ after: 5 }).next(), { name: "LostError" });
  const anew = client.changes({ after: 5, restart: true });
  const event = (await anew.next()).value!;
  ok(event.type === "begin" && event.reason?.startsWith("the changes after 5 are no longer available"), JSON.stringify(event));
  await anew.return();
});
