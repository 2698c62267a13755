// The archive that test.sh has made as `make packages` does, installed by npm and run by Node.

import { deepStrictEqual as equal, match, rejects } from "node:assert/strict";
import { startAgent } from "../src/testing.ts";
import { run, untrusted } from "./agent.ts";

/** Debian 12 has an older one, and a machine may have none. */
const hasNode = await Promise.all([run("node", ["--version"]), run("npm", ["--version"])])
  .then(([{ out }]) => Number(out.match(/^v(\d+)/)?.[1]) >= 20, () => false);

Deno.test("Node: the archive installs alone and works, in silence, and nothing keeps the process", { ignore: !hasNode }, async () => {
  const cwd = await Deno.makeTempDir({ prefix: "patina-node-" });
  await using cleanUp = new AsyncDisposableStack();
  cleanUp.defer(() => Deno.remove(cwd, { recursive: true }));
  await Deno.writeTextFile(`${cwd}/package.json`, "{}");
  await run("npm", ["install", "--offline", "--no-audit", "--no-fund", "--cache", `${cwd}/cache`, Deno.env.get("ARCHIVE")!], { cwd });
  equal([...Deno.readDirSync(`${cwd}/node_modules`)].map((entry) => entry.name).filter((name) => !name.startsWith(".")), ["@patina"]);

  // The declarations are whole, and say what the sources say.
  await Deno.writeTextFile(
    `${cwd}/typed.ts`,
    `import { Client, column, rowOf } from "@patina/client";
    import { useLive } from "@patina/client/react";
    import { startAgent } from "@patina/client/testing";
    const client: Client = (await startAgent({ schema: "" })).client();
    const row = rowOf({ id: column.integer });
    // @ts-expect-error: it is a number
    export const a: string = useLive(client, "", [], { row }).rows[0].id;
    // @ts-expect-error: it is a number
    export const b: string = (await client.query("", [], { row }).one()).id;`,
  );
  await run(Deno.execPath(), ["check", "--no-lock", "typed.ts"], { cwd });

  await using stranger = await untrusted(cwd);
  await Deno.copyFile(new URL("node.mjs", import.meta.url), `${cwd}/program.mjs`);
  const printed = await run("node", ["program.mjs", `https://127.0.0.1:${stranger.addr.port}`], {
    cwd,
    signal: AbortSignal.timeout(600_000),
  });
  equal(printed, { out: "done\n", errors: "" });
});

Deno.test("a test agent that cannot start says why", async () => {
  await rejects(startAgent({ schema: "CREATE TABEL notes" }), /the agent ended with \d+[^]*TABEL/);
  await rejects(startAgent({ schema: "", executable: "/no/such/patina" }), /cannot be run .*set PATINA/);
});

Deno.test("build.sh without deno says where to get it", async () => {
  const said = await run(new URL("../build.sh", import.meta.url).pathname, [], { env: { DENO: "/no/such/deno" } }).catch(String);
  match(`${said}`, /needs deno: get it from deno.com, or with `pip install deno`/);
});
