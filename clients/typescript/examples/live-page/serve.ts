// Starts three agents, and serves the page that uses them.

import { startAgent, type TestAgent } from "@patina/client/testing";

const schema = "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, author TEXT NOT NULL DEFAULT '', text TEXT NOT NULL DEFAULT '')";

export async function serve(): Promise<{ url: string; agents: TestAgent[] } & AsyncDisposable> {
  await using started = new AsyncDisposableStack();
  const agents: TestAgent[] = [];
  const server = started.use(Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { pathname } = new URL(request.url);
    if (pathname === "/agents.json") return Response.json(agents.map((agent) => agent.url));
    const path = /^\/dist\/\w+\.js$/.test(pathname) ? `../..${pathname}` : { "/": "index.html", "/page.js": "page.js" }[pathname];
    if (path === undefined) return new Response("not found", { status: 404 });
    const type = path.endsWith(".js") ? "text/javascript" : "text/html";
    return new Response(await Deno.readFile(new URL(path, import.meta.url)), { headers: { "content-type": type } });
  }));
  const url = `http://127.0.0.1:${server.addr.port}`;
  while (agents.length < 3) agents.push(started.use(await startAgent({ schema, peer: agents[0], api: `writing_origins = ["${url}"]` })));
  const all = started.move();
  return { url, agents, [Symbol.asyncDispose]: () => all.disposeAsync() };
}

if (import.meta.main) {
  await using site = await serve();
  console.log(`${site.url}\nType "kill 1" or "start 1" for the agents 1 to 3, and Ctrl-D to end.`);
  for await (const line of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
    const [, verb, number] = line.match(/^(kill|start) ([1-3])\s*$/) ?? [];
    if (verb === undefined) console.log('that is neither "kill 1" nor "start 1"');
    else await site.agents[Number(number) - 1][verb === "kill" ? "kill" : "restart"]();
  }
}
