"""Each host imports its Corrosion database, and the commands of docs/guides/migrate-from-corrosion.md do what the guide says."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import sqlite3
import subprocess
import sys

import crsqlite_files
from command_player import link
from crsqlite_files import TABLES, editing, to_second_layout, unpack
from support import Agent, Failure, Workspace, check, check_equal, nightly, run, wait_until

OWN = "3ec959b5-847b-465e-8384-9407b8e76146"


def make_hosts(workspace: Workspace) -> list[Agent]:
    """Three hosts with their files of Corrosion. They know of each other by these alone."""
    hosts = [Agent(workspace, name, schema=crsqlite_files.schema()) for name in "abc"]
    sites = [site_of(unpack(host.name, host.database)) for host in hosts]
    for host in hosts:
        with editing(host.database) as connection:
            members = [(site, f"127.0.0.1:{other.gossip_port}") for site, other in zip(sites, hosts, strict=True) if other is not host]
            connection.executemany("INSERT INTO __corro_members (actor_id, address) VALUES (?, ?)", members)
    return hosts


def site_of(path: pathlib.Path) -> bytes:
    with editing(path) as connection:
        return connection.execute("SELECT site_id FROM crsql_site_id WHERE ordinal = 0").fetchone()[0]


def dump(path: pathlib.Path) -> list[str]:
    with editing(path) as connection:
        return list(connection.iterdump())


def files_in(folder: pathlib.Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def rows_of(host: Agent) -> dict[str, list]:
    with contextlib.closing(host.open()) as connection:
        return {
            table: [list(row) for row in connection.execute(f"SELECT * FROM {table} ORDER BY {', '.join(key)}")]
            for table, (key, _) in TABLES.items()}


def heads_of(host: Agent) -> dict[str, int]:
    return dict(host.client().query("SELECT lower(hex(site_id)), db_version FROM crsql_db_versions"))


def wait_for_rows(hosts: list[Agent], rows: dict[str, list]) -> None:
    def differences() -> list:
        found = [(host.name, rows_of(host)) for host in hosts]
        return [
            (name, table, [row for row in have[table] if row not in rows[table]][:3],
             [row for row in rows[table] if row not in have[table]][:3])
            for name, have in found for table in TABLES if repr(have[table]) != repr(rows[table])]

    try:
        wait_until(lambda: all(repr(rows_of(host)) == repr(rows) for host in hosts), 40, "the rows of cr-sqlite", pause=0.2)
    finally:
        check_equal(differences(), [], "hosts and tables with the rows that are too many, and those that lack")
    for host in hosts:
        missing = "SELECT (SELECT count(*) FROM __corro_bookkeeping_gaps) + (SELECT count(*) FROM __corro_seq_bookkeeping)"
        wait_until(lambda host=host, missing=missing: host.client().scalar(missing) == 0, 30, f"{host.name} lacks nothing", pause=0.2)


def stop_and_check(hosts: list[Agent]) -> None:
    for host in hosts:
        check_equal(host.terminate()[0], 0, f"exit code of {host.name}")
        run([host.patina, "db", "check", host.database])


def follow_guide(workspace: Workspace, hosts: list[Agent], heading: str, block: int = 0) -> list[str]:
    """Runs a block of the guide at each host, with its paths. Starts an agent where the guide starts a `corrosion` that is Patina."""
    section = (workspace.root / "docs/guides/migrate-from-corrosion.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    printed = []
    for host in hosts:
        program = host.directory / "corrosion"
        places = {
            "/etc/corrosion/config.toml": host.configuration,
            "/var/lib/corrosion/state.db": host.database, "/var/lib/corrosion/patina.db": host.directory / "saved.db",
            "/usr/local/bin/corrosion": program,
        }
        for line in re.findall(r"```sh\n(.*?)```", section, re.DOTALL)[block].splitlines():
            if line == "systemctl stop corrosion":
                if host.process and host.process.poll() is None:
                    host.terminate()
            elif line == "systemctl start corrosion":
                if program.is_symlink():
                    host.patina = program
                    host.start()
            else:
                for name, place in places.items():
                    line = line.replace(name, str(place))
                check(not re.search(r" /(etc|var|usr)/", line.replace(str(workspace.directory), "")), f"a path of the machine: {line}")
                printed.append(run(["bash", "-c", line], environment={"PATH": f"{workspace.directory}:{os.environ['PATH']}"}).stdout)
    return printed


def test_guide(workspace: Workspace) -> None:
    """The whole cluster moves, converges as cr-sqlite did, and goes back; then it moves host by host, with writes at the first."""
    hosts, expected = make_hosts(workspace), crsqlite_files.converged()
    (workspace.directory / "patina").symlink_to(workspace.patina)
    for host in hosts:
        (host.directory / "corrosion").write_text("the program of Corrosion")
    sites, before = [site_of(host.database) for host in hosts], [dump(host.database) for host in hosts]
    check(all(rows_of(host) != expected["rows"] for host in hosts), "each host lacks something")
    check("nothing was changed" in follow_guide(workspace, hosts, "Prepare")[-1], "the dry run says what it did")
    follow_guide(workspace, hosts, "Migrate the whole cluster")
    wait_for_rows(hosts, expected["rows"])
    for host, site in zip(hosts, sites, strict=True):
        check_equal(host.client().scalar("SELECT hex(crsql_site_id())"), site.hex().upper(), "the actor")
        # No host has made a version of its own of anything.
        wait_until(lambda host=host: heads_of(host) == expected["heads"], 30, f"the heads of Corrosion at {host.name}", pause=0.2)
    printed = follow_guide(workspace, hosts[:1], "Migrate the whole cluster", block=1)
    check_equal(printed[0].strip(), "0", "gaps")
    check_equal([json.loads(printed[1])[key] for key in ("mended", "mended_elsewhere", "open")], [0, 0, []], "what the audit finds")
    hosts[0].client().execute("INSERT INTO flags VALUES ('after the change')")
    check_equal(heads_of(hosts[0])[sites[0].hex()], expected["heads"][sites[0].hex()] + 1, "the next version")

    follow_guide(workspace, hosts, "Roll back")
    for host, rows in zip(hosts, before, strict=True):
        check(dump(host.database) == rows, f"{host.name} has the database of Corrosion again")
        check_equal((host.directory / "corrosion").read_text(), "the program of Corrosion", "the program")
    check(any("after the change" in line for line in dump(hosts[0].directory / "saved.db")), "what Patina wrote is saved")

    # This time with cr-sqlite 0.18, of whose write versions each has other tables that are whole.
    for version, host in enumerate(hosts, start=1):
        to_second_layout(host.database, version)
    follow_guide(workspace, hosts[:1], "Migrate the whole cluster")
    hosts[0].client().execute("INSERT INTO flags VALUES ('zz meanwhile')", "DELETE FROM counters WHERE id = 100")
    expected["rows"]["flags"].append(["zz meanwhile"])
    expected["rows"]["counters"] = [row for row in expected["rows"]["counters"] if row[0] != 100]
    follow_guide(workspace, hosts[1:], "Migrate the whole cluster")
    wait_for_rows(hosts, expected["rows"])
    stop_and_check(hosts)


@nightly
def test_second_layout(workspace: Workspace) -> None:
    """Files of 0.18 converge as well, also where only hashes are left of deleted keys; and a new node gets the same from them."""
    hosts, expected = make_hosts(workspace), crsqlite_files.converged()
    for host in hosts:
        to_second_layout(host.database, 3, keeps_keys=False)
        host.start()
        said = host.log_text()
        check("layout 2" in said and said.index("only by a hash of the key") < said.index("has been imported"), f"it says so first\n{said}")
    hosts.append(Agent(workspace, "new", hosts[:1], schema=crsqlite_files.schema()).start())
    wait_for_rows(hosts, expected["rows"])
    # A row that is inserted over a hash is of a later life than the deletion, at every host.
    for name in (f"s{number}" for number in range(24)):
        hosts[3].client().execute(["INSERT OR IGNORE INTO services (id) VALUES (?)", [name]])
    again = rows_of(hosts[3])
    check(len(again["services"]) > len(expected["rows"]["services"]), "some of them were deleted")
    wait_for_rows(hosts, again)
    stop_and_check(hosts)


@nightly
def test_one_file_at_all_hosts(workspace: Workspace) -> None:
    """Hosts that begin with one file are one actor, and know nobody else: they part, and lose nothing that they wrote before."""
    hosts: list[Agent] = []
    for name in "xyz":
        hosts.append(Agent(workspace, name, hosts[:1], schema=""))
        with editing(unpack("agent", hosts[-1].database)) as connection:
            connection.execute("DELETE FROM __corro_members")
    for host in reversed(hosts):
        host.start().client().execute(["INSERT INTO flags VALUES (?)", [host.name]])

    def parted() -> bool:
        try:
            found = [host.client().query("SELECT count(*), hex(crsql_site_id()) FROM flags")[0] for host in hosts]
        except (OSError, http.client.HTTPException, Failure):
            # A host that takes a new identity starts anew.
            return False
        return [count for count, _ in found] == [6, 6, 6] and len({site for _, site in found}) == 3

    wait_until(parted, 60, "three actors with all rows", pause=0.2)


def test_command(workspace: Workspace) -> None:
    """A dry run and an import leave the file and its log as they are, and see what is in the log."""
    host, folder = Agent(workspace, "host", schema=""), workspace.directory / "old"
    folder.mkdir()
    source = folder / "state.db"
    with editing(unpack("agent", workspace.directory / "running.db")) as running:
        running.executescript("DELETE FROM __corro_members; INSERT INTO __corro_state VALUES ('cluster_id', 7)")
        # As after a kill.
        for suffix in ("", "-wal", "-shm"):
            shutil.copy(f"{workspace.directory}/running.db{suffix}", f"{source}{suffix}")
    before = files_in(folder)
    told = json.loads(host.cli("import", "corrosion", source, "--dry-run", "--json").stdout)
    found = [told[key] for key in ("actor_id", "cluster_id", "stopped_cleanly", "missing_versions", "partial_versions", "database")]
    check_equal(found, [OWN, 7, False, 3, 1, str(host.database)], "what the dry run tells")
    tables = [(table["name"], table["rows"], table["deletions"]) for table in told["tables"]]
    check_equal(tables, [("flags", 3, 1), ("routes", 4, 2), ("services", 9, 2)], "tables")
    check(files_in(folder) == before and not host.database.exists(), "the dry run changes nothing")

    page = (workspace.root / "docs/guides/migrate-from-corrosion.md").read_text()
    guide = re.search(r"^patina --config /etc/patina/config.toml (.*)$", page, re.MULTILINE)
    check("imported" in host.cli(*guide[1].replace("/var/lib/corrosion/state.db", str(source)).split()).stdout, "it is imported")
    check(files_in(folder) == before, "the import leaves the original")
    check("a database already exists" in host.cli("import", "corrosion", source, expect=1).stderr, "nothing is replaced")
    check("already a Patina database" in host.cli("import", "corrosion", host.database, expect=1).stderr, "it is not imported twice")
    client = host.start().client()
    check_equal(client.scalar("SELECT count(*) FROM services"), 9, "rows")
    check_equal(client.scalar("SELECT value FROM __patina_meta WHERE key = 'cluster'"), 7, "the cluster id")
    client.execute("DELETE FROM flags")
    check(heads_of(host)[OWN.replace("-", "")] > 1_000_000, "after a kill the numbers go on far above those that peers may have")
    stop_and_check([host])


def test_refusals(workspace: Workspace) -> None:
    """What is not known, or contradicts itself, is named by the dry run and by the agent, and nothing is changed."""
    host = Agent(workspace, "host", schema=crsqlite_files.schema())
    second = unpack("c", workspace.directory / "second.db")
    to_second_layout(second, 3)
    for change, words in [
        ("UPDATE crsql_master SET value = 190000 WHERE key = 'crsqlite_version'", "cr-sqlite 0.19.0"),
        ("UPDATE crsql_master SET value = 4 WHERE key = 'config.metadata-write-version'", "metadata-write-version is 4"),
        ("UPDATE crsql_master SET value = 'xh:name:TEXT' WHERE key = 'v2_pks_flags'", "v2_pks_flags in crsql_master is xh"),
        ("CREATE TABLE flags__crsql_v3_clock (x)", "flags__crsql_v3_clock"),
        ("ALTER TABLE ports__crsql_v2_clock ADD COLUMN epoch INTEGER", "epoch"),
        ("DROP TABLE routes__crsql_v2_tombstones", "no table routes__crsql_v2_tombstones"),
        ("UPDATE services__crsql_v2_pks SET hashed_pk = randomblob(10)", "do not match the keys"),
        ("UPDATE ports__crsql_v2_clock SET site_id = 99", "the site 99"),
        ("INSERT INTO ports__crsql_v2_tombstones SELECT 0, 999, 0, min(number), 1000, 1 FROM ports", "its clocks mark as deleted"),
        ("CREATE UNIQUE INDEX one ON ports (user) WHERE number = 0", "UNIQUE"),
        ("ALTER TABLE ports ADD COLUMN undeclared", "won't remove column"),
    ]:
        for path in host.directory.glob("patina.db*"):
            path.unlink()
        shutil.copy(second, host.database)
        with editing(host.database) as connection:
            connection.execute(change)
        before = host.database.read_bytes()
        for command in (["import", "corrosion", host.database, "--dry-run"], ["agent"]):
            said = host.cli(*command, expect=1).stderr
            check(words in said, f"{command[0]} after {change}: no '{words}' in {said}")
        left = {name for name, content in files_in(host.directory).items() if name.startswith("patina.db") and content} - {"patina.db-shm"}
        check(host.database.read_bytes() == before and left == {"patina.db"}, f"after {change} something was changed: {left}")

    unpack("c", host.database)
    # Corrosion is known by its name, also behind a reader that was there first.
    holding = (
        "import sqlite3, sys, time; open('/proc/self/comm', 'w').write('corrosion'); held = sqlite3.connect(sys.argv[1]); "
        "print(held.execute('SELECT * FROM flags').fetchall(), flush=True); time.sleep(600)")
    with contextlib.closing(sqlite3.connect(host.database)) as reader:
        reader.execute("SELECT * FROM flags").fetchall()
        corrosion = workspace.spawn([sys.executable, "-c", holding, host.database], stdout=subprocess.PIPE)
        corrosion.stdout.readline()
        host.cli("import", "corrosion", host.database, "--dry-run")
        check(f"pid {corrosion.pid}" in host.cli("agent", expect=1).stderr, "a database that Corrosion has open is refused")
        corrosion.kill()
        corrosion.communicate()
    # What a take-over leaves that was cut off is no obstacle, and nothing that was kept is lost.
    for suffix in (".importing", ".importing-wal", ".corrosion.partial", ".corrosion"):
        pathlib.Path(f"{host.database}{suffix}").write_text("left behind")
    rows = dump(host.database)
    host.cli("import", "corrosion", host.database)
    check(dump(host.directory / "patina.db.corrosion") == rows, "the database of Corrosion is kept")
    check_equal((host.directory / "patina.db.corrosion.saved-1").read_text(), "left behind", "what had that name")
    check_equal([*host.directory.glob("*.importing*"), *host.directory.glob("*.partial*")], [], "files of the work")
    stop_and_check([host.start()])


def rows_taken_over(workspace: Workspace) -> dict[str, list]:
    """What an agent shows of the file c when nothing is amiss: its rows, and a version that was buffered whole."""
    plain = Agent(workspace, "plain", schema=crsqlite_files.schema())
    unpack("c", plain.database)
    return rows_of(plain.start())


def test_mistake_in_the_schema(workspace: Workspace) -> None:
    """In Corrosion's place an agent takes the database over and runs, as Corrosion would, although a schema file has a mistake."""
    host = Agent(workspace, "host", schema=crsqlite_files.schema().replace("CREATE TABLE", "CREAT TABLE", 1))
    site = site_of(unpack("c", host.database))
    host.patina = link(workspace)
    check_equal(host.start().client().scalar("SELECT hex(crsql_site_id())"), site.hex().upper(), "the actor")
    check_equal(rows_of(host), rows_taken_over(workspace), "the rows")


def test_restored(workspace: Workspace) -> None:
    """A backup of Corrosion, in which no actor is the node itself, is restored with its history and stays as it is."""
    host, backup = Agent(workspace, "host", schema=crsqlite_files.schema()), workspace.directory / "backup.db"
    site = site_of(unpack("c", backup))
    with editing(backup) as connection:
        connection.execute("DROP TRIGGER IF EXISTS crsql_site_id_update_trig")
        for (table,) in connection.execute("SELECT name FROM sqlite_schema WHERE name GLOB '*__crsql_clock'").fetchall():
            connection.execute(f'UPDATE "{table}" SET site_id = 99 WHERE site_id = 0')
        connection.execute("UPDATE crsql_site_id SET ordinal = 99 WHERE ordinal = 0")
    before = dump(backup)
    left = pathlib.Path(shutil.copy(backup, f"{host.database}.restoring-imported"))
    check("rename it first" in host.cli("restore", left, expect=1).stderr and left.exists(), "a backup under the name of the work stays")
    host.cli("restore", backup)
    check_equal((dump(backup), list(host.database.parent.glob("*restoring*"))), (before, []), "the backup, and what is left of the work")
    check(host.start().client().scalar("SELECT hex(crsql_site_id())") != site.hex().upper(), "the node is an actor of its own")
    check(heads_of(host).get(site.hex(), 0) > 0, f"the versions of the former one are there: {heads_of(host)}")
    check_equal(rows_of(host), rows_taken_over(workspace), "the rows")
    host.cli("backup", workspace.directory / "ours.db")
    check("sound; a backup" in host.cli("db", "check", workspace.directory / "ours.db").stdout, "a backup can be checked")
    stop_and_check([host])


def test_still_opened(workspace: Workspace) -> None:
    """A reader, a table that cannot be replicated and is not declared, and an old cr-sqlite keep no agent from starting."""
    host, old = (Agent(workspace, name, schema=crsqlite_files.schema()) for name in ("host", "old"))
    with editing(unpack("c", host.database)) as connection:
        connection.executescript("""
            CREATE TABLE former (name TEXT NOT NULL COLLATE NOCASE PRIMARY KEY);
            CREATE TABLE former__crsql_clock (key);
            INSERT INTO former VALUES ('kept')""")
    site = site_of(host.database)
    with contextlib.closing(sqlite3.connect(host.database)) as reader:
        reader.execute("SELECT * FROM flags").fetchall()
        client = host.start().client()
        check_equal(client.scalar("SELECT hex(crsql_site_id())"), site.hex().upper(), "the actor")
        client.execute("INSERT INTO flags VALUES ('seen')")
        check_equal(reader.execute("SELECT * FROM flags, former WHERE flags.name = 'seen'").fetchall(), [("seen", "kept")], "the reader")

    with editing(unpack("c", old.database)) as connection:
        connection.execute("UPDATE crsql_master SET value = 150000 WHERE key = 'crsqlite_version'")
    rows = rows_of(old)
    check("imports only the rows" in old.cli("import", "corrosion", old.database, "--dry-run", expect=1).stderr, "the dry run warns")
    check_equal(rows_of(old.start()), rows, "the rows")
    check("imported without its history" in old.log_text(), f"the log says what is lost\n{old.log_end()}")
    stop_and_check([host, old])
