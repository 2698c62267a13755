// Every program that the README prints is checked for its types, and run against two agents. The one for React is only checked.

import { match, ok } from "node:assert/strict";
import { startAgent } from "../src/testing.ts";
import { run } from "./agent.ts";

const readme = await Deno.readTextFile(new URL("../README.md", import.meta.url));

const schema = `
CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT NOT NULL DEFAULT '');
CREATE TABLE jobs (id INTEGER NOT NULL PRIMARY KEY, state TEXT NOT NULL DEFAULT 'new');`;

/** What the snippets take for granted. */
const given = `
import { Client } from "@patina/client";
export const client = new Client({ url: "http://127.0.0.1:8080" });
export const currentToken = (_refused: boolean) => "secret";
export const React = { createElement() {} };
declare global { namespace JSX { type IntrinsicElements = Record<string, unknown>; } }`;

/** Runs them in their order. A loop that would go on for ever is ended when it has had its first events. */
const main = `
import { Client, type Stream } from "@patina/client";
for (const name of ["live", "subscribe", "changes"] as const) {
  const make = Client.prototype[name] as (...all: unknown[]) => Stream<unknown>;
  Client.prototype[name] = function (this: Client, ...all: unknown[]) {
    const stream = make.apply(this, all);
    const { next, within } = stream;
    const ending = <R>(result: Promise<R>) => result.finally(() => setTimeout(() => stream.close(), 100));
    return Object.assign(stream, { next: () => ending(next.call(stream)), within: (limit: number) => ending(within.call(stream, limit)) });
  } as never;
}
for (const file of Deno.args) await import(file);`;

Deno.test("README: what it prints works", async () => {
  const cwd = await Deno.makeTempDir({ prefix: "patina-readme-" });
  await using cleanUp = new AsyncDisposableStack();
  cleanUp.defer(() => Deno.remove(cwd, { recursive: true }));
  await using first = await startAgent({ schema, api: `uds_path = "${cwd}/api.sock"` });
  await using second = await startAgent({ schema, peer: first });
  const write = (name: string, text: string) =>
    Deno.writeTextFile(
      `${cwd}/${name}`,
      text.replace(/http:\/\/(127.0.0.1|10.0.0.1):8080/g, first.url).replaceAll("http://10.0.0.2:8080", second.url)
        .replace("/run/patina", cwd).replace("wait: 2", "wait: 1"),
    );

  const root = new URL("../", import.meta.url).href;
  const config = JSON.parse(readme.match(/```json\n([^]*?)```/)![1].replaceAll("./patina/clients/typescript/", root));
  Object.assign(config.imports, { "@patina/client/react": `${root}src/react.ts`, react: `${root}tests/react_types.ts` });
  await write("deno.json", JSON.stringify({ ...config, lock: false }));
  await write("given.ts", given);
  await write("main.ts", main);
  const files: string[] = [];
  for (const [, kind, snippet] of readme.matchAll(/```(tsx?)\n([^]*?)```/g)) {
    const imports = [
      `import { currentToken, React${/^const client\b/m.test(snippet) ? "" : ", client"} } from "./given.ts";`,
      /import {.*\bClient\b/.test(snippet) ? "" : 'import { Client } from "@patina/client";',
    ];
    await write(files[files.push(`./snippet${files.length}.${kind}`) - 1], `${imports.join("")}\n${snippet}`);
  }
  ok(files.length > 10);
  await run(Deno.execPath(), ["check", ...files], { cwd });
  const programs = files.filter((file) => file.endsWith(".ts"));
  const { out } = await run(Deno.execPath(), ["run", "--allow-all", "main.ts", ...programs], { cwd, signal: AbortSignal.timeout(600_000) });
  match(out, /^\[ \{ id: \d+, text: "hello" \} \]\n\[ "hello" \]\n\[ \{ id: \d+ \} \]\nb\n\d{4} 0\.10\nlive\nforget what you have/);
});
