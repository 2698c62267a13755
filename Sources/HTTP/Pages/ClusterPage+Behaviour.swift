/// The event handling of the cluster page's JavaScript.
extension ClusterPage {
    /// The last part of the script: polling, authentication and the query form.
    static let behaviour = #"""
        const limits = {
          // How much is shown before the user expands a list.
          items: 3, rows: 12, openHosts: 30, foundHosts: 200,
          // In milliseconds: the polling interval for up to `manyHosts` hosts and for more, and the request timeout.
          pause: 2500, longPause: 5000, manyHosts: 200, timeout: 10000,
          // Limits for a query and its result.
          resultRows: 500, resultCharacters: 8e6, cellCharacters: 2000, blobBytes: 64, querySeconds: 30,
        };
        const state = {
          cluster: null, hosts: new Map(), fault: null, isPaused: false, token: "",
          open: new Map(), whole: new Set(), orders: new Map(), chosen: null, cell: null,
        };

        // If the browser denies access to session storage, the token lasts until the page is reloaded.
        const tokenKey = `patina token ${location.pathname}`;
        try { state.token = sessionStorage.getItem(tokenKey) ?? ""; } catch {}
        function keepToken(token) {
          state.token = token;
          try { token ? sessionStorage.setItem(tokenKey, token) : sessionStorage.removeItem(tokenKey); } catch {}
        }
        const authorization = () => state.token ? { authorization: `Bearer ${state.token}` } : {};

        async function errorText(answer) {
          const text = await answer.text();
          try { return String(JSON.parse(text).error ?? text); } catch {}
          // A proxy usually returns an HTML error page.
          return text && !text.trimStart().startsWith("<") ? text.trim().slice(0, 300) : `status ${answer.status}`;
        }

        // Shows the cluster's health in the tab's title and icon.
        function announce(words, health) {
          document.title = `${words} · Patina`;
          const colour = { ok: "4db3a0", warning: "e5a125", critical: "d9483e" }[health] ?? "999";
          const circle = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 8 8"><circle cx="4" cy="4" r="3" fill="#${colour}"/></svg>`;
          assign(element("icon"), { href: `data:image/svg+xml,${encodeURIComponent(circle)}` });
        }

        function render() {
          const { cluster, fault, isPaused } = state;
          for (const id of ["main", "sections", "live"]) element(id).hidden = !cluster;
          element("forget").hidden = !state.token || !cluster;
          element("main").classList.toggle("stale", Boolean(fault));
          element("stale").hidden = !fault;
          const shown = cluster ? ` The data shown is from ${moment(cluster.time)}.` : "";
          show("stale", fault && `Update failed: ${visible(fault)}.${shown} Retrying…`);
          show("live", mark(isPaused ? "gone" : fault ? "warning" : "ok"), isPaused ? "Paused" : fault ? "Stale" : "Live");
          const views = [showOverview, showHosts, showLag, showServices, showSchema, showDatabase, showChecks];
          if (cluster) for (const view of views) view(cluster);
          if (fault || !cluster) announce(fault ? "Disconnected" : "Cluster");
        }

        function askForToken(refusal) {
          keepToken("");
          Object.assign(state, { cluster: null, fault: null });
          show("result");
          show("refusal", refusal);
          element("login").hidden = false;
          render();
          element("token").focus();
        }

        let timer, turn = 0;
        async function refresh() {
          clearTimeout(timer);
          const own = ++turn;
          if (document.hidden || state.isPaused || !element("login").hidden) return;
          const isFirst = !state.cluster;
          try {
            const answer = await fetch("v1/cluster", { headers: authorization(), signal: AbortSignal.timeout(limits.timeout) });
            const content = answer.ok ? await answer.json() : await errorText(answer);
            if (own !== turn) return;
            if (answer.status === 401) return askForToken(state.token && "The agent rejected this token.");
            if (answer.status === 403 && state.token) return askForToken(visible(content));
            if (!answer.ok) throw new Error(content);
            Object.assign(state, { cluster: content, hosts: new Map(content.hosts.map((host) => [host.id, host])), fault: null });
          } catch (error) {
            if (own !== turn) return;
            const reasons = { TimeoutError: "the request timed out", TypeError: "the agent cannot be reached",
              SyntaxError: "the response is not from the agent" };
            state.fault = reasons[error.name] ?? error.message;
          }
          timer = setTimeout(refresh, state.hosts.size > limits.manyHosts ? limits.longPause : limits.pause);
          render();
          if (isFirst && state.cluster) document.getElementById(location.hash.slice(1))?.scrollIntoView();
        }

        // Filters the list to one host or, without an ID, to all hosts with problems.
        function find(name, id) {
          element("search").value = name;
          element("troubled").checked = !id;
          state.chosen = id;
          state.open.clear();
          element("hosts").scrollIntoView();
          element("troubled").focus({ preventScroll: true });
        }

        const browse = (table) => submitQuery(`SELECT * FROM "${table.replaceAll('"', '""')}" LIMIT 100`);
        const listInstances = (service) => submitQuery("SELECT node, id, endpoint, status, tags, region FROM __patina_services\n"
          + `WHERE name = '${service.replaceAll("'", "''")}' ORDER BY healthy, node`);

        function submitQuery(sql) {
          element("sql").value = sql;
          element("query").scrollIntoView();
          element("run").focus({ preventScroll: true });
          element("ask").requestSubmit();
        }

        // Numbers are kept as text, because JSON.parse would round those above 2^53.
        function rowCells(line) {
          const cells = line.slice(line.indexOf(",") + 2, line.lastIndexOf("]]")).match(/"[^"\\]*(?:\\.[^"\\]*)*"|\[[^\]]*\]|[^,]+/g) ?? [];
          return cells.map((cell) => {
            if (cell === "null") return h("td", { class: "dim" }, "NULL");
            if (cell[0] !== '"' && cell[0] !== "[") return h("td", { class: "number" }, cell);
            const value = JSON.parse(cell), isBlob = cell[0] === "[", limit = isBlob ? limits.blobBytes : limits.cellCharacters;
            const shown = value.slice(0, limit);
            const rest = value.length > limit && dim(`… ${count(value.length, isBlob ? "byte" : "character")}`);
            const text = isBlob ? `x'${shown.map((byte) => byte.toString(16).padStart(2, "0")).join("")}'` : visible(shown);
            return h("td", null, h("span", null, text, rest));
          });
        }

        let running;
        async function runQuery() {
          running?.abort();
          const own = running = new AbortController(), rows = [];
          let columns, outcome;
          element("stop").hidden = false;
          show("outcome", "Running…");
          try {
            const answer = await fetch(`v1/queries?timeout=${limits.querySeconds}`, {
              method: "POST", headers: { "content-type": "application/json", ...authorization() }, signal: own.signal,
              body: JSON.stringify(element("sql").value),
            });
            if (!answer.ok) throw new Error(await errorText(answer));
            const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
            for (let rest = "", characters = 0; !outcome;) {
              const { value, done } = await reader.read();
              if (done) throw new Error("the response was cut off");
              const lines = value.split("\n");
              lines[0] = rest + lines[0];
              rest = lines.pop();
              for (const line of lines.map((line) => line.trim()).filter(Boolean)) {
                if (line.startsWith('{"row":')) {
                  if (rows.length < limits.resultRows) rows.push(rowCells(line));
                  else outcome ??= `The first ${count(rows.length, "row")}; there are more`;
                  continue;
                }
                const part = JSON.parse(line);
                if (part.error && !outcome) throw new Error(part.error);
                if (part.eoq) outcome ??= `${count(rows.length, "row")} in ${delay(part.eoq.time)}`;
                columns ??= part.columns;
              }
              characters += value.length;
              if (characters > limits.resultCharacters) outcome ??= `The first ${count(rows.length, "row")}; the rest is too large`;
            }
          } catch (error) {
            outcome = own.signal.aborted ? "Stopped"
              : tinted("critical", error instanceof TypeError ? "The agent cannot be reached" : visible(error.message));
          }
          // Disconnecting makes the agent cancel the query.
          own.abort();
          if (own !== running) return;
          element("stop").hidden = true;
          show("outcome", outcome);
          show("result");
          show("result", columns && scroller("Result", "", h("table", null,
            h("thead", null, h("tr", null, columns.map((name, place) =>
              h("th", { scope: "col", class: rows[0]?.[place]?.attributes.class === "number" && "number" }, visible(name))))),
            h("tbody", null, rows.map((cells) => h("tr", null, cells))))));
        }

        const on = (id, kind, handle) => element(id).addEventListener(kind, handle);
        for (const id of ["search", "troubled"]) on(id, "input", () => { state.chosen = null; state.open.clear(); render(); });
        on("quantile", "change", render);
        on("live", "click", () => { state.isPaused = !state.isPaused; render(); refresh(); });
        on("forget", "click", () => { askForToken(); refresh(); });
        on("stop", "click", () => running.abort());
        on("ask", "submit", (event) => { event.preventDefault(); runQuery(); });
        on("sql", "keydown", (event) => { if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) element("ask").requestSubmit(); });
        on("login", "submit", (event) => {
          event.preventDefault();
          const token = element("token").value.trim();
          if (!/^[ -~]+$/.test(token)) return show("refusal", "A browser can send only tokens of printable ASCII characters.");
          keepToken(token);
          element("token").value = "";
          element("login").hidden = true;
          state.isPaused = false;
          refresh();
        });
        document.addEventListener("keydown", (event) => {
          if (event.key !== "/" || event.ctrlKey || event.metaKey) return;
          if (event.target.matches("textarea, [type=search], [type=password]")) return;
          event.preventDefault();
          element("search").focus();
        });
        document.addEventListener("visibilitychange", refresh);
        refresh();
        """#
}
