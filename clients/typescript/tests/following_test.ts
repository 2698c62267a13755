// Living with streams: waiting for them, stopping them, hearing how they are, sharing them.

import { deepStrictEqual as equal, match, ok, rejects } from "node:assert/strict";
import { Client, type Stream, type StreamStatus } from "../src/mod.ts";
import { freePort, patient, start } from "./agent.ts";
import { type Answer, collect, rows, says, script, sleep, soon, take, until } from "./mocks.ts";

const silent = (): Answer => ({ chunks: [rows], end: "open" });

Deno.test("return() closes the connection at once, while the next event is awaited", async () => {
  const kinds = [
    (client: Client) => client.live(""),
    (client: Client) => client.subscribe(""),
    (client: Client) => client.changes(),
    (client: Client) => client.updates("notes"),
    (client: Client) => client.query("")[Symbol.asyncIterator](),
  ];
  for (const make of kinds) {
    const { client, open } = script([{ chunks: ['{"columns":["a"]}\n'], end: "open" }]);
    const stream = make(client);
    const loop = collect<unknown>(stream);
    await until(() => open.size === 1, "it is open");
    await sleep(10);
    await soon<unknown>(stream.return(), "return()");
    await until(() => open.size === 0, "it is closed");
    equal((await loop).error, undefined);
  }
});

Deno.test("a client that is closed ends the loops over its streams, in a pause too", async () => {
  const { client, open, asked } = script([silent(), silent()], 3, { resend: { firstPause: 1e9, longestPause: 1e9 } });
  const loops = [collect(client.live("")), collect(client.subscribe("")), collect(client.changes())];
  await until(() => asked.length === 3, "they have asked");
  client.close();
  equal((await soon(Promise.all(loops), "their ends")).map((loop) => loop.error), [undefined, undefined, undefined]);
  await until(() => open.size === 0, "they are closed");
});

Deno.test("the first request of a stream waits for an agent that is starting, behind a proxy too", async () => {
  const states: string[] = [];
  const { client } = script([says(502), says(503), says(504), silent()]);
  await using live = client.live("", [], { onStatus: ({ state }) => states.push(state) });
  equal([(await live.next()).value, states], [[{ a: "x" }], ["broken", "live"]]);
  const refused = script([says(400, '{"error":"no such table: t"}')]);
  await rejects(refused.client.live("").next(), { status: 400 });
  equal(refused.asked.length, 1);
});

Deno.test("clients come back at moments of their own", async () => {
  const pauses = new Set<number>();
  const settings = { reconnect: { firstPause: 10, attempts: 1 }, onReconnect: (_: Error, pause: number) => pauses.add(pause) };
  await Promise.all([1, 2, 3].map(() => collect(script([{ chunks: [rows] }], 1, settings).client.subscribe(""))));
  equal(pauses.size, 3);
});

Deno.test("only a refusal that speaks of the place is a loss", async () => {
  const refusals = {
    '{"error":"no such table: nope"}': "RequestError",
    '{"error":"nope is unknown","code":"no_such_table"}': "RequestError",
    "<html>Bad Request</html>": "RequestError",
    '{"error":"the changes are gone"}': "LostError",
    '{"error":"gone","code":"history_lost"}': "LostError",
  };
  for (const [body, name] of Object.entries(refusals)) {
    await rejects(script([says(400, body)]).client.changes({ after: 1 }).next(), { name });
  }
});

Deno.test("silence is no break where the agent has promised nothing, nor while the program does not read", async () => {
  const former = script([silent()], 3, { silenceSeconds: 2 });
  const change = '{"change":["insert",2,["y"],5]}\n';
  const resting = script([{ chunks: [rows, " \n", change], end: "open", headers: { "patina-heartbeat": "1" } }], 3, { silenceSeconds: 2 });
  await using waiting = former.client.subscribe("");
  await using unread = resting.client.subscribe("");
  await Promise.all([take(waiting, 3), take(unread, 3)]);
  equal(await waiting.within(2.3), undefined);
  equal([(await unread.next()).value?.type, former.asked.length, resting.asked.length], ["insert", 1, 1]);
});

Deno.test("signs of life keep a stream in which nothing happens", async () => {
  const chunks = [rows, ...Array(5).fill("\n"), '{"change":["insert",2,["y"],5]}\n'];
  // Timers of one process keep their order, however slow it is.
  const body = new ReadableStream({
    pull: (controller) => sleep(400).then(() => controller.enqueue(new TextEncoder().encode(chunks.shift()))),
  }, { highWaterMark: 0 });
  const beating = () => Promise.resolve(new Response(body, { headers: { "patina-heartbeat": "1" } }));
  await using events = script([], 0, { silenceSeconds: 2, fetch: beating }).client.subscribe("");
  equal((await take(events, 4))[3].type, "insert");
});

Deno.test("against an agent", async (test) => {
  await using agent = await start();
  const writer = agent.client();
  const insert = (id: number) => writer.execute("INSERT INTO notes (id) VALUES (?)", [id]);
  // Each step has queries of its own: the first rows of one that is followed already may be those from before this.
  const clean = () => writer.execute("DELETE FROM notes");

  await test.step("a stream is waited for with a limit, and goes on", async () => {
    await using events = writer.subscribe("SELECT id FROM notes");
    await take(events, 2);
    for (let round = 0; round < 3; round += 1) equal(await events.within(0.02), undefined);
    await insert(1);
    await insert(2);
    equal([(await events.within(30))?.value?.type, (await events.next()).value?.type], ["insert", "insert"]);
    events.close();
    equal(await events.within(30), { done: true, value: undefined });
    await clean();
  });

  await test.step("a stream notices an agent that hangs, and says when it is broken and back", async () => {
    const statuses: StreamStatus[] = [];
    const told: string[] = [];
    const breaks: Error[] = [];
    const logger = { info: (line: string) => told.push(line), warn: (line: string) => told.push(line) };
    const client = agent.client({ silenceSeconds: 3, logger, onReconnect: (error) => breaks.push(error) });
    let live!: Stream<unknown>;
    // A busy machine may be as silent as an agent that hangs: before the beginning, and after the first break.
    await until(() => {
      statuses.length = 0;
      live = client.live("SELECT id FROM notes WHERE id < 100", [], { onStatus: (status) => statuses.push(status) });
      return live.next().then(() => true, () => false);
    }, "it has begun");
    const next = live.next();
    agent.freeze();
    await until(() => breaks.length > 0, "it notices").finally(() => agent.freeze(false));
    await insert(1);
    equal([(await next).value, statuses.slice(0, 3).map((status) => status.state)], [[{ id: 1 }], ["live", "broken", "live"]]);
    match(told.join("\n"), /has been silent for 3 s.*next attempt[^]*the stream is back/);
    await live.return();
    await clean();
  });

  await test.step("a table that is not there is no loss of history", async () => {
    await using changes = writer.changes();
    const { id } = (await changes.next()).value!;
    await rejects(writer.changes({ after: id, tables: ["nope"] }).next(), { name: "RequestError", reason: "no such table: nope" });
  });

  await test.step("equal live queries share one connection, which the last of them closes", async () => {
    const signals: AbortSignal[] = [];
    const client = agent.client({ fetch: (input, init) => (signals.push(init!.signal!), fetch(input, init)) });
    const view = (limit: number) => client.live("SELECT id FROM notes WHERE id < ?", [limit]);
    const views = Array.from({ length: 20 }, () => view(9));
    const arrays = await Promise.all(views.map(async (each) => (await each.next()).value));
    equal([signals.length, new Set(arrays).size], [1, 20]);
    await views.pop()!.return();
    await insert(1);
    equal((await views[0].next()).value, [{ id: 1 }]);
    await insert(2);
    equal((await views[0].next()).value, [{ id: 1 }, { id: 2 }]);
    // One that was slow, and one that comes late.
    views.push(view(9));
    for (const each of [views[1], views.at(-1)!]) equal((await each.next()).value, [{ id: 1 }, { id: 2 }]);
    await using other = view(2);
    equal([(await other.next()).value, signals.map((signal) => signal.aborted)], [[{ id: 1 }], [false, false]]);
    for (const each of views) await each.return();
    equal(signals.map((signal) => signal.aborted), [true, false]);
    await clean();
  });

  await test.step("streams that take turns miss nothing and tell nothing twice", async () => {
    let open = 0;
    let most = 0;
    const client = agent.client({
      maxStreams: 2,
      onReconnect: (error) => ok(false, error),
      fetch: (input, init) => {
        most = Math.max(most, open += 1);
        init!.signal!.addEventListener("abort", () => open -= 1);
        return fetch(input, init);
      },
    });
    const subscriptions = [1, 2, 3].map((n) => client.subscribe<{ id: number }>("SELECT id FROM notes WHERE id > ?", [-n]));
    const [changes, updates] = [client.changes(), client.updates("notes")];
    // None reads on while the others begin.
    for (const each of subscriptions) await take(each, 2);
    await take(changes, 1);
    await take(updates, 1);
    const ids = Array.from({ length: 12 }, (_, index) => index + 1);
    const heard = Promise.all([
      ...subscriptions.map(async (each) => (await take(each, 12)).map((event) => event.type === "insert" && event.row.id)),
      take(changes, 12).then((events) => events.map((event) => event.type === "insert" && event.key[0])),
      take(updates, 12).then((events) => events.map((event) => event.type === "update" && event.key[0])),
    ]);
    for (const id of ids) await insert(id).then(() => sleep(100));
    equal([await heard, most], [Array(5).fill(ids), 2]);
    client.close();
    await clean();
  });

  await test.step("streams pass nginx as the README sets it up, and outlive the agent behind it", async () => {
    const readme = await Deno.readTextFile(new URL("../README.md", import.meta.url));
    const location = readme.match(/```nginx\n([^]*?)```/)![1].replace("http://127.0.0.1:8080", agent.url);
    const port = freePort();
    const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${agent.directory}/${name};`);
    const http = `http { access_log off; ${paths.join(" ")} server { listen 127.0.0.1:${port}; ${location} } }`;
    await Deno.writeTextFile(`${agent.directory}/nginx.conf`, `daemon off; master_process off; pid nginx.pid; events {} ${http}`);
    const args = ["-p", agent.directory, "-c", "nginx.conf", "-e", "nginx.log"];
    await using _nginx = new Deno.Command("/usr/sbin/nginx", { args }).spawn();
    const client = new Client({ url: `http://127.0.0.1:${port}/patina/`, reconnect: patient, resend: patient });
    await client.execute("DELETE FROM other");
    await agent.kill();
    await using live = client.live("SELECT id FROM notes WHERE id < 200");
    const first = live.next();
    first.catch(() => {});
    await agent.restart();
    equal((await soon(first, "the rows")).value, []);
    await agent.restart();
    await insert(1);
    equal(await take(live, 1), [[{ id: 1 }]]);
  });
});
