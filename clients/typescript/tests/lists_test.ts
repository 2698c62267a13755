// A client with two agents, of which one is down.

import { deepStrictEqual as equal, match, ok, rejects } from "node:assert/strict";
import { Client, type ClientSettings, OutcomeUnknownError } from "../src/mod.ts";
import { graceSeconds, patient, start } from "./agent.ts";
import { losing, soon, take, until } from "./mocks.ts";

Deno.test("a list of agents", async (test) => {
  await using first = await start();
  await using second = await start("", first);
  const both = (settings: Partial<ClientSettings> = {}) =>
    new Client({ url: [first.url, second.url], reconnect: patient, resend: { ...patient, attempts: 2 }, graceSeconds, ...settings });
  const count = (name: string) => `INSERT INTO other VALUES ('${name}', 1) ON CONFLICT DO UPDATE SET number = number + 1`;
  await until(() => second.client().ready(), "the second is ready");
  const [one, two] = await Promise.all([first, second].map(async (agent) => (await agent.client().execute("SELECT 1")).actor));

  await test.step("one that hangs is passed over, and sent no transaction", async () => {
    // However slow the machine is, the second says in time that it is there.
    const hasty: Partial<ClientSettings> = {
      graceSeconds: 0.2,
      fetch: (input, init) => `${input}` === `${second.url}/v1/health` ? Promise.resolve(new Response("{}")) : fetch(input, init),
    };
    first.freeze();
    try {
      const [done, row] = await soon(
        Promise.all([both(hasty).execute(count("hanging")), both(hasty).query("SELECT 1").arrays().one()]),
        "the second agent",
      );
      equal([done.actor, row], [two, [1]]);
    } finally {
      first.freeze(false);
    }
  });

  await test.step("a transaction that may have run goes to no other, not when the program sends it again either", async () => {
    const written: string[] = [];
    let isLosing = true;
    const client = both({
      fetch: (input, init) => {
        if (init?.method === "GET") return `${input}`.startsWith(first.url) && isLosing ? losing(input, init) : fetch(input, init);
        written.push(new URL(`${input}`).origin);
        return (isLosing ? losing : fetch)(input, init);
      },
    });
    const error = await client.execute(count("lost")).catch((error) => error);
    ok(error instanceof OutcomeUnknownError && error.url === `${second.url}/`);
    isLosing = false;
    for (const _ of [1, 2]) equal((await client.execute(count("lost"), [], { key: error.key })).repeated, true);
    equal(written, Array(5).fill(second.url));
  });

  await test.step("when one ends, what may move does, and what belongs to it waits", async () => {
    const client = both();
    const sql = "SELECT id FROM notes";
    const [strict, anew, live, changes] = [
      client.subscribe(sql),
      client.subscribe(sql, [], { restart: true }),
      client.live(sql),
      client.changes({ tables: ["notes"], restart: true }),
    ];
    await Promise.all([take(strict, 2), take(anew, 2), take(live, 1), take(changes, 1)]);
    equal((await client.execute(count("before"))).actor, one);
    const waiting = Promise.all([take(strict, 1), take(changes, 1)]);
    await first.kill();

    equal(await both().query("SELECT 1").arrays().one(), [1]);
    equal((await both().execute("INSERT INTO notes (id) VALUES (1)")).actor, two);
    await rejects(client.execute(count("own"), [], { key: "own" }), { name: "ConnectionError" });
    const [begin] = await take(anew, 1);
    match(`${begin.type === "begin" && begin.reason}`, /is gone, so the stream moved to/);
    // It may have moved before the row was written.
    const [moved] = await take(live, 1);
    equal(moved.length > 0 ? [moved] : await take(live, 1), [[{ id: 1 }]]);

    await first.restart();
    equal((await waiting).flat().map((event) => event.type), ["insert", "insert"]);
    // It stays where it has written last.
    const actors = [await client.execute(count("after")), await client.execute(count("after"))].map((done) => done.actor);
    equal(actors, [two, two]);
    client.close();
  });
});
