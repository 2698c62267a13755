/// The page at `/`, with the list of routes and a query field. It is static and calls the API like any other client.
enum StartPage {
    static let html = Array(text.utf8)

    private static let text = #"""
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Patina</title>
        <style>
        :root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif; }
        body { max-width: 64rem; margin: 2rem auto; padding: 0 1rem; }
        textarea, input { font: 15px/1.4 ui-monospace, monospace; width: 100%; box-sizing: border-box; padding: .5rem; }
        table { border-collapse: collapse; margin: 1rem 0; display: block; overflow-x: auto; }
        th, td { text-align: left; vertical-align: top; padding: .25rem .75rem .25rem 0; border-bottom: 1px solid #8884; }
        td { font-family: ui-monospace, monospace; font-size: 14px; }
        button { font: inherit; padding: .3rem 1rem; margin-top: .5rem; }
        #note { margin-left: 1rem; }
        </style>
        <h1>Patina</h1>
        <p><a href="cluster">Cluster overview</a>: hosts, lag, tables and problems.</p>
        <form id="ask">
        <label>Query <textarea id="sql" rows="3" spellcheck="false">SELECT * FROM __patina_members</textarea></label>
        <label id="secret" hidden>Token <input id="token" type="password" autocomplete="off"></label>
        <button>Run</button><span id="note" role="status"></span>
        </form>
        <table id="rows"></table>
        <h2>Routes</h2>
        <table id="routes"></table>
        <p>OpenAPI description: <a href="v1/openapi.json">openapi.json</a></p>
        <script type="module">
        const element = (id) => document.getElementById(id);
        const row = (cells, kind = "td") => {
          const line = document.createElement("tr");
          for (const cell of cells) line.append(Object.assign(document.createElement(kind), { textContent: cell }));
          return line;
        };
        const bytes = (cell) => cell.length > 16 ? `${cell.length} bytes` : cell.map((byte) => byte.toString(16).padStart(2, "0")).join("");
        const text = (cell) => Array.isArray(cell) ? bytes(cell) : String(cell ?? "NULL");
        const shown = 1000;

        element("ask").addEventListener("submit", async (event) => {
          event.preventDefault();
          const note = element("note");
          const headers = { "content-type": "application/json" };
          if (element("token").value) headers.authorization = `Bearer ${element("token").value}`;
          element("rows").replaceChildren();
          note.textContent = "…";
          try {
            const answer = await fetch("v1/queries", { method: "POST", headers, body: JSON.stringify(element("sql").value) });
            if (answer.status === 401) {
              element("secret").hidden = false;
              note.textContent = "This agent requires a token.";
              return;
            }
            let count = 0;
            const lines = await answer.text();
            for (const line of lines.split("\n").filter(Boolean)) {
              const part = answer.ok || line.startsWith("{") ? JSON.parse(line) : { error: lines };
              if (part.columns) element("rows").append(row(part.columns, "th"));
              if (part.row && ++count <= shown) element("rows").append(row(part.row[1].map(text)));
              if (part.eoq) note.textContent = `${count} rows${count > shown ? `, the first ${shown} are shown` : ""}`;
              if (part.error) note.textContent = part.error;
            }
          } catch (error) {
            note.textContent = String(error);
          }
        });

        element("ask").requestSubmit();

        const { paths } = await (await fetch("v1/openapi.json")).json();
        for (const [path, methods] of Object.entries(paths)) {
          for (const [method, { summary }] of Object.entries(methods)) {
            element("routes").append(row([method.toUpperCase(), path, summary]));
          }
        }
        </script>
        </html>

        """#
}
