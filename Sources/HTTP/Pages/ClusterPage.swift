import PatinaProtocol
import PatinaWeb

/// The cluster page at `/cluster`. It is a single static file that fetches `v1/cluster` and `v1/queries` like any other client.
/// Its URLs are relative, so a proxy can serve it under any path.
enum ClusterPage {
    static let howToOpen =
        "the cluster page and /v1/cluster are disabled: add cluster_page = true under [api] and restart the agent, "
        + "or use `patina status`"

    /// The content security policy allows only the page's own script and style, because text from other members is untrusted.
    static func response() -> Response {
        let nonce = hexadecimalString((0..<16).map { _ in UInt8.random(in: .min ... .max) })
        let policy =
            "default-src 'none'; script-src 'nonce-\(nonce)'; style-src 'nonce-\(nonce)'; connect-src 'self'; img-src data:; "
            + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
        let parts = [
            head, "<style nonce=\"\(nonce)\">", style, "</style>", body, "<script type=\"module\" nonce=\"\(nonce)\">", basics, views,
            behaviour, "</script>\n</html>\n",
        ]
        return Response(
            status: 200, contentType: "text/html; charset=utf-8",
            fields: [
                HeaderField("content-security-policy", policy), HeaderField("cache-control", "no-store"),
                HeaderField("x-content-type-options", "nosniff"),
            ], body: Array(parts.joined(separator: "\n").utf8))
    }

    private static let head = #"""
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Cluster · Patina</title>
        <link rel="icon" id="icon" href="data:,">
        """#

    private static let body = #"""
        <header>
          <div class="bar">
            <a class="brand" href="./">Patina</a>
            <nav id="sections" aria-label="Sections" hidden>
              <a href="#hosts">Hosts</a><a href="#lag">Lag</a><a href="#services">Services</a><a href="#schema">Schema</a>
              <a href="#tables">Tables</a><a href="#subscriptions">Subscriptions</a><a href="#rows">Checks</a><a href="#query">Query</a>
            </nav>
            <button id="forget" class="quiet" hidden>Forget token</button>
            <button id="live" class="quiet" title="Pause or resume" hidden>Live</button>
          </div>
          <p id="stale" role="alert" hidden></p>
        </header>
        <noscript><p class="card pad">This page needs JavaScript. <code>patina status</code> shows the same information.</p></noscript>
        <form id="login" class="card pad" hidden>
          <h1>This agent requires a token</h1>
          <p class="dim">The token needs the right to administer. It is kept in this tab and sent only to this agent.</p>
          <label>Token <input id="token" type="password" autocomplete="off" required></label>
          <p id="refusal" class="critical" role="alert"></p>
          <button class="primary">Open</button>
        </form>
        <main id="main" hidden>
          <section id="overview" aria-label="Overview">
            <h1 id="verdict" aria-live="polite"></h1>
            <p id="viewpoint" class="dim"></p>
            <dl id="figures" class="card"></dl>
            <div id="attention"></div>
          </section>
          <section id="hosts">
            <div class="heading">
              <h2>Hosts</h2>
              <label class="toggle"><input id="troubled" type="checkbox"> Only with problems</label>
              <input id="search" type="search" placeholder="Find a host, region or build" aria-label="Find a host, region or build">
            </div>
            <div id="regions"></div>
          </section>
          <section id="lag">
            <div class="heading">
              <h2>Replication lag</h2>
              <div id="quantile" class="choice" role="radiogroup" aria-label="Percentile">
                <label><input type="radio" name="quantile" value="p50" checked> Median</label>
                <label><input type="radio" name="quantile" value="p99"> 99th percentile</label>
              </div>
            </div>
            <div id="matrix" class="card"></div>
          </section>
          <section id="services">
            <div class="heading"><h2>Services</h2><p id="services-note" class="dim"></p></div>
            <div id="service-list" class="card"></div>
          </section>
          <section id="schema">
            <div class="heading"><h2>Schema</h2><p id="schema-note" class="dim"></p></div>
            <div id="change-list" class="card"></div>
          </section>
          <section id="tables">
            <div class="heading"><h2>Tables</h2><p id="tables-note" class="dim"></p></div>
            <div id="table-list" class="card"></div>
          </section>
          <section id="subscriptions">
            <div class="heading"><h2>Subscriptions</h2><p id="subscriptions-note" class="dim"></p></div>
            <div id="subscription-list" class="card"></div>
          </section>
          <section id="rows">
            <div class="heading"><h2>Unapplied changes</h2><p id="rows-note" class="dim"></p></div>
            <div id="row-list" class="card"></div>
          </section>
          <div class="pair">
            <section id="audits"><div class="heading"><h2>Audits</h2></div><div id="audit" class="card"></div></section>
            <section id="certificates">
              <div class="heading"><h2>Certificates</h2></div><div id="certificate-list" class="card"></div>
            </section>
          </div>
          <section id="query">
            <div class="heading"><h2>Query</h2><p class="dim">Runs read-only on this host's database</p></div>
            <div class="card">
              <form id="ask" class="pad">
                <textarea id="sql" rows="3" spellcheck="false" autocapitalize="off" aria-label="SQL query" required
                  placeholder="SELECT * FROM __patina_members"></textarea>
                <div class="actions">
                  <button id="run" class="primary" aria-keyshortcuts="Control+Enter">Run</button>
                  <button id="stop" type="button" class="quiet" hidden>Stop</button>
                  <span id="outcome" class="dim" role="status">Ctrl+Enter to run</span>
                </div>
              </form>
              <div id="result"></div>
            </div>
          </section>
          <footer class="dim">In a terminal: <code>patina status</code>. As JSON: <code>GET /v1/cluster</code>.</footer>
        </main>
        """#
}
