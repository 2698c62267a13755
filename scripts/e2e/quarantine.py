"""Rows and templates that kill the agent, and the agent under systemd's watchdog. The faults are in crashing.c."""

import contextlib
import http.client
import json
import pathlib
import signal
import socket
import time
import uuid
from collections.abc import Callable, Sequence
from typing import Any

import shared_schema
from harness import SCHEMA, Agent, Client, Workspace, check, check_equal, free_ports, run, wait_for_equal_dumps, wait_until
from support.linking import shared_sqlite, with_system_sqlite

POISON = "INSERT INTO rows (id, payload) VALUES (13, 'POISON')"
POISONED_INDEX = "CREATE INDEX poisoned ON rows (cosh(id));"
RESTART_LIMIT = 3


class Victim(Agent):
    """An agent with a planted fault."""

    may_crash = True

    def __init__(self, workspace: Workspace, fault: str, bootstrap: Sequence[Agent] = (), schema: str = SCHEMA, lines: str = "") -> None:
        super().__init__(workspace, f"victim-{len(workspace.agents)}", bootstrap, schema=schema, lines=lines)
        library = workspace.directory / "crashing.so"
        if not library.exists():
            run(["clang", "-shared", "-fPIC", "-O1", "-o", library, pathlib.Path(__file__).with_name("crashing.c")])
        self.fault, self.waiting = self.directory / "fault", self.directory / "fault.waiting"
        self.fault.write_text(fault)
        self.environment = {"LD_PRELOAD": str(library), "PATINA_FAULT": str(self.fault), "SWIFT_BACKTRACE": "enable=no"}
        self.patina = with_system_sqlite(workspace)
        self.environment |= shared_sqlite(workspace)

    def status(self) -> dict[str, Any]:
        return self.client().request("GET", "/v1/status").json

    def quarantined(self) -> list[dict[str, Any]]:
        return json.loads(self.cli("quarantine", "list", "--json").stdout)["quarantined"]

    def ids(self) -> list[int]:
        return [row[0] for row in self.client().query("SELECT id FROM rows ORDER BY id")]

    def has_index(self, name: str) -> bool:
        return bool(self.client().query(f"SELECT 1 FROM sqlite_schema WHERE name = '{name}'"))

    def supervise(self, is_done: Callable[[], object] = lambda: True) -> list[int]:
        """Restarts the agent as systemd would, until it serves with something in quarantine. Returns its exit codes."""
        codes = []

        def serves() -> bool:
            if self.process.poll() is not None:
                codes.append(self.process.returncode)
                check(len(codes) <= RESTART_LIMIT, f"the agent keeps crashing: {codes}\n{self.log_end()}")
                self.start(wait=False)
            with contextlib.suppress(OSError, http.client.HTTPException):
                return any(text.startswith("quarantined: ") for text in self.status().get("problems", [])) and bool(is_done())
            return False

        wait_until(serves, 60, f"{self.name} serves and names what it has quarantined")
        return codes


def source_with_poison(workspace: Workspace) -> tuple[Agent, str]:
    """An agent with a poisoned version between harmless ones, and that version's id in a quarantine."""
    source = Agent(workspace, "source").start()
    source.client().execute("INSERT INTO rows (id) VALUES (1)")
    answer = source.client().execute(POISON)
    source.client().execute("INSERT INTO rows (id) VALUES (20)")
    return source, f"{uuid.UUID(answer['actor_id'])}/{answer['version']}"


def test_row(workspace: Workspace) -> None:
    """A broadcast row kills the agent. It serves again, says why, shows a gap, does not pass the version on as empty, and retries it."""
    source, metrics = Agent(workspace, "source").start(), free_ports(1)[0]
    victim = Victim(workspace, "segv", [source], lines=f'[telemetry.prometheus]\nbind_addr = "127.0.0.1:{metrics}"').start()
    workspace.wait_for_members([source, victim])
    answer = source.client().execute(POISON)
    source.client().execute("INSERT INTO rows (id) VALUES (20)")
    check_equal(victim.supervise(lambda: victim.ids() == [20]), [-signal.SIGSEGV] * 2, "exit codes")

    [entry] = victim.quarantined()
    found = (uuid.UUID(entry["actor"]).hex, entry["version"], entry["cause"])
    check_equal(found, (answer["actor_id"], answer["version"], "SIGSEGV"), "the entry")
    manual = (workspace.root / "docs/guides/quarantine.md").read_text()
    query = manual.split("```sql\n")[1].split("\n")[0].replace("ACTOR", entry["actor"]).replace("VERSION", str(entry["version"]))
    check(any(row[0] == "rows" and row[3] == "POISON" for row in source.client().query(query)), "the manual's query finds the row")
    check(f"patina debug quarantine retry {entry['id']}" in entry["problem"], entry["problem"])
    for text in (victim.status()["problems"], victim.log_text(), victim.cli("quarantine", "list").stdout):
        check(entry["problem"] in text, f"the reason is missing from {text}")
    check_equal(victim.client().request("GET", "/v1/health?gaps=0").status, 503, "health without gaps")
    check("\npatina_quarantined 1\n" in Client(metrics).request("GET", "/metrics").text, "the metric")
    wait_until(lambda: victim.client().request("GET", "/v1/ready").status == 200 and victim.status()["caught_up"], 30, "it is ready")
    victim.client().execute("INSERT INTO rows (id) VALUES (21)")

    source.terminate()
    victim.terminate()
    check_equal(victim.start().status()["gaps"], 1, "gaps after a restart without the source")
    third = Agent(workspace, "third", [victim]).start()
    wait_until(lambda: third.client().scalar("SELECT count(*) FROM rows") == 2, 30, "a new node has the harmless rows")
    wait_for_equal_dumps([source.start(), third], 60)

    check("is not quarantined" in victim.cli("quarantine", "retry", "nothing", expect=1).stderr, "an unknown id")
    victim.cli("quarantine", "retry", entry["id"])
    victim.process.wait(60)
    check_equal(victim.supervise(), [-signal.SIGSEGV], "exit codes after a retry with the fault")
    victim.fault.unlink()
    check_equal([each["id"] for each in json.loads(victim.cli("quarantine", "retry", "--json").stdout)["retried"]], [entry["id"]], "ids")
    wait_for_equal_dumps([source, victim], 60)
    check_equal((victim.quarantined(), victim.status()["gaps"]), ([], 0), "the quarantine and the gaps in the end")


def test_ways_to_die(workspace: Workspace) -> None:
    """Whatever kills the agent while it catches up, the poisoned version alone is quarantined."""
    source, poisoned = source_with_poison(workspace)
    for fault, causes in {
        "abort": ["SIGABRT"], "trap": ["SIGILL", "SIGTRAP"], "bus": ["SIGBUS"], "overflow": ["SIGSEGV"], "commit": ["SIGSEGV"],
        "corrupt": ["corruption"],
    }.items():
        victim = Victim(workspace, fault, [source]).start(wait=False)
        victim.supervise(lambda victim=victim: victim.ids() == [1, 20])
        [entry] = victim.quarantined()
        check(entry["id"] == poisoned and entry["cause"] in causes, f"{fault}: {entry}")
        victim.terminate()


def test_no_blame(workspace: Workspace) -> None:
    """SIGKILL, an I/O error, a crash of another thread and a signal from outside quarantine nothing, even in the middle of a merge."""
    source, _ = source_with_poison(workspace)
    victim = Victim(workspace, "", [source])
    for fault, code in {"kill": -signal.SIGKILL, "ioerror": 1, "elsewhere": -signal.SIGSEGV, "wait": -signal.SIGABRT}.items():
        victim.fault.write_text(fault)
        for _ in range(2):
            victim.start(wait=False)
            if fault == "wait":
                wait_until(victim.waiting.exists, 30, "the merge is under way")
                victim.waiting.unlink()
                victim.process.send_signal(signal.SIGABRT)
            check_equal(victim.process.wait(60), code, f"the exit code of {fault}")
    victim.fault.unlink()
    wait_for_equal_dumps([source, victim.start()], 60)
    check("crashed" not in victim.log_text(), victim.log_end())


def test_waiting_version_and_upgrade(workspace: Workspace) -> None:
    """A version that waited for its table kills the agent at each start, without any peer. Another SQLite retries it."""
    source, poisoned = source_with_poison(workspace)
    victim = Victim(workspace, "segv", [source], schema="CREATE TABLE other (id INTEGER NOT NULL PRIMARY KEY);").start()
    wait_until(lambda: victim.status()["waiting_for_schema"] == 3, 30, "the versions wait")
    source.terminate()
    victim.terminate()
    with (victim.directory / "schema.sql").open("a") as schema:
        schema.write(SCHEMA)
    victim.start(wait=False).supervise(lambda: victim.ids() == [1, 20])
    check_equal(([entry["id"] for entry in victim.quarantined()], victim.status()["gaps"]), ([poisoned], 1), "the quarantine and the gaps")
    victim.terminate()
    victim.fault.unlink()
    victim.environment["PATINA_OTHER_SQLITE"] = "1"
    victim.start()
    wait_until(lambda: victim.ids() == [1, 13, 20], 30, "the version is merged after the upgrade")


def test_held_value(workspace: Workspace) -> None:
    """A value that an index refused kills the agent when a start applies a schema that takes it."""
    source, _ = source_with_poison(workspace)
    strict = SCHEMA + "CREATE INDEX overflows ON rows (abs(-9223372036854775807 - (length(payload) = 6)));"
    victim = Victim(workspace, "", [source], schema=strict).start()
    wait_until(lambda: victim.status()["unapplied"] == 1 and victim.ids() == [1, 13, 20], 30, "the value is held")
    victim.terminate()
    (victim.directory / "schema.sql").write_text(SCHEMA)
    victim.fault.write_text("segv")
    victim.start(wait=False).supervise()
    check_equal([(entry["kind"], entry["table"]) for entry in victim.quarantined()], [("row", "rows")], "the quarantine")
    victim.fault.unlink()
    victim.cli("quarantine", "retry")
    wait_for_equal_dumps([source, victim], 30)


def test_schema_files(workspace: Workspace) -> None:
    """A new index kills the agent on a stored row at each start. It serves with its old tables, and other files release the entry."""
    victim = Victim(workspace, "function").start()
    victim.client().execute(POISON)
    victim.terminate()
    (victim.directory / "schema.sql").write_text(SCHEMA + POISONED_INDEX)
    check_equal(victim.start(wait=False).supervise(), [-signal.SIGSEGV] * 2, "exit codes")
    check_equal(([entry["kind"] for entry in victim.quarantined()], victim.ids()), (["schema"], [13]), "the quarantine and the rows")
    check("quarantined" in victim.cli("reload", expect=1).stderr, "a reload does not name the quarantine")
    (victim.directory / "schema.sql").write_text(SCHEMA + "CREATE INDEX harmless ON rows (abs(id));")
    victim.cli("reload")
    wait_until(lambda: victim.has_index("harmless") and not victim.quarantined(), 30, "the other files are applied")


def test_derived_data(workspace: Workspace) -> None:
    """Another SQLite crashes on a row of an index, or of a stored column. Only that one is left out, until the row is gone."""
    table = "CREATE TABLE rows (id INTEGER NOT NULL PRIMARY KEY, payload TEXT{}); CREATE INDEX sound ON rows (abs(id));"
    for schema in (table.format("") + POISONED_INDEX, table.format(", curve AS (cosh(id)) STORED")):
        victim = Victim(workspace, "", schema=schema).start()
        victim.client().execute(POISON, "INSERT INTO rows (id) VALUES (1)")
        victim.terminate()
        victim.fault.write_text("function")
        victim.environment["PATINA_OTHER_SQLITE"] = "1"
        check_equal(victim.start(wait=False).supervise(), [-signal.SIGSEGV] * 2, "exit codes")
        victim.terminate()
        check_equal([(entry["kind"], entry["table"]) for entry in victim.start().quarantined()], [("derived", "rows")], "the quarantine")
        check_equal((victim.ids(), victim.has_index("sound"), victim.has_index("poisoned")), ([1, 13], True, False), "rows and indexes")
        victim.client().execute("DELETE FROM rows WHERE id = 13")
        victim.cli("quarantine", "retry")
        wait_until(lambda victim=victim: "table rows" not in str(victim.status().get("problems")), 30, "the data is rebuilt")
        check_equal(victim.has_index("poisoned"), POISONED_INDEX in schema, "the index in the end")
        victim.terminate()


def test_dropped_suspended_index(workspace: Workspace) -> None:
    """DROP INDEX ends the suspension and the quarantine of an index of the shared schema, and the index does not come back."""
    victim = Victim(workspace, "", schema="")
    shared_schema.share(victim).start()
    victim.client().execute("CREATE TABLE rows (id INTEGER PRIMARY KEY, payload TEXT)", POISONED_INDEX)
    victim.client().execute(POISON)
    victim.terminate()
    victim.fault.write_text("function")
    victim.environment["PATINA_OTHER_SQLITE"] = "1"
    victim.start(wait=False).supervise()
    victim.client().execute("DROP INDEX poisoned")
    wait_until(lambda: "suspended" not in str(victim.status().get("problems")) and not victim.quarantined(), 30, "the problems are gone")
    victim.terminate()
    victim.fault.write_text("")
    check(not victim.start().has_index("poisoned"), "the dropped index is back")


def test_online_rebuild(workspace: Workspace) -> None:
    """The rebuild for another host's index kills the agent. Other tables still follow, and dropping the index releases the entry."""
    source = shared_schema.start(workspace, "source", [])
    victim = Victim(workspace, "function", [source], schema="")
    numbers = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 10000)"
    source.client().execute("CREATE TABLE rows (id INTEGER PRIMARY KEY)")
    source.client().execute(f"{numbers} INSERT INTO rows SELECT i FROM n")
    shared_schema.wait_for_content([source, shared_schema.share(victim).start()], "the rows")
    source.client().execute(POISONED_INDEX)
    check_equal(victim.supervise(), [-signal.SIGSEGV] * 2, "exit codes")
    source.client().execute("CREATE TABLE other (id INTEGER PRIMARY KEY)")
    source.client().execute("INSERT INTO rows VALUES (-1)")
    shared_schema.wait_for_content([source, victim], "later changes")
    check_equal([(entry["kind"], entry["table"]) for entry in victim.quarantined()], [("table", "rows")], "the quarantine")
    source.client().execute("DROP INDEX poisoned")
    wait_until(lambda: "quarantined" not in str(victim.status().get("problems")), 60, "the entry is released")


def test_large_versions(workspace: Workspace) -> None:
    """Two versions of many chunks have a poisoned row each. The second culprit costs one more restart."""
    source = Agent(workspace, "source").start()
    for first in (1_000, 2_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 199})"
        source.client().execute(
            f"{numbers} INSERT INTO rows SELECT i, '', i, iif(i % 1000 = 150, 'POISON', hex(randomblob(300))) FROM n")
    source.client().execute("INSERT INTO rows (id) VALUES (1)")
    victim = Victim(workspace, "segv", [source]).start(wait=False)
    victim.supervise(lambda: victim.status()["gaps"] == 2 and victim.status()["caught_up"])
    check_equal((len(victim.quarantined()), victim.ids()), (2, [1]), "entries of the quarantine, and rows")


def test_snapshot(workspace: Workspace) -> None:
    """After a crash in a snapshot the agent catches up by versions, and so finds the one to blame."""
    source, poisoned = source_with_poison(workspace)
    for first in range(100, 8_100, 1_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 999})"
        source.client().execute(f"{numbers} INSERT INTO rows SELECT i, '', i, hex(randomblob(300)) FROM n")
    source.terminate()
    source.write_configuration([], None, "copy_above_mb = 1")
    victim = Victim(workspace, "commit", [source.start()], lines="copy_above_mb = 1").start(wait=False)
    victim.supervise(lambda: len(victim.ids()) == 8_002)
    check("installing a snapshot" in victim.log_text(), victim.log_end())
    check_equal([entry["id"] for entry in victim.quarantined()], [poisoned], "the quarantine")


def test_bad_files(workspace: Workspace) -> None:
    """Damaged files are ignored, and a list that cannot be written does not bring the crash loop back."""
    source, poisoned = source_with_poison(workspace)
    victim = Victim(workspace, "segv", [source])
    listed = pathlib.Path(f"{victim.database}-quarantine")
    listed.mkdir()
    pathlib.Path(f"{victim.database}-crash").write_bytes(b"\xff" * 100)
    victim.start(wait=False).supervise()
    check(any("cannot be saved" in text for text in victim.status()["problems"]), f"problems: {victim.status()['problems']}")
    victim.terminate()
    listed.rmdir()
    listed.write_bytes(b"\xff\x00 damaged")
    check_equal([entry["id"] for entry in victim.start().quarantined()], [poisoned], "the quarantine")


def test_template(workspace: Workspace) -> None:
    """A rendering, or a query of it, kills the agent. Its file stays, other templates go on, and a retry or an edit releases it."""
    for fault, text in {
        "render": '<% for r in sql("SELECT payload FROM rows") { if r.payload.to_string() == "POISON" { import "POISON" as p; } } %>bad',
        "query": '<% for r in sql("SELECT payload FROM rows") { } %>bad',
    }.items():
        bad, good = workspace.directory / f"{fault}-bad.rhai", workspace.directory / f"{fault}-good.rhai"
        (workspace.directory / "POISON.rhai").write_text("let a = 1;")
        bad.write_text(text)
        good.write_text('<% for r in sql("SELECT count(*) AS n FROM rows") { %><%= r.n %><% } %>')
        bad_file, good_file = bad.with_suffix(".txt"), good.with_suffix(".txt")
        rules = "".join(f'[[template]]\nsource = "{path}"\ndestination = "{path.with_suffix(".txt")}"\n' for path in (bad, good))
        victim = Victim(workspace, "", lines=rules).start()
        victim.client().execute(POISON)
        wait_until(lambda bad_file=bad_file: bad_file.exists(), 30, "the template is rendered")
        victim.terminate()
        bad_file.write_text("before")
        victim.fault.write_text(fault)
        victim.start(wait=False).supervise()
        [entry] = victim.quarantined()
        check_equal((entry["kind"], entry["template"]), ("template", str(bad)), "the entry")
        victim.client().execute("INSERT INTO rows (id) VALUES (20)")
        wait_until(lambda good_file=good_file: good_file.exists() and good_file.read_text() == "2", 30, "the other template goes on")
        check_equal(bad_file.read_text(), "before", "the file of the quarantined template")
        if fault == "render":
            victim.fault.unlink()
            victim.cli("quarantine", "retry")
        else:
            bad.write_text("bad")
        wait_until(lambda bad_file=bad_file: bad_file.read_text() == "bad", 30, "the template is rendered again")
        check_equal(victim.quarantined(), [], "the quarantine in the end")
        victim.terminate()


def test_watchdog(workspace: Workspace) -> None:
    """The watchdog is not fed while the node's loop or the HTTP loop is stuck, and children do not get systemd's variables."""
    template, variables = workspace.directory / "a.rhai", workspace.directory / "variables"
    template.write_text("a")
    command = f"sh -c 'env > {variables}.new; mv {variables}.new {variables}'"
    victim = Victim(workspace, "", lines=f'[[template]]\nsource = "{template}"\ndestination = "{template}.txt"\ncommand = "{command}"')
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(workspace.directory / "notify"))
        systemd.setblocking(False)
        given = {"NOTIFY_SOCKET": systemd.getsockname(), "WATCHDOG_USEC": "100000", "LISTEN_FDS": "0"}
        victim.environment |= given

        def pings() -> int:
            count = 0
            with contextlib.suppress(BlockingIOError):
                while True:
                    count += systemd.recv(512) == b"WATCHDOG=1"
            return count

        victim.start()
        for thread in ("patina-node", "patina-http"):
            wait_until(pings, 30, "the watchdog is fed")
            victim.fault.write_text(thread)
            with contextlib.suppress(OSError):
                victim.client(timeout=0.2).request("GET", "/v1/status")
            wait_until(victim.waiting.exists, 30, f"{thread} is stuck")
            pings()
            time.sleep(0.5)
            # One round trip may have ended just before.
            check(pings() <= 1, f"the watchdog is fed while {thread} is stuck")
            victim.fault.unlink()
            victim.waiting.unlink()
        wait_until(pings, 30, "the watchdog is fed again")
    wait_until(variables.exists, 30, "the template's command has run")
    names = {line.split("=")[0] for line in variables.read_text().splitlines()}
    check_equal(names & {*given, "PATINA_FAULT"}, {"PATINA_FAULT"}, "variables of the command")
