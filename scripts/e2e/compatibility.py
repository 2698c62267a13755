"""Checks each feature of Corrosion. docs/reference/compatibility.md lists those that differ, and each of its rows needs a check here."""

import contextlib
import itertools
import json
import pathlib
import re
import signal
import sqlite3
import subprocess

import effects
import scrapes
from command_player import link
from doors import Curl
from expectations import Cluster, admin, ask, command, configured, ends, follow, holds, python, refuses, sql
from harness import Failure, check, check_equal, run, wait_until

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/compatibility.md"
NOBODY = "11111111-2222-4333-8444-555555555555"
ENDLESS = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c"
# What Corrosion's SQLite has, with a call and its value. `newer_sql` has many more.
NEWER = {
    "concat()": ("concat('a', NULL, 1)", "a1"), "concat_ws()": ("concat_ws('-', 'a', NULL, 1)", "a-1"),
    "string_agg()": ("string_agg(value, '-') FROM generate_series(1, 2)", "1-2"), "octet_length()": ("octet_length('ä')", 2),
    "unhex()": ("unhex('41-42', '-')", [65, 66]), "unistr()": (r"unistr('\0041')", "A"), "unistr_quote()": ("unistr_quote('a')", "'a'"),
    "if()": ("if(0, 1, 1, 2)", 2), "iif()": ("iif(0, 1)", None),
    "timediff()": ("timediff('2024-03-02', '2023-01-01')", "+0001-02-01 00:00:00.000"),
    "'subsec'": ("time('01:02:03.456', 'subsec')", "01:02:03.456"),
    "'ceiling'": ("date('2024-01-31', '+1 month', 'ceiling')", "2024-03-02"),
    "'floor'": ("date('2024-01-31', '+1 month', 'floor')", "2024-02-29"),
    "'+0001-02-03'": ("date('2024-01-01', '+0001-02-03')", "2025-03-04"),
    "json_pretty()": ("json_pretty('[1]', ' ')", "[\n 1\n]"), "json_error_position()": ("json_error_position('[1, x]')", 5),
    "json_valid(x, flags)": ("json_valid('{a: 1}', 2)", 1), "jsonb()": ("jsonb('[1]')", [43, 19, 49]),
    "jsonb_…()": ("jsonb_set(jsonb_array(1), '$[0]', 2) ->> 0", 2),
}


def certificate(number, *arguments):
    """The command writes a certificate and its key, and the authority's come first."""
    def verify(cluster):
        directory = cluster.workspace.directory / "certificates"
        directory.mkdir(exist_ok=True)
        run([cluster.workspace.patina, *arguments, *("--ca-key ca_key.pem --ca-cert ca_cert.pem".split() if number else [])], cwd=directory)
        check_equal(len(list(directory.iterdir())), 2 * number + 2, "files")
    return verify


def schema(text, pattern):
    """An agent with this schema file does not start."""
    def verify(cluster):
        path = cluster.workspace.directory / "wrong.sql"
        path.write_text(text)
        ends(cluster, re.sub("schema_paths = .*", f'schema_paths = ["{path}"]', configured(cluster)), pattern)
    return verify


def consul_sync(cluster):
    """It waits for a Consul agent that is not there, says so, and ends well."""
    command = [cluster.workspace.patina, "--config", cluster.agents[1].configuration, "consul", "sync"]
    process = cluster.workspace.spawn(command, stderr=subprocess.PIPE, text=True)
    check("does not respond" in process.stderr.readline(), "it says that nobody answers")
    process.terminate()
    check_equal(process.wait(10), 0, "exit code")


def as_corrosion(*arguments, has):
    """By its other name the program prints on standard output what the expression matches, and nothing on standard error."""
    def verify(cluster):
        done = run([link(cluster.workspace), "-c", cluster.agents[0].configuration, *arguments], environment={"NO_COLOR": "1"})
        check(re.fullmatch(has, done.stdout, re.DOTALL) and not done.stderr, f"{arguments}: no {has!r} in\n{done.stdout}{done.stderr}")
    return verify


def subscription(cluster):
    with contextlib.closing(cluster.doors[0][0].follow(SUBSCRIPTIONS, "SELECT node FROM rows")) as lines:
        name = re.search(r"corro-query-id: (\S+)", "\n".join(iter(lines.next, "")))[1]
        as_corrosion("subs", "info", "--id", name, has='{.*"original_query": "SELECT node FROM rows".*}\n')(cluster)


def own_version(cluster):
    answer = cluster.agents[0].client().execute(*cluster.fresh(WRITE))
    as_corrosion("actor", "version", answer["actor_id"], str(answer["version"]), has='{\n  "current": .*}\n')(cluster)


def second_port(node):
    """An agent listens on both addresses of its configuration."""
    return holds(lambda cluster: Curl(cluster.workspace, cluster.second_ports[node - 2], "--http1.1").ask("GET /v1/health")[0] == 401)


def postgres_port(cluster):
    """The port, which has the number of the gossip port, accepts the API's token as a password and refuses another."""
    address = f"host=127.0.0.1 port={cluster.agents[1].gossip_port} user=app"
    for password, code in (("sesame", 0), ("wrong", 2)):
        run(["psql", "-Xw", "-c", "SELECT count(*) FROM shared", address], expect=code, environment={"PGPASSWORD": password})


def open_door(node):
    """A request without the token is refused."""
    return holds(lambda cluster: Curl(cluster.workspace, cluster.agents[node - 1].api_port, "--http1.1").ask("GET /v1/health")[0] == 401)


def known(node):
    """The first node knows this one by the address of its configuration."""
    return holds(lambda cluster: [f"127.0.0.1:{cluster.agents[node - 1].gossip_port}"] in cluster.agents[0].client().query(
        "SELECT address FROM __patina_members WHERE state = 'alive'"))


def unhealthy(limit):
    """True of a node that has just heard of others, if not at once."""
    def verify(cluster):
        def answered():
            with contextlib.suppress(Failure):
                ask("POST /v1/transactions", ["UPDATE rows SET number = number + 1"], node=3)(cluster)
                ask(f"GET /v1/health?{limit}", has='"gaps":0', status=503)(cluster)
                return True
        wait_until(answered, 20, f"unhealthy by {limit}")
    return verify


def survives_crash(cluster):
    agent = cluster.lone().start()
    door = Curl(cluster.workspace, agent.api_port, "--http1.1")
    with contextlib.closing(door.follow("POST /v1/subscriptions", "SELECT id FROM rows")) as lines:
        name = re.search(r"corro-query-id: (\S+)", "\n".join(iter(lines.next, "")))[1]
        check("columns" in lines.next() and "eoq" in lines.next(), "the subscription begins")
        agent.client().execute("INSERT INTO rows (id) VALUES (1)")
        check("insert" in lines.next(), "a change")
        agent.kill()
    agent.start()
    agent.client().execute("INSERT INTO rows (id) VALUES (2)")
    with contextlib.closing(door.follow(f"GET /v1/subscriptions/{name}?from=1")) as lines:
        check("200" in lines.next() and list(iter(lines.next, "")), "the subscription is gone")
        check_equal(json.loads(lines.next()), {"change": ["insert", 2, [2], 2]}, "what came behind the crash")


def goes_on(cluster):
    for door in cluster.doors[0]:
        query, write = cluster.fresh(FOLLOWED, WRITE)
        other = [write.replace("'x'", "'y'").replace("INSERT", "REPLACE")]
        follow(SUBSCRIPTIONS, query, "columns", "eoq", [write], "insert.*,1", other, "update.*,2")(cluster, door)
        follow(f"{SUBSCRIPTIONS}?from=1", query, r'^{"change":\["update",1,.*,2\]}$')(cluster, door)


def idle(cluster):
    answer = cluster.lone().start().client().request("GET", "/v1/health")
    check_equal((answer.status, answer.json["response"]["p99_lag"]), (200, 0.0), "an idle node")


def signals(cluster):
    for number in (signal.SIGTERM, signal.SIGINT):
        agent = cluster.lone().start()
        agent.process.send_signal(number)
        check_equal(agent.process.wait(20), 0, f"exit code after {number.name}")


def other_programs(cluster):
    agent = cluster.agents[0]
    with contextlib.closing(agent.open()) as connection:
        check_equal(connection.execute("PRAGMA integrity_check").fetchall(), [("ok",)], "integrity_check")
        connection.execute("VACUUM INTO ?", [str(agent.directory / "copy.db")])
    with contextlib.closing(sqlite3.connect(agent.database)) as connection, contextlib.suppress(sqlite3.Error):
        connection.execute("INSERT INTO rows (id) VALUES (-1)")
        raise Failure("another program can write the file")


TRANSACTIONS, QUERIES = "POST /v1/transactions", "POST /v1/queries"
SUBSCRIPTIONS, UPDATES = "POST /v1/subscriptions", "POST /v1/updates/rows"
WRITE = "INSERT INTO rows (id, payload) VALUES (NUMBER, 'x')"
DELETE = "DELETE FROM rows WHERE id = NUMBER"
FOLLOWED = "SELECT id, payload FROM rows WHERE id = NUMBER"
WHERE = "SELECT file FROM pragma_database_list"
ELSEWHERE = ["--db-path", "{0}/restored.db", "--admin-path", "{0}/nothing.sock"]
CELLS = '"table", pk, cid, val, col_version, db_version, site_id, cl, seq, ts'
BEGINS = [r'^{"columns":\["id","payload"\]}$', r'^{"eoq":{"time":[\d.e-]+,"change_id":0}}$']


def value(given, kind, shown=None):
    """How a parameter is bound, and comes back."""
    found = json.dumps(given if shown is None else shown, separators=(",", ":"))
    return ask(QUERIES, ["SELECT ?1, typeof(?1)", [given]], re.escape(f'[1,[{found},"{kind}"]]'))


CHECKS = {
    "Routes": {
        "POST /v1/transactions": [
            ask(TRANSACTIONS, ["INSERT INTO rows (id) VALUES (NUMBER) RETURNING id", "SELECT id + 1 FROM rows WHERE id = NUMBER"],
                r'"rows":\[\[\d+\]\].*"rows":\[\[\d+\]\].*"version":\d+,"actor_id":"[0-9a-f]{32}"'),
            *[ask(TRANSACTIONS, [WRITE, text], "not allowed|schema files", 500)
              for text in ("COMMIT", "PRAGMA optimize", "CREATE TABLE t (a)")],
            python(f"client.execute({WRITE!r}).rows_affected", "^1$"),
        ],
        "POST /v1/queries": [ask(QUERIES, "SELECT 7", r'^[^{]*{"columns":\["7"\]}\n{"row":\[1,\[7\]\]}\n{"eoq":{"time":[\d.e-]+}}\n$'),
                             ask(QUERIES, "DELETE FROM rows", "statement is not readonly", 400)],
        "POST /v1/subscriptions": [
            follow(SUBSCRIPTIONS, FOLLOWED, *BEGINS, [WRITE], r'"insert",\d+,\[NUMBER,"x"\],1\]'),
            follow(SUBSCRIPTIONS, 'WITH w AS (SELECT * FROM "rows") SELECT count(*) FROM w WHERE id = NUMBER', "columns", r"\[0\]", "eoq",
                   [WRITE], r'"update",1,\[1\],1\]'),
            python("dict(next(client.subscribe('SELECT count(*) FROM rows')).rows)", r'^{"1": \[\d+\]}$'),
        ],
        "GET /v1/subscriptions/{id}": [
            ask(f"GET /v1/subscriptions/{NOBODY}", has="could not find subscription", status=404), survives_crash],
        "POST /v1/updates/{table}": [follow(UPDATES, None, [WRITE], r'^{"notify":\["update",\[NUMBER\]\]}$'),
                                     python("repr(next(client.updates('rows')))", "Listening")],
        "POST /v1/table_stats": [
            ask("POST /v1/table_stats", {"tables": ["rows", "nothing", "sqlite_schema"]},
                r'"total_row_count":[1-9]\d*,"invalid_tables":\["nothing","sqlite_schema"\]'),
            python("client.table_stats('shared').total_row_count", "^1$")],
        "GET /v1/health": [idle, ask("GET /v1/health", has=r'"gaps":0,"members":3,"p99_lag":\d'), python("client.health().members", "^3$")],
        "POST /v1/migrations": ask("POST /v1/migrations", ["CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY)"], status=404),
    },
    "Parameters": {
        "`timeout` of transactions": [
            ask(f"{TRANSACTIONS}?timeout=0", [WRITE]), ask(f"{TRANSACTIONS}?timeout=0.1", [ENDLESS], "interrupted", 500)],
        "`timeout` of queries": [ask(f"{QUERIES}?timeout=0", "SELECT 1"), ask(f"{QUERIES}?timeout=0.1", ENDLESS, "interrupted")],
        "from": [goes_on, follow(f"{SUBSCRIPTIONS}?from=99", "SELECT count(*) FROM rows", "error.*99")],
        "skip_rows": follow(f"{SUBSCRIPTIONS}?skip_rows=true", FOLLOWED, [WRITE], r'^{"change":\["insert",\d+,\[NUMBER,"x"\],1\]}$'),
        "gaps": [ask("GET /v1/health?gaps=0"), ask("GET /v1/health?gaps=-1", status=503)],
        "max_queue": [ask("GET /v1/health?max_queue=100000"), ask("GET /v1/health?max_queue=x", status=400)],
        "p99_lag": [ask("GET /v1/health?p99_lag=1000"), unhealthy("p99_lag=-1")],
        "queue_size": ask("GET /v1/health?p99_lag=-1&queue_size=100000"),
        "failure_status": ask("GET /v1/health?gaps=-1&failure_status=418", status=418),
    },
    "Headers": {
        "content-type": ask(QUERIES, "SELECT 1", status=415, headers=["content-type: text/plain"]),
        "authorization": [ask(QUERIES, "SELECT 1", node=2), ask(QUERIES, "SELECT 1", status=400, headers=["authorization: Basic eA=="])],
        "x-corrosion-requested-endpoint-name": [
            ask(QUERIES, "SELECT 1", status=status, headers=[f"x-corrosion-requested-endpoint-name: {name}"], node=2)
            for name, status in (("east", 200), ("west", 421))],
        "corro-query-id": [
            follow(SUBSCRIPTIONS, FOLLOWED, head="corro-query-id: [0-9a-f-]{36}"), follow(UPDATES, None, head="corro-query-id: ")],
        "corro-query-hash": follow(SUBSCRIPTIONS, FOLLOWED, head="corro-query-hash: [0-9a-f]{16}"),
    },
    "Statements and values": {
        '"SQL"': ask(QUERIES, "SELECT 5", r"\[5\]"),
        '["SQL", [1, "x"]]': ask(QUERIES, ["SELECT ?2, ?1", [1, "x"]], r'\["x",1\]'),
        '["SQL", {":a": 1}]': ask(QUERIES, ["SELECT :a", {":a": 5}], r"\[5\]"),
        '{"query": "SQL", "params": [1]}': ask(QUERIES, {"query": "SELECT ?", "params": [5]}, r"\[5\]"),
        '{"query": "SQL", "named_params": {":a": 1}}': ask(QUERIES, {"query": "SELECT :a", "named_params": {":a": 5}}, r"\[5\]"),
        "null": value(None, "null"),
        "true": value(True, "integer", 1),
        "12": value(12, "integer"),
        "1.5": [value(1.5, "real"), value(1.0, "real")],
        '"x"': value("x", "text"),
        "[0, 255]": [value([0, 255], "blob"), python("client.query('SELECT ?', [bytes([0, 255])]).one()", r"\[0, 255\]")],
        '{"a": 1}': value({"a": 1}, "text", '{"a": 1}'),
        '["a"]': value(["a"], "text", '["a"]'),
        "TEXT that is not UTF-8": ask(QUERIES, "SELECT CAST(x'61ff' AS TEXT)", r'\["a\ufffd"\]'),
        "text after the JSON value": ask(QUERIES, b'"SELECT 1" x', "after the value", 400),
        "a body of any size": ask(QUERIES, ["SELECT ?", ["x" * 65536]], status=413),
    },
    "Events": {
        '{"columns":["id"]}': follow(SUBSCRIPTIONS, FOLLOWED, BEGINS[0]),
        '{"row":[1,["x"]]}': ask(QUERIES, "SELECT 'x'", r'\n{"row":\[1,\["x"\]\]}\n'),
        '{"eoq":{"time":0.1,"change_id":0}}': [
            follow(SUBSCRIPTIONS, FOLLOWED, *BEGINS),
            # A millisecond at least.
            ask(QUERIES, "SELECT sum(value) FROM generate_series(1, 300000)", r'"time":(0\.\d?\d?[1-9]|[1-9][\d.]*})')],
        '{"change":["insert",2,["x"],1]}': follow(
            SUBSCRIPTIONS, FOLLOWED, *BEGINS, [WRITE], r'^{"change":\["insert",\d+,\[NUMBER,"x"\],1\]}$',
            ["UPDATE rows SET payload = 'y' WHERE id = NUMBER"], r'"update",\d+,\[NUMBER,"y"\],2\]',
            [DELETE], r'"delete",\d+,\[NUMBER,"y"\],3\]'),
        '{"notify":["update",[1]]}': follow(UPDATES, None, [WRITE], r'"update",\[NUMBER\]', [DELETE], r'"delete",\[NUMBER\]'),
        '{"error":"…"}': ask(f"{QUERIES}?timeout=0.1", ENDLESS, r'\n{"error":"interrupted"}\n$'),
    },
    "Tables": {
        "crsql_changes": [
            sql(f"SELECT {CELLS} FROM crsql_changes WHERE \"table\" = 'shared' AND db_version > 0 AND site_id = crsql_site_id()",
                r'^\[\["shared", \[.*\], "value", 1, 1, \d+, \[.*\], 1, \d, "\d+"\]'),
            sql("SELECT count(*) FROM crsql_changes WHERE cid = '-1' AND \"table\" = 'shared'", r"\[\[1\]\]"),
        ],
        "crsql_db_versions": sql("SELECT db_version, length(site_id) FROM crsql_db_versions", r"\[\[\d+, 16\], \[\d+, 16\]\]"),
        "crsql_site_id": sql("SELECT site_id = crsql_site_id() FROM crsql_site_id WHERE ordinal = 0", r"\[\[1\]\]"),
        "crsql_master": sql("SELECT value FROM crsql_master WHERE key = 'crsqlite_version'", r"\[\[\d{6}\]\]"),
        "crsql_tracked_peers": sql("SELECT site_id, version, seq, tag, event FROM crsql_tracked_peers", r"^\[\]$"),
        "TABLE__crsql_pks": sql("SELECT name, __crsql_key > 0 FROM shared__crsql_pks ORDER BY name", r'\["deleted", 1\], \["kept", 1\]'),
        "TABLE__crsql_clock": sql(
            "SELECT name, col_name, col_version, site_id FROM shared__crsql_clock JOIN shared__crsql_pks ON key = __crsql_key ORDER BY 1",
            r'\["deleted", "-1", 2, 0\].*\["kept", "value", 1, 0\]'),
        "__corro_bookkeeping_gaps": sql('SELECT actor_id, start, "end" FROM __corro_bookkeeping_gaps', r"^\[\]$"),
        "__corro_seq_bookkeeping": sql(
            "SELECT site_id, db_version, start_seq, end_seq, last_seq, ts FROM __corro_seq_bookkeeping", r"^\[\]$"),
        "__corro_buffered_changes": sql(f"SELECT {CELLS} FROM __corro_buffered_changes", r"^\[\]$"),
        "__corro_members": sql(
            "SELECT length(actor_id), address, foca_state ->> 'state', rtt_min >= 0, updated_at > 1700000000 FROM __corro_members",
            r'^\[\[16, "127.0.0.1:\d+", "Alive", (1|null), 1\], \[16, .*\]\]$'),
        "__corro_schema": sql(
            "SELECT type, name, sql, source FROM __corro_schema WHERE tbl_name = 'rows'", '"index", "rows_node".*"table", "rows"'),
        "__corro_state": [
            sql("SELECT key, value FROM __corro_state", r'\["schema_version", 2\]'),
            ask(TRANSACTIONS, ["SELECT * FROM __corro_state"], "not available in transactions", 500),
            ask(SUBSCRIPTIONS, "SELECT * FROM __corro_state", status=400),
            *[schema(f"CREATE TABLE {name} (id INTEGER NOT NULL PRIMARY KEY);", name) for name in ("__corro_a", "crsql_a", "a__crsql_a")],
        ],
    },
    "Functions": {
        "crsql_site_id()": sql("SELECT length(crsql_site_id())", r"\[\[16\]\]"),
        "crsql_db_version()": [
            sql("SELECT crsql_db_version() > 0", r"\[\[1\]\]"), ask(SUBSCRIPTIONS, "SELECT crsql_db_version() FROM rows", status=400)],
        **{f"crsql_{name}_db_version()": [
            ask(TRANSACTIONS, [WRITE, f"SELECT crsql_{name}_db_version()"], r'"rows":\[\[(\d+)\]\].*"version":\1\b'),
            ask(QUERIES, f"SELECT crsql_{name}_db_version()", "only inside a transaction", 400)] for name in ("next", "peek_next")},
        "corro_json_contains(selector, object)": sql(
            """SELECT corro_json_contains('{"a":{"b":1}}', '{"a":{"b":1,"c":2}}'), corro_json_contains('{"a":1}', '{"a":1.0}')""",
            r"\[\[1, 0\]\]"),
        "generate_series(start, stop, step)": sql("SELECT value FROM generate_series(1, 5, 2)", r"\[\[1\], \[3\], \[5\]\]"),
        "unnest(list, …)": sql("SELECT value0, value1 FROM unnest('[1,2]', '[\"a\"]')", r'\[\[1, "a"\], \[2, null\]\]'),
        "corro_unnest(list, …)": sql("SELECT value0 FROM corro_unnest('[3]')", r"\[\[3\]\]"),
        **{name: sql(f"SELECT {call}", re.escape(json.dumps([[value]]))) for name, (call, value) in NEWER.items()},
        "ANALYZE": ask(TRANSACTIONS, ["ANALYZE"], '"version":null'),
    },
    "Configuration": {
        "db.path": [holds(lambda cluster: all((agent.directory / "patina.db").exists() for agent in cluster.agents)),
                    effects.starts_as_corrosion],
        "db.schema_paths": ask(QUERIES, "SELECT count(*) FROM rows", node=2),
        "db.subscriptions_path": holds(lambda cluster: any((cluster.agents[1].directory / "subscriptions").iterdir())),
        "db.cache_size_kib": refuses("db.cache_size_kib", '"much"'),
        "api.bind_addr": second_port(2),
        "api.addr": second_port(3),
        "api.endpoint_name": ask(QUERIES, "SELECT 1", status=421, headers=["x-corrosion-requested-endpoint-name: west"], node=3),
        "api.pg": postgres_port,
        "api.authorization.bearer-token": open_door(2),
        "api.authz.bearer": open_door(3),
        "gossip.bind_addr": known(2),
        "gossip.addr": known(3),
        "gossip.external_addr": refuses("gossip.external_addr", '"nowhere"'),
        "gossip.client_addr": effects.calls_from_client_address,
        "gossip.bootstrap": [known(2), refuses("gossip.bootstrap", '["not a host"]'), effects.asks_name_server],
        "gossip.plaintext": [refuses("gossip.plaintext", "true"), effects.starts_as_corrosion],
        "gossip.tls.cert_file": refuses("gossip.tls.cert_file", '"/no-certificate"'),
        "gossip.tls.key_file": refuses("gossip.tls.key_file", '"/no-key"'),
        "gossip.tls.ca_file": refuses("gossip.tls.ca_file", '"/no-authority"'),
        "gossip.tls.insecure": refuses("gossip.tls.insecure", '"perhaps"'),
        "gossip.tls.client.cert_file": refuses("gossip.tls.client.cert_file", '"/no-certificate"'),
        "gossip.tls.client.key_file": refuses("gossip.tls.client.key_file", '"/no-key"'),
        "gossip.member_id": refuses("gossip.member_id", '"seven"'),
        "gossip.compression": refuses("gossip.compression.level", "23"),
        "gossip.max_mtu": refuses("gossip.max_mtu", "5"),
        "gossip.idle_timeout_secs": refuses("gossip.idle_timeout_secs", '"long"'),
        "gossip.disable_gso": refuses("gossip.disable_gso", '"perhaps"'),
        "perf.wal_threshold_mb": refuses("perf.wal_threshold_mb", "-1"),
        "perf.sql_tx_timeout": refuses("perf.sql_tx_timeout", "-1"),
        "perf.min_sync_backoff": effects.rests_between_comparisons,
        "perf.max_sync_backoff": effects.reads("perf.max_sync_backoff", '"long"'),
        "perf.partial_retry_backoff": effects.reads("perf.partial_retry_backoff", "-1"),
        "reaper.tables": effects.forgets_deletions,
        "reaper.check_interval": effects.forgets_deletions,
        "reaper.row_limit": effects.forgets_deletions,
        "reaper.check_orphaned_pks": effects.forgets_deletions,
        "`\"30\"` for a number, `\"yes\"` for true, 1.5 for 2, 5 for a text": effects.starts_as_corrosion,
        "telemetry.prometheus": scrapes.answers,
        "telemetry.open-telemetry": command(
            "config", "check", node=2, environment={"OTEL_EXPORTER_OTLP_ENDPOINT": "http://user@127.0.0.1"},
            has="tracing is off: OTEL_EXPORTER_OTLP_ENDPOINT"),
        "consul.client": refuses("consul.client.address", '"nowhere"'),
        "admin.uds_path": admin("Ping", "Success", node=2),
        "admin.path": admin("Ping", "Success", node=3),
        "log.format": holds(lambda cluster: all(map(json.loads, cluster.agents[1].log_text().splitlines()))),
        "log.colors": refuses("log.colors", '"many"'),
        "`DB__PATH`, `API__BIND_ADDR`…": command(
            "query", WHERE, node=3, has="/node-1/", environment={"API__BIND_ADDR": "{1}"}),
    },
    "Command line": {
        "-c": command("-c", "{0}/config.toml", "query", "SELECT 4", has="^4\n$"),
        "--config": command("query", "SELECT 4", "--config", "{0}/config.toml", has="^4\n$"),
        "--api-addr": command("query", WHERE, "--api-addr", "{1}", node=3, has="/node-1/"),
        "--db-path": command("--db-path", "{0}/nothing.db", "backup", "{0}/copied.db", code=1, has="nothing.db"),
        "--admin-path": command("reload", "--admin-path", "{0}/nothing.sock", code=1, has="nothing.sock"),
        "--version": [command("--version", has=r"^\d+\.\d+\.\d+"), as_corrosion("--version", has="corrosion 0.2.0-beta.0\n")],
        "log lines": as_corrosion("exec", "DELETE FROM shared WHERE 0", has=" INFO corrosion: Rows affected: 0\n"),
        "agent": holds(lambda cluster: all(agent.process.poll() is None for agent in cluster.agents)),
        "query": command("query", "SELECT 1.0, NULL, x'00ff', 'a b'", has=r"^1\|\|x'00ff'\|a b\n$"),
        "query --columns": command("query", "SELECT 1 AS a, 2 AS b", "--columns", has=r"^a\|b\n1\|2\n$"),
        "query --timer": command("query", "SELECT 1", "--timer", has=r"^1\ntime: [\d.e-]+s\n$"),
        "query --timeout": command("query", ENDLESS, "--timeout", "1", code=1, has="interrupted"),
        "query --param": command("query", "SELECT ?, ?", "--param", "a", "--param", "b", has=r"^a\|b\n$"),
        "exec": command("exec", "UPDATE shared SET value = 2", has="Rows affected: 1"),
        "exec --param": command("exec", "DELETE FROM shared WHERE name = ?", "--param", "nobody", has="Rows affected: 0"),
        "exec --timer": command("exec", "DELETE FROM shared WHERE 0", "--timer", has=r"Run Time: real [\d.e-]+"),
        "exec --timeout": command("exec", "UPDATE shared SET value = 1", "--timeout", "60", has="Rows affected: 1"),
        "reload": command("reload"),
        "backup": command("backup", "{0}/backup.db"),
        "restore": command("restore", "{0}/backup.db", *ELSEWHERE),
        "restore --actor-id": command("restore", "{0}/backup.db", "--actor-id", NOBODY, *ELSEWHERE),
        # This keeps the ID that the previous check has set.
        "restore --self-actor-id": command("restore", "{0}/backup.db", "--self-actor-id", *ELSEWHERE),
        "cluster members": [
            command("cluster", "members", has='(?s)("addr": ?"127.*){3}'), as_corrosion("cluster", "members", has=r"({\n( [^\n]*\n)+}\n){2}")],
        "cluster membership-states": as_corrosion("cluster", "membership-states", has=r' INFO [^\n]*\n(.*?"state": "Alive"\n}\n){2}'),
        "cluster rejoin": command("cluster", "rejoin", node=2, has="rejoining the cluster"),
        "cluster set-id": as_corrosion("cluster", "set-id", "0", has=r" INFO corrosion::admin: setting new cluster id: 0 [^\n]*\n"),
        "sync generate": as_corrosion("sync", "generate", has=r' INFO [^\n]*\n{\n  "actor_id".*"partial_need": {}\n}\n'),
        "sync check-bookie-consistency": as_corrosion("sync", "check-bookie-consistency", has=r' INFO [^\n]*\n{.*"ok": true.*}\n'),
        "sync reconcile-gaps": as_corrosion("sync", "reconcile-gaps", has=" INFO corrosion::admin: reconciling gaps for 0 actors.*"),
        "sync process-buffered-changes": command("sync", "process-buffered-changes", NOBODY, "1", code=1, has="not fully buffered"),
        "actor version": own_version,
        "subs list": as_corrosion("subs", "list", has=r'\[\n  {\n    "hash": .*\]\n'),
        "subs info": subscription,
        "log set": [command("log", "set", "info"), command("log", "set", "a=b=c", code=1, has="a=b=c")],
        "log reset": command("log", "reset"),
        "tls ca generate": certificate(0, "tls", "ca", "generate"),
        "tls server generate": certificate(1, "tls", "server", "generate", "127.0.0.1"),
        "tls client generate": certificate(2, "tls", "client", "generate"),
        "db lock": command("db", "lock", "sh -c 'echo held; exit 3'", code=3, has="^held\n$"),
        "db sample-changes": command("db", "sample-changes", "--out", "{0}/samples", "--limit", "1", has="wrote 1 change samples"),
        "reload-dicts": as_corrosion("reload-dicts", has=r".*\(0 decoder dicts\).*Successfully reloaded.*"),
        "template": command("template", "{0}/config.toml:{0}/copied.toml", "--dry-run", has=r"\+\[api\]"),
        "template --once": command("template", "{0}/none.rhai:{0}/none", "--once", code=1, has="none.rhai"),
        "consul sync": consul_sync,
        "plumtree stats": command("plumtree", "stats", has='"known_peers": 2'),
    },
    "Admin socket": {
        '"Ping"': admin("Ping", "Success"),
        '"Reload"': admin("Reload", "Log.*schema", "Success"),
        '{"Cluster":"Members"}': admin({"Cluster": "Members"}, *['"addr": "127.0.0.1:'] * 3, "Success"),
        '{"Cluster":"MembershipStates"}': admin({"Cluster": "MembershipStates"}, *['"state": "Alive"'] * 3, "Success"),
        '{"Cluster":"Rejoin"}': admin({"Cluster": "Rejoin"}, "Log.*join", "Success", node=2),
        '{"Sync":"Generate"}': admin({"Sync": "Generate"}, '"actor_id".*"heads".*"need".*"partial_need"', "Success"),
        '{"Sync":"CheckBookieConsistency"}': admin({"Sync": "CheckBookieConsistency"}, '"ok": true', "Success"),
        '{"Log":{"Set":{"filter":"debug"}}}': [
            admin({"Log": {"Set": {"filter": "debug"}}}, "Success"), admin({"Log": {"Set": {"filter": "a=b=c"}}}, "Error.*a=b=c")],
        '{"Log":"Reset"}': admin({"Log": "Reset"}, "Success"),
        '{"Sync":"ReconcileGaps"}': admin({"Sync": "ReconcileGaps"}, "Log.*version bookkeeping", "Success"),
        '{"Sync":{"ProcessBufferedChanges":…}}': admin(
            {"Sync": {"ProcessBufferedChanges": {"actor_id": NOBODY, "version": 1, "chunk_size": 1}}}, "Error.*not fully buffered"),
        '{"Actor":{"Version":…}}': admin({"Actor": {"Version": {"actor_id": NOBODY, "version": 1}}}, "Error.*no version of"),
        '{"Cluster":{"SetId":3}}': admin({"Cluster": {"SetId": 0}}, "Log.*stays in cluster 0", "Success", node=3),
        '{"Subs":"List"}': admin({"Subs": "List"}, '"id".*"hash".*"sql".*"ms_per_sec_cost"', "Success"),
        '{"Subs":{"Info":…}}': admin({"Subs": {"Info": {"id": NOBODY}}}, "Error.*unknown subscription"),
        '{"Plumtree":"Stats"}': admin({"Plumtree": "Stats"}, r'"eager_peers": \["\S+", "\S+"\].*"known_peers": 2', "Success"),
        '"ReloadDicts"': admin("ReloadDicts", "Log.*dict_dir: 0", "Success"),
        "an invalid frame": admin("Nope", "Error.*not a known command"),
    },
    "Metrics": {name: scrapes.as_listed(name) for name in scrapes.OF_CORROSION},
    "The agent": {
        "a path of `db.schema_paths` does not exist": [refuses("db.schema_paths", '["/no-schema"]'), effects.starts_as_corrosion],
        "a schema file has an error": [schema("\n\nCREATE TABL t;", r"wrong\.sql:3"), effects.starts_as_corrosion],
        "a second agent opens the same database": holds(
            lambda cluster: ends(cluster, configured(cluster).replace("other.db", "patina.db"), "another agent") is None),
        "SIGTERM, SIGINT": signals,
        "another program reads, checks or copies the file with SQLite": other_programs,
    },
}


def rows():
    """The tables of the page: section, names, what Patina does. A first cell of nothing but code names each of its pieces."""
    for part in PAGE.read_text().split("\n## ")[1:]:
        section, table = part.split("\n", 1)[0], part.partition("\n|---")[2].splitlines()[1:]
        for line in itertools.takewhile(lambda line: line.startswith("| "), table):
            cells = line[2:-2].split(" | ")
            yield section, re.findall("`([^`]+)`", cells[0]) if re.fullmatch("`[^`]+`(, `[^`]+`)*", cells[0]) else cells[:1], cells[-1]


def test_page(workspace):
    """Three agents pass every check, and the page lists exactly those keys as having no effect about which the agents warn."""
    cluster, problems = Cluster(workspace), []
    log = "\n".join(agent.log_text() for agent in cluster.agents[1:])
    warned = tuple(re.findall(r"(?:section \[)?([\w.-]+)\]? is accepted, but has no effect", log))
    for section, checks in CHECKS.items():
        for name, found in checks.items():
            try:
                for verify in found if isinstance(found, list) else [found]:
                    verify(cluster)
            except Failure as failure:
                problems.append(f"{section}, {name}: {failure}")
    # Templates have tests of their own.
    listed = [(section, name, text) for section, names, text in rows() if section != "Templates" for name in names]
    # The agents ran with every key, so one without an effect needs no check of its own.
    idle_keys = {name for _, name, text in listed if text.startswith("No effect")}
    problems += [f"{section}, {name}: a row, and no check" for section, name, _ in listed if name not in {*CHECKS[section], *idle_keys}]
    keys = sorted({*CHECKS["Configuration"], *idle_keys})
    problems += [f"{key}: the page and the agent disagree on its effect" for key in keys if key.startswith(warned) != (key in idle_keys)]
    prefixes = tuple(f"{key}." for key in keys)
    problems += [f"{key}: a key of Corrosion, and no check" for key in sorted(cluster.keys) if not f"{key}.".startswith(prefixes)]
    check(not problems, "\n".join(problems))
