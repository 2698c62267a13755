// Run by node_test.ts in a folder where npm has installed the archive. Its argument is the URL of an HTTPS server that nobody trusts.

import { deepStrictEqual as equal, match, ok } from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import process from "node:process";
import { Client, OutcomeUnknownError } from "@patina/client";
import { startAgent } from "@patina/client/testing";

const agent = await startAgent({ schema: "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, data BLOB)" });
const client = agent.client({ resend: { attempts: 20 } });

const blob = Uint8Array.from({ length: 5_000 }, (_, index) => index).subarray(3);
await client.execute("INSERT INTO notes VALUES (1, ?)", [blob]);
equal(await client.query("SELECT data FROM notes").all(), [{ data: blob.slice() }]);

// Node warns of many listeners on one signal.
const { signal } = new AbortController();
const streams = Array.from({ length: 30 }, () => client.subscribe("SELECT id FROM notes", [], { signal }));
await Promise.all([...streams.map((each) => each.next()), ...streams.map(() => client.query("SELECT 1", [], { signal }).all())]);

for await (const notes of client.live("SELECT id FROM notes")) {
  if (notes.length === 2) break;
  await agent.restart();
  await client.execute("INSERT INTO notes (id) VALUES (2)");
}
for await (const _ of client.query("SELECT * FROM notes")) break;

/** What Node says of a connection is read rightly. */
async function failure(url, options) {
  let pauses = 0;
  const failing = new Client({ url, graceSeconds: 0.1, resend: { firstPause: 1, attempts: 1 }, onReconnect: () => pauses += 1 });
  const error = await failing.execute("DELETE FROM notes", [], options).catch((error) => error);
  return `${error instanceof OutcomeUnknownError ? "unknown" : "not run"}, ${pauses} again: ${error.message}`;
}
match(await failure(process.argv[2]), /^not run, 0 again: .*Pass its CA certificate/);
match(await failure(agent.url.replace("http", "https")), /^not run, 0 again: .*use http:/);
agent.freeze();
match(await failure(agent.url, { timeoutSeconds: 0.1 }), /^unknown, 0 again: .*silent/);
const isSent = new Promise((resolve) => {
  subscribe("undici:request:bodySent", ({ request }) => request.path.includes("wait=0") && resolve());
});
const cutOff = failure(agent.url, { wait: 0 });
await isSent;
client.close();
await agent.close();
// The retry can reach the listener of the dying agent before it closes.
match(await cutOff, /^unknown, 1 again: .*ECONN(REFUSED|RESET)/);
match(await failure(agent.url), /^not run, 1 again: .*ECONNREFUSED/);

ok(import.meta.resolve("@patina/client/react").endsWith("/dist/react.js"));
console.log("done");
