"""From a migration tool's folder to a verdict of the simulator, and from a failed migration to its explanation."""

import json
import re
import shutil
import subprocess
import tomllib

from harness import Workspace, check, check_equal, run

FIRST = "CREATE TABLE users (id bigserial PRIMARY KEY, email text NOT NULL UNIQUE);\n"
SECOND = "ALTER TABLE users DROP COLUMN email;\n"
DOWN = "DROP TABLE users;\n"
LAYOUTS = {
    "flyway": {"V1.9__a.sql": FIRST, "V1_10__b.sql": SECOND, "U1.9__a.sql": DOWN, "afterMigrate.sql": DOWN},
    "baseline": {"V1__x.sql": DOWN, "V2__y.sql": DOWN, "B2__a.sql": FIRST, "R__b.sql": SECOND},
    "golang-migrate": {"9_a.up.sql": FIRST, "9_a.down.sql": DOWN, "10_b.up.sql": SECOND},
    "dbmate": {"9_a.sql": f"\ufeff-- migrate:up\r\n{FIRST}-- migrate:down\r\n{DOWN}", "10_b.sql": SECOND},
    "goose": {"00009_a.sql": f"-- +goose Up\n{FIRST}-- +goose Down\n{DOWN}", "00010_b.sql": SECOND},
    "prisma": {"0_init/migration.sql": FIRST, "20260101120000_b/migration.sql": SECOND, "migration_lock.toml": ""},
    "diesel": {"2026-01-09-120000-0000_a/up.sql": FIRST, "0_diesel_initial_setup/up.sql": DOWN, "2026-01-10-110000_b/up.sql": SECOND},
    "tern": {"009_a.sql": f"{FIRST}---- create above / drop below ----\n{DOWN}", "010_b.sql": SECOND},
    "play": {"9.sql": f"# Users\n# --- !Ups\n{FIRST}# --- !Downs\n{DOWN}", "10.sql": f"-- !Ups\n{SECOND}-- !Downs\n{DOWN}"},
    "mybatis": {"9_a.sql": f"{FIRST}-- //@UNDO\n{DOWN}", "10_b.sql": SECOND},
    "postgrator": {"9.do.a.sql": FIRST, "9.undo.a.sql": DOWN, "10.do.sql": SECOND},
    "db-migrate": {"9-a-up.sql": FIRST, "9-a-down.sql": DOWN, "10-b-up.sql": SECOND},
    "folders": {"9_a.sql": FIRST, "rollbacks/9_a.sql": DOWN, "10-u.sql": SECOND, "10-d.sql": DOWN},
    "sqlx": {"9_a.sql": FIRST, "10_b.sql": SECOND},
}
APPLICATION = """
BEGIN;
SET lock_timeout = '5s';
CREATE TYPE "Role" AS ENUM ('USER', 'ADMIN');
CREATE TABLE "Tenant" (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), role "Role" NOT NULL, "updatedAt" timestamp(3) NOT NULL);
CREATE TABLE domains (
    id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY, tenant uuid NOT NULL REFERENCES "Tenant", name varchar(80) NOT NULL,
    state text NOT NULL CHECK (state IN ('new', 'done')), price numeric(8, 2), tags text[], extra jsonb);
CREATE UNIQUE INDEX ON domains (lower(name));
CREATE TABLE log (line text);
CREATE VIEW names AS SELECT name FROM domains;
COMMIT;
"""


def sim(workspace: Workspace, *arguments: object, expect: int = 0) -> subprocess.CompletedProcess[str]:
    return run([workspace.patina, "sim", *map(str, arguments)], cwd=workspace.directory, expect=expect, timeout=600)


def write(workspace: Workspace, folder: str, files: dict[str, str]) -> None:
    for name, text in files.items():
        path = workspace.directory / folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text.encode())


def test_layouts(workspace: Workspace) -> None:
    """Each tool's migrations are read in numeric order and without their down parts, and none is skipped silently."""
    for tool, files in LAYOUTS.items():
        write(workspace, tool, files)
        sim(workspace, "new", tool, "--force")
        shown = tomllib.loads(sim(workspace, "show", "scenario.toml").stdout)
        check_equal(([each["sql"] for each in shown["schema"]["migrations"]], shown["fault"][0]["sql"]), ([FIRST], [SECOND]), tool)
    for name, cause in (
        ("2_b.go", "may be a migration"), ("2_b.mjs", "may be a migration"), ("seed.sql", "has no version"),
        ("2_c.sql", "2_c.sql: syntax error"),
    ):
        write(workspace, f"with-{name}-file", {"1_a.up.sql": FIRST + SECOND, name: "CREATE TABEL t"})
        refusal = sim(workspace, "new", f"with-{name}-file", "--force", expect=2).stderr
        check(cause in refusal, refusal)
    text = (workspace.directory / "scenario.toml").read_text()
    for sql, version, cause in (
        ("-- no-transaction\nSELECT 1; SELECT 2;", 11, "several transactions"),
        ("-- +migrate Up notransaction\nSELECT 1; SELECT 2;", 11, "several transactions"),
        ("-- atlas:txmode none\nSELECT 1; SELECT 2;", 11, "several transactions"),
        ("BEGIN; SELECT 1; END; SELECT 2;", 11, "several transactions"),
        ("SELECT 1;", 12, "11_c would be skipped"),
        ("SELECT 1;", 11, "12_d would be skipped"),
    ):
        write(workspace, "sqlx", {"11_c.sql": sql, "12_d.sql": DOWN})
        write(workspace, ".", {"more.toml": f"{text}[[fault]]\nkind = 'ddl'\nselect = '*'\nat = '5s'\nmigration = {version}\n"})
        refusal = sim(workspace, "run", "more.toml", expect=2).stderr
        check(cause in refusal, refusal)


def test_unknown_kinds(workspace: Workspace) -> None:
    """A program is refused in a folder of its own too, and beside migrations that could be schema files."""
    table = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY);"
    for folder, files in {
        "nested": {"1_a/up.sql": table, "2_b/migration.ts": ""},
        "beside-up": {"1_a.up.sql": table, "2_b.mjs": ""},
        "beside-flyway": {"V1__a.sql": table, "V2__b.java": ""},
    }.items():
        write(workspace, folder, files)
        refusal = sim(workspace, "new", folder, expect=2).stderr
        check("may be a migration" in refusal, refusal)
    write(workspace, "notes", {"1_a/up.sql": table, "2_b/README.md": "", "tools/run.sh": ""})
    sim(workspace, "new", "notes")


def test_unknown_down_sections(workspace: Workspace) -> None:
    """What may reverse a migration is refused, in a folder, in one that could be schema files, and in the file of a fault."""
    doubtful = "CREATE TABLE t (id INTEGER NOT NULL PRIMARY KEY);\n-- == Rollback ==\nDROP TABLE IF EXISTS u;\n"
    write(workspace, "section", {"1_a.sql": doubtful})
    write(workspace, "file", {"1_a.sql": FIRST, "1_undo_it.sql": DOWN})
    for folder, cause in (("section", '1_a.sql: line 2, "-- == Rollback ==", may begin'), ("file", "1_undo_it.sql may reverse 1_a.sql")):
        refusal = sim(workspace, "new", folder, expect=2).stderr
        check(cause in refusal, refusal)
    write(workspace, "good", {"1_a.sql": FIRST})
    sim(workspace, "new", "good")
    fault = "[[fault]]\nkind = 'ddl'\nselect = 'node:0'\nat = '3s'\nmigration = 'section/1_a.sql'\n"
    write(workspace, ".", {"more.toml": (workspace.directory / "scenario.toml").read_text() + fault})
    refusal = sim(workspace, "run", "more.toml", expect=2).stderr
    check("section/1_a.sql" in refusal and "line 2" in refusal and "-- migrate:down" in refusal, refusal)


def test_printed_migrations(workspace: Workspace) -> None:
    """`sim migrations` prints what a client would send."""
    write(workspace, "folder", {"1_a.sql": f"-- Up Migration\n{FIRST}{SECOND}-- Down Migration\n{DOWN}", "2_b.sql": "SELECT 1"})
    expected = f"-- 1_a.sql\nBEGIN;\n{FIRST}{SECOND}COMMIT;\n-- 2_b.sql\nSELECT 1;\n"
    check_equal(sim(workspace, "migrations", "folder").stdout, expected, "the script")


def test_dump(workspace: Workspace) -> None:
    """The output of `pg_dump -s`, with its psql commands, owners and grants, gives a starter that writes its tables."""
    sim(workspace, "new", workspace.root / "scripts/e2e/vectors/postgres/schema-dump.sql")
    printed = sim(workspace, "run", "scenario.toml").stdout
    check_equal(re.findall(r"workload.write-(\w+): [1-9]", printed), ["teams", "users"], "the tables written")


def test_first_verdict(workspace: Workspace) -> None:
    """The starter writes every table, and names the workload that the newest migration breaks. Its partition finds stranded writes."""
    write(workspace, "migrations", {"V1__tables.sql": APPLICATION, "V2__drop.sql": "ALTER TABLE domains DROP price"})
    write(workspace, "migrations", {"R__views.sql": "CREATE OR REPLACE VIEW states AS SELECT state FROM domains"})
    check_equal(sim(workspace, "new", "migrations").stderr, "", "the warnings")
    printed = sim(workspace, "run", "scenario.toml", expect=2).stdout
    check(re.search(r"write-domains\s+was\s+rejected", printed), printed)
    printed = sim(workspace, "run", "scenario.toml", "--set", "workload.write-domains.to=migration.start", "--out", "run").stdout
    check_equal(re.findall(r"workload.write-(\w+): [1-9]", printed), ["Tenant", "domains", "log"], "the tables written")
    file = workspace.directory / "scenario.toml"
    blocks = r'(?m)^# (\[\[fault\]\]\n# kind = "partition"|\[\[check\]\])\n(# .*\n)+'
    file.write_text(re.sub(blocks, lambda block: re.sub(r"(?m)^# ", "", block[0]), file.read_text()))
    checks = json.loads(sim(workspace, "run", file, "--json", expect=1).stdout)["checks"]
    check("metric host.unseen_writes" in [each["name"] for each in checks if each["valid"] is False], str(checks))
    check("tenant is unique" not in file.read_text(), "a foreign key is suggested as unique")
    shutil.rmtree(workspace.directory / "migrations")
    sim(workspace, "replay", "run")


def test_several_transactions(workspace: Workspace) -> None:
    """Each transaction of the newest migration runs during the workloads, so the rows can refuse it."""
    for column, code in (("role text", 0), ("role text NOT NULL", 1)):
        newest = f"-- no-transaction\nCREATE INDEX CONCURRENTLY ON teams (name);\nALTER TABLE teams ADD COLUMN {column};"
        write(workspace, "migrations", {"1_a.sql": "CREATE TABLE teams (id bigserial PRIMARY KEY, name text)", "2_b.sql": newest})
        sim(workspace, "new", "migrations", "--force")
        result = json.loads(sim(workspace, "run", "scenario.toml", "--json", expect=code).stdout)
        check_equal([each["name"] for each in result["checks"] if each["valid"] is False], ["migrations run"] * code, column)
    write(workspace, "migrations", {"3_c.sql": "SELECT 1"})
    check("3_c would be skipped" in sim(workspace, "run", "scenario.toml", expect=2).stderr, "a later migration needs a fault")
    write(workspace, "migrations", {"2_b.sql": newest + "SELECT 1;"})
    (workspace.directory / "migrations/3_c.sql").unlink()
    check("part = 1 to 3" in sim(workspace, "run", "scenario.toml", expect=2).stderr, "so does a further transaction")


def test_identities_of_a_cluster(workspace: Workspace) -> None:
    """A starter's migrations get the keys that a host of a cluster gives, so a rule finds that one relies on the key 1."""
    first = "CREATE TABLE roles (id serial PRIMARY KEY, name text); INSERT INTO roles (name) VALUES ('member')"
    write(workspace, "migrations", {"1_a.up.sql": first})
    sim(workspace, "new", "migrations")
    rule = "[[check]]\nat-rest = 'empty'\nquery = \"SELECT id FROM roles WHERE name = 'member' AND id <> 1\"\n"
    write(workspace, ".", {"more.toml": (workspace.directory / "scenario.toml").read_text() + rule})
    check("1 row" in sim(workspace, "run", "more.toml", expect=1).stdout, "the rule is violated")


def test_stranded_writes(workspace: Workspace) -> None:
    """shrink keeps the partition and the migration, and why names the write that the migration did not see."""
    sim(workspace, "run", workspace.root / "scenarios/migrations/drop-column.toml", "--out", "run", expect=1)
    sim(workspace, "shrink", "run", "--out", "small.toml")
    small = tomllib.loads((workspace.directory / "small.toml").read_text())
    check_equal([each["kind"] for each in small["fault"]], ["partition", "ddl"], "the faults that remain")
    explained = sim(workspace, "why", "small.toml", "--budget", 300_000).stdout
    check("while cut off from" in explained and "dropped the column users.email without seeing" in explained, explained)
