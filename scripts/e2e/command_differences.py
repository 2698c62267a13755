"""Where Patina, called as `corrosion`, does not do what is recorded in `vectors/cli.jsonl`, and why."""

from typing import Any

Differences = dict[str, dict[str, Any]]


def each(reason: str, *names: str) -> dict[str, str]:
    return dict.fromkeys(names, reason)


NOT_PLAYED = {
    **each("it would ask whoever has the usual socket, port or configuration on the machine that runs the tests",
           "off-no-config", "off-no-config-admin", "config-broken-admin", "consul-no-client", "agent-bootstrap-bad"),
    **each("its set-up writes into Corrosion's inner tables, which are only read here",
           "gaps-generate", "gaps-missing", "gaps-buffered-part", "gaps-reconcile", "gaps-check"),
    **each("it is a procedure at four nodes over 12 seconds, and no run of one command", "reseed"),
    **each("it is about time: `command_tools.lock` has writes wait, and queries do not", "lock-query", "lock-write"),
    **each("the signal does not end an agent here; `health` and `shutdown` test that", "agent-signal-sighup", "agent-signal-sigusr1"),
}

# Log lines that tell of steps which Patina does not take. No known program reads them.
INNER_STEPS = [
    "sqlite3_restore: LINES", "corrosion: could not (clear __corro_subs|drop consul services) .*",
    "corrosion: (removing subscriptions|cleared subscriptions|no subscriptions to delete).*",
    "corrosion::command::tpl: \ngot a res: .*",
    "corrosion::command::consul::sync: (Creating internal tables|Ensuring schema|Populating initial).*",
]


def says(expression: str, *names: str) -> Differences:
    return {name: {"says": expression} for name in names}


def fails(expression: str, **fields: object) -> dict[str, Any]:
    return {"exit": 1, "stdout": "", "says": expression, "after": {}, **fields}


def succeeds(stdout: str, **fields: object) -> dict[str, Any]:
    return {"exit": 0, "stdout": stdout, "stderr": "", "after": {}, **fields}


def restored(actor: str) -> dict[str, Any]:
    return succeeds(" INFO corrosion: successfully restored! old size: BYTES, new size: BYTES\n",
                    after={"started": {"actor": actor, "todo": [[1, "bread", 0], [2, "milk", 0], [10, "from B", 1]]}})


def rendering(source: str, destination: str) -> str:
    return f" INFO corrosion::command::tpl: Watching and rendering DIR/{source} to {destination}\n"


# These cases are played, with the fields given here in place of the recorded ones. `says` is an expression for standard error,
# `first` are steps before the recorded ones.
DIFFERENCES: Differences = {
    # The same outcome, and the cause in other words.
    **says("^no such column: nope", "query-no-column"),
    **says('^near "-": syntax error', "query-dash"),
    **says("the statement is empty", "query-empty", "query-comment", "exec-empty"),
    **says("more than one statement", "exec-two"),
    **says("401, the agent demands a token", "token-no-config", "token-exec-no-config"),
    **says("no agent answers on the admin socket DIR/admin.sock",
           "off-reload", "off-reload-dicts", "off-members", "off-actor", "off-log", "off-plumtree"),
    **says("the folder DIR/new does not exist", "backup-no-parent"),
    **says("no database with an actor id to keep", "restore-no-database-self"),
    **says("DIR/none.db: there is no such file", "sample-no-database", "config-env-backup"),
    **says("schema: Is a directory", "template-folder"),
    **says("DIR/nowhere.toml: No such file", "agent-no-config"),
    **says("^could not start agent: .*Address already in use", "agent-api-taken", "agent-gossip-taken"),
    **says('^While parsing env filters: .*"a=b=c".*, using default', "agent-rust-log"),
    **says("^warning: 'false' failed with exit code 1", "template-command-fails"),
    "log-set-wrong": fails('"a=b=c"', stdout="ERROR corrosion::admin: DETAILS\n"),
    "reload-destructive": fails(
        r"^Failed to reload schema: .*won't remove column without the destructive flag set \(table: 'more', column: 'v'\)",
        stdout=" INFO corrosion::admin: reloading schema from configured paths... ts=STAMP\nERROR corrosion::admin: DETAILS\n"
               "ERROR corrosion::command::reload: Failed to reload schema: DETAILS\n"),

    # What is recorded depends on Corrosion's insides: its SQLite, its files, its trees.
    "query-explain": succeeds("2|0|NUMBER|SEARCH todo USING INTEGER PRIMARY KEY (rowid=?)\n"),
    "subs-info-hash": succeeds(
        '{\n  "hash": "8cc6aaab89fc8e08",\n  "id": "SUB_1",\n  "last_change_id": 0,\n  "ms_per_sec_cost": NUMBER,\n'
        '  "original_query": "SELECT id, title FROM todo WHERE done = 0",\n  "path": "DIR/DETAILS",\n'
        '  "statements": [\n    {\n      "todo": "DETAILS"\n    }\n  ]\n}\n'),
    "plumtree-on": succeeds(
        '{\n  "eager_peers": [],\n  "known_peers": 0,\n  "lazy_peers": [],\n  "lazy_queue_len": 0,\n  "max_lazy_target": NUMBER,\n'
        '  "min_lazy_target": NUMBER,\n  "num_eager_target": NUMBER,\n  "payload_cache_size": 0,\n  "ring_locked_peers": [],\n'
        '  "seen_cache_size": 0\n}\n'),

    # What fails there works here.
    "sync-check-fails": succeeds(
        " INFO corrosion::admin: checking in-memory and DB bookie consistency... ts=STAMP\n"
        '{\n  "db_actors": 3,\n  "in_memory_actors": 3,\n  "ok": true,\n  "only_in_db_actors": [],\n  "only_in_memory_actors": [],\n'
        '  "value_mismatch_actors": []\n}\n'),
    "query-bad-text": succeeds("\ufffdA\n"),
    "token-template": succeeds(rendering("t.tpl", "t.out"), after={"exists": ["DIR/t.out"]}),
    "restore-self": restored("ACTOR_R"),
    "restore-actor": restored("ACTOR_B"),
    "restore-both": restored("ACTOR_A"),
    "lock-no-config": succeeds(
        " INFO corrosion: Opening DB file at DIR/state.db\n INFO corrosion: Acquiring lock...\n INFO corrosion: Lock acquired after TIME\n"
        " INFO corrosion: Launching command true\n INFO corrosion: Exited with code: Some(0)\n"),
    **{name: succeeds("1\n") for name in ("config-type-list", "config-consul", "config-env-schema-paths", "config-env-section")},
    # Both spellings of a key go together, so the address of the environment is asked, at which nobody listens.
    **says("http://127.0.0.1:1/v1/queries", "config-env-alias-over-long"),
    # The agent is asked, not its file; and it makes the tables itself.
    "consul-no-database": succeeds(
        " INFO corrosion::command::consul::sync: Setting up corrosion for consul sync\n"
        " INFO corrosion::command::consul::sync: Starting consul pull interval\n"
        "ERROR corrosion::command::consul::sync: non-fatal update error, continuing. error: consul: DETAILS\n", signal="SIGTERM"),

    # What does harm there, or fails unnoticed, is refused here.
    "exec-ddl-drop": fails("no such table: loose"),
    "backup-no-database": fails("DIR/nope.db", after={"absent": ["DIR/nope.db", "DIR/b4.db"]}),
    "restore-junk": fails("not a backup that can be restored", after={"DIR/state.db": {"rows of todo": 1}}),

    # A panic there is an error here.
    "lock-empty": fails("the command is empty", exit=2),
    "template-command-missing": fails("cannot run 'no-such-command'", stdout=rendering("good.tpl", "good4.out")),
    "template-syntax": fails("syntax.tpl:1", stdout=rendering("syntax.tpl", "syntax.out"), after={"DIR/syntax.out": None}),
    "config-api-empty-list": fails("api.bind_addr"),
    "config-broadcast-text": fails("gossip.broadcast"),
    "agent-no-tls": fails("neither TLS nor plaintext"),

    # The recording leaves out a step.
    "sample-all": {"first": [{"transaction": ["INSERT INTO todo (id) VALUES (60)"]}], "after": {
        "files": ["ACTOR_A_PLAIN_1_0.bin", "ACTOR_A_PLAIN_2_0.bin", "ACTOR_A_PLAIN_3_0.bin", "ACTOR_B_PLAIN_1_0.bin"]}},
    "agent-junk-db": {"first": [{"file": "DIR/junk.db", "text": "text\n" * 400}], "says": "^could not start agent: .*not a database"},
    "agent-log-json": {"signal": "SIGTERM", "exit": 0},
}
