// Transactions beyond the table of failures: their rows, their forms, their tokens.

import { deepStrictEqual as equal, match, ok, rejects, throws } from "node:assert/strict";
import * as patina from "../src/mod.ts";
import { start } from "./agent.ts";
import { committed, inTurn, losing, says, script, soon } from "./mocks.ts";

const { Client } = patina;

Deno.test("rows that were lost on the way are never none", async () => {
  await using agent = await start();
  await agent.client().execute(
    "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100) " +
      "INSERT INTO notes (id, text) SELECT i, hex(zeroblob(350)) FROM n",
  );
  const former: typeof fetch = async (input, init) =>
    new Response((await (await fetch(input, init)).text()).replaceAll(',"rows_lost":true', ""));
  for (const second of [fetch, former]) {
    const client = () => agent.client({ fetch: inTurn(losing, second) });
    const done = await client().execute(["UPDATE notes SET ratio = 1 RETURNING id, text", "DELETE FROM other WHERE name = 'returning'"]);
    throws(() => done.rows, /^RowsLostError: the transaction is committed/);
    throws(() => done.results[0].rows, patina.RowsLostError);
    equal([done.rowsLost, done.results[0].rowsAffected, done.results[1].rows], [true, 100, []]);
    ok(JSON.stringify(done).includes('"repeated":true'));
    const none = await client().execute("UPDATE notes SET ratio = 2 WHERE id = 0 RETURNING id");
    equal([none.repeated, none.rows, none.results[0].columns], [true, [], ["id"]]);
  }
});

Deno.test("a row that does not fit its type makes no failure of a committed transaction", async () => {
  const answer = '{"results":[{"rows_affected":1,"time":0,"columns":["id"],"rows":[["x"]]}],"time":0,"version":1,"actor_id":"a"}';
  const logger = {
    debug() {
      throw new Error("the log is full");
    },
  };
  const row = patina.rowOf({ id: patina.column.integer });
  const done = await script([says(200, answer)], 0, { logger }).client.execute("", [], { row });
  equal(done.version, 1);
  throws(() => done.rows[0].id.toFixed(), /is committed, but its rows cannot be read: .*a text is not an integer/);
});

Deno.test("many rows and large blobs travel in the compact form, and in the former one to former agents", async () => {
  await using agent = await start();
  const blob = Uint8Array.from({ length: 100_000 }, (_, index) => index % 251);
  for (const isFormer of [false, true]) {
    const sent: string[] = [];
    const keys: (string | null)[] = [];
    const client = agent.client({
      fetch: (input, init) => {
        sent.push(`${init?.body}`);
        keys.push(new Headers(init?.headers).get("idempotency-key"));
        if (isFormer && sent.at(-1)!.includes('"sql"')) return Promise.resolve(new Response("not a statement", { status: 422 }));
        return fetch(isFormer ? `${input}`.replace("blobs=base64", "") : input, init);
      },
    });
    const reused = blob.slice();
    const writing = client.executeMany("REPLACE INTO notes (id, data) VALUES (:id, :data) RETURNING id", [
      { ":id": 1, ":data": reused },
      { ":id": 2, ":data": Uint8Array.of(1) },
    ]);
    reused.fill(0);
    equal((await writing).rows, [{ id: 1 }, { id: 2 }]);
    equal([sent.length, new Set(keys).size, sent[0].split("REPLACE").length], [isFormer ? 2 : 1, 1, 2]);
    equal(await client.query("SELECT data FROM notes WHERE data = ?", [blob]).all(), [{ data: blob }]);
    equal((await client.execute("SELECT ? AS data", [blob.subarray(7)])).rows, [{ data: blob.slice(7) }]);
    equal(sent.slice(-2).map((body) => body.length < 140_000), [!isFormer, !isFormer]);
    equal([(await client.executeMany("DELETE FROM notes", [])).results, sent.length], [[], isFormer ? 4 : 3]);
    await rejects(client.executeMany("SELECT ?", [[1], [NaN]]), /parameter 1 of row 2 is NaN/);
    await rejects(client.executeMany("INSERT INTO notes (id) VALUES (?)", [[3], [1]]), /UNIQUE/);
    equal(await client.query("SELECT id FROM notes WHERE id = 3").all(), []);
  }
});

Deno.test("a token that cannot be sent is refused at once, and shown nowhere", async () => {
  for (const token of ["sec\nret", "sec€ret", "", "\n"]) {
    throws(
      () => new Client({ url: "http://agent.test", token }),
      (error: Error) => /^token /.test(error.message) && !/sec/.test(error.message),
    );
  }
  const { client, requests } = script([says(200, committed)], 0, { token: "secret\n" });
  await client.execute("");
  equal(new Headers(requests[0].headers).get("authorization"), "Bearer secret");
});

Deno.test("a token that changes is asked for each request, and once more when it is refused", async () => {
  await using agent = await start('authorization = { bearer-token = "new" }');
  const asked: boolean[] = [];
  const told: string[] = [];
  const answers = ["old", "new", "new", "old", "older", "old", "old"];
  const client = agent.client({
    token: ({ refused }) => Promise.resolve(answers[asked.push(refused) - 1]),
    logger: { debug: (message) => told.push(message) },
  });
  await client.execute("INSERT INTO notes (id) VALUES (1)");
  equal(await client.query("SELECT id FROM notes").all(), [{ id: 1 }]);
  await rejects(client.health(), { status: 401 });
  await rejects(client.health(), { status: 401 });
  equal(asked, [false, true, false, false, true, false, true]);
  equal(told.map((line) => line.match(/: (\d+) after \d+ ms$/)![1]), ["401", "200", "200", "401", "401", "401"]);
  ok(!/old|new|notes/.test(told.join()), told.join());

  let failures = 2;
  const offline = agent.client({ token: () => failures-- > 0 ? Promise.reject(new Error("offline")) : "new" });
  equal((await offline.execute("DELETE FROM notes")).results[0].rowsAffected, 1);
  const stuck = agent.client({ token: () => new Promise(() => {}), graceSeconds: 0.1 });
  const error = await soon(stuck.execute("DELETE FROM notes", [], { timeoutSeconds: 0.1 }).catch((error) => error), "its time");
  match(`${error.constructor.name} ${error.message}`, /^ConnectionError .*the token function did not answer/);
});

Deno.test("a transaction is given all the time that it has asked for", async () => {
  const slow = (milliseconds: number): typeof fetch => (input) =>
    new Promise((resolve) => setTimeout(() => resolve(new Response(committed)), `${input}`.includes("health") ? 0 : milliseconds));
  const client = (milliseconds: number) => script([], 0, { graceSeconds: 0.1, silenceSeconds: 2, fetch: slow(milliseconds) }).client;
  await Promise.all([
    client(500).execute("", [], { timeoutSeconds: 0.1, wait: "all", waitTimeoutSeconds: 300 }),
    client(500).execute(Array(600).fill(""), { timeoutSeconds: 0.1 }),
    client(500).execute("", [], { timeoutSeconds: 1e9 }),
    client(2_500).execute(""),
  ]);
});
