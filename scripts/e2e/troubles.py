"""Each trouble is caused for real at one of three hosts: log, status, page, `patina status` and Prometheus's rule all have to say it."""

import contextlib
import itertools
import json
import re
import socket
import subprocess
import threading
from collections.abc import Iterator

import namespaces
from support import SCHEMA, Workspace, check, check_equal, needs_root, nightly, nightly_dependency, run, wait_until
from watched import DATABASE, PATIENCE, Member, Watched, socket_beside, watched

# An agent with a short threshold looks at itself more often.
BRISK = "subscriber_secs = 2\n"


def rows(first: int, last: int) -> str:
    return f"WITH n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {last}) INSERT INTO rows (id) SELECT i FROM n"


def check_told(member: Member, kind: str, words: str, viewer: Member | None = None) -> None:
    """The agent names a trouble, and the page and `patina status` show it at `viewer`, or else at the first host."""
    viewer = viewer or member.cluster.first
    wait_until(lambda: any(words in line for line in member.logged("health problem: ", kind)), PATIENCE,
               f"{member.name} logs {words!r}", 0.1)
    problems = member.get("/v1/status")["problems"]
    check(any(words in problem for problem in problems), f"problems of {member.name}: {problems}")

    def is_on_page() -> bool:
        told = [each for host in viewer.get("/v1/cluster")["hosts"] if host["name"] == member.name for each in host["problems"]]
        return any(each["kind"] == kind and words in each["text"] and each["since"] for each in told)

    wait_until(is_on_page, PATIENCE, f"the page of {viewer.name} says {words!r} of {member.name}", 0.2)
    text = " ".join(viewer.cli("status").split())
    check(words in text and member.name in text, f"`patina status` at {viewer.name} does not say {words!r}: {text}")


def check_over(member: Member, kind: str) -> None:
    """The log says that each trouble of a kind has ended that it has said to begin."""

    def is_over() -> bool:
        return len(member.logged("health problem resolved", kind)) == len(member.logged("health problem: ", kind))

    # Asked, the agent need not wait for its next look.
    wait_until(lambda: not member.get("/v1/status")["problems"] and is_over(), PATIENCE, f"{member.name} is well again", 0.2)


def check_alerts(cluster: Watched, name: str, member: Member | None, *others: str) -> None:
    """The rule fires, and no other one has been about to."""
    cluster.wait_for_alert(name, member)
    check_equal(cluster.alerts_so_far() - set(others), {name}, "alerts")


@contextlib.contextmanager
def writing(member: Member) -> Iterator[None]:
    """Rows are added all the while."""
    stop = threading.Event()

    def write() -> None:
        for first in itertools.count(0, 10):
            member.execute(rows(first, first + 9))
            if stop.wait(0.05):
                return

    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(PATIENCE)


@nightly
@needs_root
def test_a_certificate_runs_out(workspace: Workspace) -> None:
    """A host gets a certificate that was made 360 days ago, one for another host, an authority that ends, and good ones."""
    with watched(workspace) as cluster:
        cluster.start(BRISK)
        last = cluster.last
        last.certify(last.host.address, before=("faketime", "-f", "-360d"))
        last.cli("reload")
        check_told(last, "certificate", "(gossip.tls.cert_file) expires at")
        check_alerts(cluster, "PatinaCertificate", last)
        last.certify(cluster.first.host.address)
        last.cli("reload")
        wait_until(lambda: f"advertised address {last.host.address}" in str(last.logged("health problem: ", "certificate")), PATIENCE,
                   "it objects")
        last.certify(last.host.address)
        old, authority = workspace.directory / "old", cluster.network.shared / "ca_cert.pem"
        old.mkdir()
        run(["faketime", "-f", "-1820d", workspace.patina, "tls", "ca", "generate"], cwd=old)
        good, ending = authority.read_text(), (old / "ca_cert.pem").read_text()
        authority.write_text(ending + good)
        run([workspace.patina, "tls", "server", "generate", last.host.address], cwd=old)
        for name in ("server_cert.pem", "server_key.pem"):
            (last.folder / name).write_text((old / name).read_text())
        last.cli("reload")
        check("(gossip.tls.ca_file) expires at" in str(last.get("/v1/status")["problems"]), "an authority that ends is not named")
        last.certify(last.host.address)
        last.cli("reload")
        check_over(last, "certificate")


@nightly
@needs_root
def test_a_disk_fills(workspace: Workspace) -> None:
    """Another file takes most of a small disk."""
    with watched(workspace) as cluster:
        last = cluster.last
        last.host.shell("mount -o remount,size=320m /var/lib/patina")
        cluster.start(BRISK)
        last.host.shell("fallocate -l 100M /var/lib/patina/filler")
        check_told(last, "disk", f"the disk of {DATABASE} has only")
        check_alerts(cluster, "PatinaDisk", last)
        last.host.shell("rm /var/lib/patina/filler")
        check_over(last, "disk")


@nightly
@needs_root
def test_a_clock_jumps(workspace: Workspace) -> None:
    """libfaketime sets one agent's clock forward by an hour. It names the jump, and who gets its writes that the clocks are apart."""
    with watched(workspace) as cluster:
        first, last = cluster.first, cluster.last
        offset = last.folder / "offset"
        offset.write_text("+0\n")
        last.host.shell("mkdir /dev/shm")
        faking = (f"FAKETIME_TIMESTAMP_FILE={last.inside}/offset", "FAKETIME_CACHE_DURATION=1", "FAKETIME_DONT_FAKE_MONOTONIC=1")
        # By way of the command: the library alone adds to the environment, and Swift then finds no arguments.
        cluster.start(BRISK, ("faketime", "-m", "-f", "+0", "env", "-u", "FAKETIME", "FAKETIME_FORCE_MONOTONIC_FIX=0", *faking))
        offset.with_suffix(".new").write_text("+1h\n")
        offset.with_suffix(".new").replace(offset)
        check_told(last, "clock", "jumped forward by 60 min")
        check_equal(first.logged("health problem: "), [], "troubles of a host that has had no write from the future")
        last.execute(rows(1, 1))
        check_told(first, "clock", "writes from host-3 are dated 60 min ahead")
        check_alerts(cluster, "PatinaClock", last)


@nightly
@needs_root
def test_a_host_is_cut_off(workspace: Workspace) -> None:
    """What one host and the two others send each other is lost, while Prometheus reaches all."""
    with watched(workspace) as cluster:
        cluster.start(BRISK)
        first, last = cluster.first, cluster.last
        ways = [way for other in cluster.members[:2] for way in ((other.host, last.host), (last.host, other.host))]
        for source, target in ways:
            source.shell(f"ip neighbour replace {target.address} lladdr 02:00:00:00:00:99 dev eth0")
        check_told(last, "cut_off", "no other member responds", viewer=last)
        wait_until(lambda: "host-3 has been down since" in str(first.logged("health problem: ", "cut_off")), PATIENCE,
                   "the others log it", 0.1)
        check("host-3 has been down since" in str(first.get("/v1/status")["problems"]), "the others name it")
        down = [item["name"] for each in first.get("/v1/cluster")["attention"] if each["kind"] == "down" for item in each["items"]]
        check_equal(down, ["host-3"], "who is down, on the page of another host")
        check(re.search(r"host-3 .*\bdown\b", first.cli("status")), f"`patina status` at another host: {first.cli('status')}")
        check_alerts(cluster, "PatinaHostCutOff", None)
        for source, target in ways:
            source.shell(f"ip neighbour delete {target.address} dev eth0")
        last.cli("cluster", "rejoin")
        check_over(last, "cut_off")


@nightly
@needs_root
def test_a_host_is_behind(workspace: Workspace) -> None:
    """Another program keeps a host's database locked while the others write."""
    with watched(workspace) as cluster:
        cluster.start("behind_secs = 2")
        last = cluster.last
        program = last.host.spawn("sqlite3", DATABASE, stdin=subprocess.PIPE)
        program.stdin.write(b".timeout 30000\nBEGIN IMMEDIATE; SELECT 'locked';\n")
        program.stdin.flush()
        check_equal(namespaces.Lines(program).next(), "locked", "what the other program says")
        cluster.first.execute(rows(1, 10))
        check_told(last, "behind", "replication lag on this host")
        check_alerts(cluster, "PatinaHostBehind", last, "PatinaOtherTrouble")
        # The store gives up on the rows after a while, and they are fetched again.
        check_told(last, "other", "database is locked")
        wait_until(lambda: cluster.query("patina_behind_seconds > 7"), PATIENCE, "it falls further behind", 0.2)
        check_equal(last.logged("health problem resolved", "behind"), [], "ends of the trouble while the rows are lacking")
        program.stdin.close()
        check_over(last, "behind")
        check_equal(last.scalar("SELECT count(*) FROM rows"), 10, "rows of who is no longer behind")


@nightly
@needs_root
def test_a_table_grows(workspace: Workspace) -> None:
    """A program adds rows and deletes none."""
    with watched(workspace) as cluster:
        cluster.start(BRISK + "table_rows = 100\ntable_growth_secs = 3")
        with writing(cluster.first):
            check_told(cluster.last, "growing_table", "the table rows has grown")
            check_alerts(cluster, "PatinaTableGrows", None)
        check_over(cluster.last, "growing_table")


@nightly
@needs_root
def test_a_subscriber_is_slow(workspace: Workspace) -> None:
    """A program subscribes, and stops reading."""
    with watched(workspace) as cluster:
        cluster.start("subscriber_secs = 1")
        last = cluster.last
        with socket_beside(last.host.process) as listener:
            subscribe(listener, "SELECT id, hex(zeroblob(20000)) FROM rows")
            cluster.first.execute(rows(1, 300))
            check_told(last, "slow_subscriber", "does not keep up")
            check_alerts(cluster, "PatinaSlowSubscriber", last)
        check_over(last, "slow_subscriber")


def subscribe(listener: socket.socket, query: str) -> None:
    """Returns when the rows have come. The listener has little room for what it does not read."""
    body = json.dumps(query)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    listener.settimeout(PATIENCE)
    listener.connect(("127.0.0.1", 8080))
    head = f"POST /v1/subscriptions HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n"
    listener.sendall((head + body).encode())
    received = b""
    while b'"eoq"' not in received:
        check(more := listener.recv(4096), f"the subscription has ended: {received!r}")
        received += more


@nightly
@needs_root
def test_no_table_takes_a_row(workspace: Workspace) -> None:
    """One host lacks a table, and then has it with a column that refuses what was written."""
    with watched(workspace) as cluster:
        last, table = cluster.last, "CREATE TABLE notes (id INTEGER PRIMARY KEY NOT NULL, text TEXT{});"
        for member in cluster.members[:2]:
            (member.folder / "schema.sql").write_text(SCHEMA + table.format(""))
        cluster.start(BRISK)
        cluster.first.execute("INSERT INTO notes VALUES (1, NULL)")
        check_told(last, "unapplied", "for a table or column")
        check_alerts(cluster, "PatinaRowsNotTaken", last)
        (last.folder / "schema.sql").write_text(SCHEMA + table.format(" NOT NULL DEFAULT ''"))
        last.cli("reload")
        check_told(last, "unapplied", "fit this node's tables", viewer=last)
        cluster.first.execute("UPDATE notes SET text = 'fits'")
        check_over(last, "unapplied")


@nightly
@needs_root
def test_rows_differ(workspace: Workspace) -> None:
    """`sqlite3` changes a row behind the guards of one agent, and an audit finds it."""
    with watched(workspace) as cluster:
        cluster.start(BRISK)
        last = cluster.last
        cluster.first.execute(rows(1, 10))
        for member in cluster.members:
            wait_until(lambda member=member: member.scalar("SELECT count(*) FROM rows") == 10, PATIENCE, f"{member.name} has the rows")
        last.host.run("sqlite3", DATABASE, ".timeout 30000", ".dbconfig enable_trigger off", "UPDATE rows SET number = 7 WHERE id = 3")
        last.cli("cluster", "audit")
        check_told(last, "differing_rows", "rows on this host differed")
        check_alerts(cluster, "PatinaRowsDiffer", last)


@nightly
@needs_root
def test_the_dashboard_has_data(workspace: Workspace) -> None:
    """Every query of the dashboard is answered with numbers, and the two rules fire that no other test here is about."""
    dashboard = json.loads((workspace.root / "packaging/monitoring/dashboard.json").read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    choices = [re.fullmatch(r"label_values\((.+), (\w+)\)", each["query"]) for each in dashboard["templating"]["list"][1:]]
    queries += [f'count by ({choice[2]}) ({choice[1]})' for choice in choices]
    check(len(queries) > 15, f"the dashboard has few queries: {queries}")
    with watched(workspace) as cluster, socket_beside(cluster.first.host.process) as listener:
        cluster.start(BRISK)
        subscribe(listener, "SELECT name FROM shared")
        cluster.last.cli("table", "pause", "shared")

        def has_numbers(query: str) -> bool:
            for name, value in (("$job", "patina"), ("$instance", ".+"), ("$__rate_interval", "1m")):
                query = query.replace(name, value)
            return any(each["value"][1] != "NaN" for each in cluster.query(query))

        with writing(cluster.first):
            for query in queries:
                wait_until(lambda query=query: has_numbers(query), PATIENCE, f"Prometheus has numbers for {query}", 0.2)
        check_alerts(cluster, "PatinaOtherTrouble", cluster.last)
        cluster.last.daemon.stop()
        cluster.wait_for_alert("PatinaAgentSilent", cluster.last)


@nightly
def test_promtool(workspace: Workspace) -> None:
    """promtool finds that each rule fires when it should, and only then."""
    promtool = nightly_dependency("promtool")
    run([promtool, "test", "rules", "alerts.test.yml"], cwd=workspace.root / "packaging/monitoring", timeout=None)


def test_the_rules(workspace: Workspace) -> None:
    """Each alert rule has its test cases and its section of the manual, and each kind of health problem has a rule."""
    folder = workspace.root / "packaging/monitoring"
    rules, cases = (folder / "alerts.yml").read_text(), (folder / "alerts.test.yml").read_text()
    manual = (workspace.root / "docs/guides/troubleshooting.md").read_text()
    # Released rules link to explicit anchors, which must stay when a heading changes.
    sections = {anchor: title.lower().replace(" ", "-") for anchor, title in re.findall(r'<a id="(.+)"></a>\n\n## (.+)', manual)}
    found = re.findall(r"(?s)- alert: (\w+).+?for: (\d+)m.+?runbook_url: \S+#(\S+)", rules)
    check_equal(len(found), rules.count("- alert:"), "rules with a time and a link")
    for name, minutes, anchor in found:
        check(f"{name} fires" in cases and f"{name} is quiet" in cases, f"{name} lacks a case")
        check(anchor in sections and f"| [{name}](#{sections[anchor]}) | {minutes} min |" in manual, f"the manual has {name} otherwise")
    declared = re.findall(r'case (\w+)(?: = "(\w+)")?\n', (workspace.root / "Sources/Host/Basics/HealthProblem.swift").read_text())
    check_equal(sorted(re.findall(r'kind="(\w+)"', rules)), sorted(label or name for name, label in declared), "kinds that have a rule")
