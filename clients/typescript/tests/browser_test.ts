// The built package in Chromium, over HTTP/1.1 with its six connections. test.sh has built it.

import { deepStrictEqual as equal, match, ok } from "node:assert/strict";
import { serve } from "../examples/live-page/serve.ts";
import { freePort, start } from "./agent.ts";
import { Chromium } from "./chromium.ts";
import { until } from "./mocks.ts";

const page = `<!DOCTYPE html><div id="root"></div>
<script>const errors = []; onerror = onunhandledrejection = console.error = (error) => errors.push(String(error.reason ?? error));</script>
<script type="importmap">{ "imports": { "react": "/react.js" } }</script>`;

/** Debian has React as scripts, and no module. */
const react = `
await import("/react/umd/react.development.js");
await import("/react-dom/umd/react-dom.development.js");
export const { useCallback, useEffect, useState } = React;`;

function servePages(): Deno.HttpServer<Deno.NetAddr> {
  return Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const { pathname } = new URL(request.url);
    if (pathname === "/") return new Response(page, { headers: { "content-type": "text/html" } });
    const path = pathname.startsWith("/dist/") ? new URL(`..${pathname}`, import.meta.url) : `/usr/share/nodejs${pathname}`;
    const script = pathname === "/react.js" ? react : await Deno.readTextFile(path).catch(() => undefined);
    return new Response(script, { status: script ? 200 : 404, headers: { "content-type": "text/javascript" } });
  });
}

Deno.test("Chromium", async (test) => {
  await using chromium = await Chromium.start();
  await using pages = servePages();
  const origin = `http://127.0.0.1:${pages.addr.port}`;
  await using agent = await start(`writing_origins = ["${origin}"]`);
  const writer = agent.client();

  /** A page of another origin than the agent's, with a `client`. `open` are its streams' connections; `watch` fills `views`. */
  async function open(before = "") {
    await writer.execute("DELETE FROM notes");
    const tab = await chromium.open(origin);
    await tab.run(`
      ${before}
      Object.assign(window, await import("/dist/mod.js"), { asked: [], open: new Set(), views: [] });
      window.client = new Client({
        url: "${agent.url}",
        reconnect: { longestPause: 200 },
        fetch: (url, init) => {
          asked.push(url.pathname);
          if (url.pathname.includes("subscriptions")) open.add(init), init.signal?.addEventListener("abort", () => open.delete(init));
          return fetch(url, init).then((response) => (response.ok || open.delete(init), response));
        },
      });
      window.watch = async (index, least) => {
        for await (const rows of client.live("SELECT id FROM notes WHERE id > ?", [least])) views[index] = rows.length;
      };`);
    return tab;
  }
  const showing = (count: number, rows: number) => `views.filter((length) => length === ${rows}).length === ${count}`;

  await test.step("views that are left give their connections back", async () => {
    await using tab = await open();
    const one = await tab.run(`
      for (let view = 0; view < 6; view += 1) {
        const rows = client.live("SELECT id FROM notes WHERE id > ?", [view]);
        await rows.next(); rows.next(); rows.return();
      }
      return await client.query("SELECT 1").arrays().one();`);
    equal([one, await tab.value("[open.size, errors]")], [[1], [0, []]]);
  });

  await test.step("twenty views of one query share a connection, and outlive the agent", async () => {
    await using tab = await open();
    await tab.run("for (let view = 0; view < 20; view += 1) watch(view, 0);");
    await tab.until(showing(20, 0));
    equal(await tab.value("asked"), ["/v1/subscriptions"]);
    await agent.restart();
    await tab.run(`await client.execute("INSERT INTO notes (id) VALUES (1)");`);
    await tab.until(showing(20, 1));
  });

  await test.step("twenty different queries and two more tabs take turns, and leave room for requests", async () => {
    await using first = await open();
    await using second = await open();
    const tabs = [first, second];
    const watchFour = "for (let view = 0; view < 4; view += 1) watch(view, -view);";
    await first.run("for (let view = 0; view < 20; view += 1) watch(view, -view);");
    await first.until(showing(20, 0));
    // Each of these alone would never have to leave.
    await second.run(watchFour);
    {
      await using third = await open();
      await third.run(watchFour);
      await third.until(showing(4, 0));
      await second.run(`await client.execute("INSERT INTO notes (id) VALUES (1)");`);
      await Promise.all([first.until(showing(20, 1)), second.until(showing(4, 1)), third.until(showing(4, 1))]);
    }
    equal(await first.value(`asked.filter((path) => path === "/v1/subscriptions").length`), 20);
    await first.run(`client.close(); ${watchFour}`);
    // Whether two tabs mix or change all four places at once is chance. Either way each stream has to leave and come back.
    await Promise.all(tabs.map((tab) => tab.run("asked.length = 0;")));
    await Promise.all(tabs.map((tab) => tab.until("asked.length >= 8")));
    const holding = (wanted: string, what: string) =>
      until(async () => `${await Promise.all(tabs.map((tab) => tab.value("open.size")))}` === wanted, what);
    await first.run("client.close();");
    await holding("0,4", "the only tab with streams has all places");
    await second.send("Page.setWebLifecycleState", { state: "frozen" });
    await holding("0,0", "a frozen tab has left its places");
    await first.run(watchFour);
    await holding("4,0", "the other has taken them");
    await second.send("Page.setWebLifecycleState", { state: "active" });
    await writer.execute("INSERT INTO notes (id) VALUES (2)");
    await Promise.all(tabs.map((tab) => tab.until(showing(4, 2).replace("views", "views.slice(0, 4)"))));
    equal(await Promise.all(tabs.map((tab) => tab.value("errors"))), [[], []]);
  });

  await test.step("a tab that ends without a word is forgotten", async () => {
    await using tab = await open();
    await tab.run(`
      const channel = new BroadcastChannel("patina streams 1 ${agent.url} 4");
      const heard = new Promise((resolve) => channel.onmessage = resolve);
      watch(0, 0);
      await heard;
      // A stream without its first rows does not leave, and the other tab would be forgotten meanwhile.
      while (views.length === 0) await new Promise((resolve) => setTimeout(resolve, 10));
      channel.postMessage({ tab: 2, held: 4, fixed: 0, waiting: 1, isUrgent: true, rank: 0 });`);
    // It has left its place to the other, and come back.
    await tab.until("views.length === 1 && asked.length === 2");
    await writer.execute("INSERT INTO notes (id) VALUES (1)");
    await tab.until(showing(1, 1));
  });

  await test.step("a page claims no more of a write than it knows, and passes over an agent that is down", async () => {
    await using tab = await open("delete Uint8Array.fromBase64; delete Uint8Array.prototype.toBase64;");
    const nobody = `http://127.0.0.1:${freePort()}`;
    const outcomes = await tab.run(`
      const blob = Uint8Array.from({ length: 20000 }, (_, index) => index);
      const write = (url) => new Client({ url, graceSeconds: 120, resend: { attempts: 0 } }).execute("SELECT ? AS blob", [blob])
        .then(({ rows }) => rows[0].blob.join() === blob.join(), (error) => error.constructor.name);
      return [await write("${nobody}"), await write(["${nobody}", "${nobody}/b"]), await write(["${nobody}", "${agent.url}"])];`);
    equal(outcomes, ["OutcomeUnknownError", "ConnectionError", true]);
    match(await tab.run(`try { new Client({ url: "127.0.0.1:8080" }); } catch (error) { return error.message; }`), /must be like http:/);
  });

  await test.step("hooks of React, in StrictMode", async () => {
    await using tab = await open();
    await writer.execute("INSERT INTO notes (id) VALUES (1)");
    await tab.run(`
      const { useLive, useQuery } = await import("/dist/react.js");
      const { createElement: element, StrictMode } = React;
      window.seen = [];
      const say = ({ rows, loading, error, broken }) =>
        loading ? "loading" : error?.message ?? rows.map((row) => row.id) + (broken ? "?" : "");
      function Live({ sql, least }) {
        const text = say(useLive(client, sql, [least]));
        if (seen.at(-1) !== least + ":" + text) seen.push(least + ":" + text);
        return element("p", null, text);
      }
      function Once() {
        const state = useQuery(client, "SELECT id FROM notes");
        return element("button", { onClick: state.refresh }, say(state));
      }
      window.tree = ReactDOM.createRoot(root);
      window.render = (least, sql = "SELECT id FROM notes WHERE ? < id") =>
        tree.render(element(StrictMode, null, element(Once), ...Array.from({ length: 20 }, () => element(Live, { sql, least }))));
      render(0);`);
    const shows = (pattern: RegExp) =>
      tab.until(`[...root.querySelectorAll("p")].filter((p) => ${pattern}.test(p.textContent)).length === 20`);
    await shows(/^1$/);
    await tab.until(`root.firstChild.textContent === "1"`);
    await tab.run("render(0);");
    await writer.execute("INSERT INTO notes (id) VALUES (2)");
    await shows(/^1,2$/);
    await tab.until(`root.firstChild.textContent === "1"`);
    equal(await tab.value("asked.sort()"), ["/v1/queries", "/v1/subscriptions"]);
    await tab.run("root.firstChild.click(); render(1);");
    await shows(/^2$/);
    await tab.until(`root.firstChild.textContent === "1,2"`);
    await agent.kill();
    await shows(/^2\?$/);
    await agent.restart();
    await shows(/^2$/);
    equal(await tab.value("[seen, open.size]"), [["0:loading", "0:1", "0:1,2", "1:loading", "1:2", "1:2?", "1:2"], 1]);
    for (
      const [given, shown] of [["0, 'SELECT ? FROM missing'", /no such table/], ["NaN", /parameter 1 is NaN/], ["0, null", /^$/]] as const
    ) {
      await tab.run(`render(${given});`);
      await shows(shown);
    }
    await tab.run("render(0);");
    await shows(/^1,2$/);
    equal(await tab.run("tree.unmount(); return [open.size, errors];"), [0, []]);
  });

  await test.step("the example ends equal to three agents that are killed and restarted, with each note once", async () => {
    await using site = await serve();
    await using tab = await chromium.open(site.url);
    const status = `document.querySelector("#status").textContent`;
    await tab.until(`${status} === "live"`);
    const wanted: string[] = [];
    const add = async () => {
      const [author, text] = [`author ${wanted.length % 3}`, `note ${wanted.length}`];
      wanted.push(`${author}: ${text}`);
      await tab.run(`const form = document.forms[0]; form.author.value = "${author}"; form.text.value = "${text}"; form.requestSubmit();`);
    };
    const saved = () => tab.until(`document.querySelector("output").value === "saved"`);
    for (const agent of [...site.agents, ...site.agents]) {
      await add();
      await Promise.all([add(), agent.kill()]);
      await add();
      await tab.until(`${status} === "live"`);
      await agent.restart();
      await saved();
    }
    await Promise.all(site.agents.map((agent) => agent.kill()));
    await tab.until(`${status}.startsWith("no connection")`);
    await add();
    await Promise.all(site.agents.map((agent) => agent.restart()));
    await saved();
    const expected = `${wanted.sort()}`;
    for (const agent of site.agents) {
      const stored = agent.client().query("SELECT author || ': ' || text FROM notes ORDER BY 1").arrays();
      await until(async () => `${await stored.all()}` === expected, `${agent.url} has each note once`);
    }
    const items = (id: string) => `[...document.querySelectorAll("#${id} li")].map((item) => item.textContent).join()`;
    await tab.until(`${items("notes")} === "${expected}" && ${items("authors")} === "author 0: 7,author 1: 6,author 2: 6"`);
    ok(await tab.value(`${status} === "live"`));
  });
});
