import PatinaWeb

/// The web page at `/ui/`. It lists the services with their health, and shows the instances of one service live. It uses only the public
/// API.
enum ConsulPage {
    private static let path = "/ui/"

    /// Returns nil for other paths.
    static func answer(_ head: RequestHead, _ path: String) -> Response? {
        guard head.method == .get else { return nil }
        if path == Self.path { return Response(status: 200, contentType: "text/html; charset=utf-8", body: html) }
        guard path == "/" || path == "/ui" else { return nil }
        return Response(
            status: 301, contentType: "text/html; charset=utf-8", fields: [HeaderField("location", Self.path)],
            body: Array("<a href=\"\(Self.path)\">Moved Permanently</a>.\n\n".utf8))
    }

    private static let html = Array(text.utf8)

    private static let text = #"""
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Services</title>
        <style>
        :root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif; }
        body { max-width: 72rem; margin: 2rem auto; padding: 0 1rem; }
        body { display: grid; grid-template-columns: minmax(16rem, 1fr) 3fr; gap: 2rem; }
        h1, #search, form { grid-column: 1 / -1; margin: 0; }
        input { font: inherit; padding: .4rem; max-width: 20rem; }
        nav { max-height: 75vh; overflow-y: auto; }
        nav a { display: flex; justify-content: space-between; gap: 1rem; padding: .15rem .3rem; text-decoration: none; }
        nav span { white-space: nowrap; font-variant-numeric: tabular-nums; }
        nav a[aria-current] { background: #8883; }
        table { border-collapse: collapse; width: 100%; }
        th, td { text-align: left; vertical-align: top; padding: .25rem .75rem .25rem 0; border-bottom: 1px solid #8884; }
        .passing { color: #2a9d4a; } .warning { color: #c98a00; } .critical { color: #d33; }
        </style>
        <h1>Services</h1>
        <form id="access" hidden><p id="fault" class="critical" role="alert"></p>
        <span id="entry"><input id="token" type="password" aria-label="Token" placeholder="Token" autocomplete="off">
        <button>Sign in</button></span></form>
        <input id="search" type="search" placeholder="Search" aria-label="Search services">
        <nav id="names"></nav>
        <main><h2 id="title"></h2><table id="instances"></table></main>
        <script type="module">
        const element = (id) => document.getElementById(id);
        let token = new URLSearchParams(location.search).get("token");
        // Escapes control characters and bidirectional overrides.
        const visible = (text) => String(text).replace(/[\0-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]/g,
          (character) => `\\u{${character.codePointAt(0).toString(16)}}`);
        const ask = async (path, index) => {
          const headers = token ? { "x-consul-token": token } : {};
          const answer = await fetch(`/v1/${path}${index === undefined ? "" : `?index=${index}&wait=60s`}`, { headers });
          if (!answer.ok) throw Object.assign(new Error(await answer.text()), { status: answer.status });
          return [await answer.json(), answer.headers.get("x-consul-index")];
        };
        const cell = (text, kind = "td", name = "") =>
          Object.assign(document.createElement(kind), { textContent: visible(text), className: name });
        const row = (...cells) => { const line = document.createElement("tr"); line.append(...cells); return line; };
        const pause = () => new Promise((resume) => setTimeout(resume, 2000));
        let services = {}, shown = 0;

        const list = () => {
          const wanted = element("search").value.toLowerCase(), chosen = decodeURIComponent(location.hash.slice(1));
          const focused = document.activeElement.hash;
          element("names").replaceChildren(...Object.keys(services).filter((name) => name.toLowerCase().includes(wanted)).map((name) => {
            const link = Object.assign(cell(name, "a"), { href: `#${encodeURIComponent(name)}` });
            if (name === chosen) link.ariaCurrent = "true";
            const { passing } = services[name], all = Object.values(services[name]).reduce((sum, count) => sum + count);
            const health = passing === all ? "passing" : passing + services[name].warning ? "warning" : "critical";
            link.append(cell(`${passing} of ${all} healthy`, "span", health));
            return link;
          }));
          [...element("names").children].find((link) => link.hash === focused)?.focus({ preventScroll: true });
        };
        const show = (instances) => element("instances").replaceChildren(
          row(...["Host", "Address", "Tags", "Health"].map((text) => cell(text, "th"))),
          ...instances.map(({ Node, Service, Checks }) => {
            const worst = ["critical", "warning"].find((state) => Checks.some((check) => check.Status === state)) ?? "passing";
            const reasons = Checks.filter((check) => check.Status !== "passing").map((check) => `${check.Name}: ${check.Output}`);
            const address = `${Service.Address || Node.Address}${Service.Port ? `:${Service.Port}` : ""}`;
            return row(cell(Node.Node), cell(address), cell(Service.Tags.join(" ")), cell([worst, ...reasons].join("\n"), "td", worst));
          }));
        const follow = async () => {
          const turn = ++shown, name = decodeURIComponent(location.hash.slice(1));
          list();
          element("title").textContent = visible(name);
          element("instances").replaceChildren();
          for (let index = 0, instances; name && turn === shown;) {
            try {
              [instances, index] = await ask(`health/service/${encodeURIComponent(name)}`, index);
              if (turn === shown) { element("title").textContent = visible(name); show(instances); }
            } catch (error) {
              if (turn === shown) element("title").textContent = visible(`${name}: ${error.message}`);
              await pause();
            }
          }
        };
        element("search").addEventListener("input", list);
        addEventListener("hashchange", follow);
        const refresh = async () => {
          try {
            const [now] = await ask("patina/services");
            element("access").hidden = true;
            if (JSON.stringify(now) !== JSON.stringify(services)) { services = now; list(); }
          } catch (error) {
            const isRefused = error.status === 403;
            const reason = !isRefused ? "The services could not be loaded" : token ? "The agent rejected this token" : "Enter a token";
            element("fault").textContent = visible(`${reason} (${error.message}).`);
            element("entry").hidden = !isRefused;
            element("access").hidden = false;
          }
        };
        element("access").addEventListener("submit", (event) => {
          event.preventDefault();
          // A browser cannot send other characters in a header.
          token = element("token").value.trim().replace(/[^ -~]/g, "?");
          element("token").value = "";
          refresh();
          follow();
        });
        follow();
        for (; ; await pause()) if (!document.hidden) await refresh();
        </script>
        </html>

        """#
}
