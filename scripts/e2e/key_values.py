"""Consul's key-value store, `patina kv`, and tables in which the latest write wins."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import subprocess
from typing import Any

from harness import Agent, Answer, Workspace, check, check_equal, wait_until
from services import Finder


def call(agent: Finder, method: str, path: str, body: bytes | None = None, root: str = "/v1/kv/") -> Answer:
    connection = http.client.HTTPConnection("127.0.0.1", agent.consul_port, timeout=40)
    try:
        connection.request(method, root + path, body)
        response = connection.getresponse()
        return Answer(response.status, {name.lower(): value for name, value in response.getheaders()}, response.read())
    finally:
        connection.close()


def write(agent: Finder, path: str, value: bytes | None) -> None:
    """Puts a value, or deletes the key."""
    answer = call(agent, "DELETE" if value is None else "PUT", path, value)
    check_equal((answer.status, answer.body), (200, b"true"), f"write of {path}")


def raw(agent: Finder, key: str) -> bytes | None:
    answer = call(agent, "GET", f"{key}?raw")
    check(answer.status == 200 or (answer.status, answer.body) == (404, b""), f"{key}: {answer.status} {answer.body[:200]!r}")
    return answer.body if answer.status == 200 else None


def index(agent: Finder, path: str) -> int:
    return int(call(agent, "GET", path).headers["x-consul-index"])


def test_api(workspace: Workspace) -> None:
    """Status codes and bodies are Consul's, and every read sees the writes before it."""
    agent = Finder(workspace, "hub").start().find()
    check_equal((raw(agent, "a"), call(agent, "GET", "?keys").body), (None, b"[]"), "before the table exists")
    values = {"a/b": b"x", "a/c/d": bytes(range(256)), "a/c/e": b"", "ab": b"\xffFLG" + bytes(9), "%C3%A9%20+": b"1", "e%CC%81%20+": b"2",
              "%CC%81": b"3", "big": bytes(512 << 10)}
    for key, value in values.items():
        write(agent, key, value)
        check(raw(agent, key) == value, f"the value of {key}")
    write(agent, f"a/c/e?flags={2**64 - 1}", b"")
    answer = call(agent, "GET", "a/c/e?consistent")
    (entry,) = answer.json
    check_equal(list(entry.items())[:4], [("LockIndex", 0), ("Key", "a/c/e"), ("Flags", 2**64 - 1), ("Value", None)], "an entry")
    check(entry["CreateIndex"] < entry["ModifyIndex"] == int(answer.headers["x-consul-index"]), f"the indexes: {entry}")
    check_equal(call(agent, "GET", "a/?recurse&stale&pretty").text,
                json.dumps(call(agent, "GET", "a/?recurse&raw").json, indent=4) + "\n", "indented JSON")
    check_equal(call(agent, "GET", "a/b?raw").headers["x-content-type-options"], "nosniff", "a raw value is no page")
    for query, keys in (("a?keys", ["a/b", "a/c/d", "a/c/e", "ab"]), ("a?keys&separator=/", ["a/", "ab"]),
                        ("a/?keys&seperator=/", ["a/b", "a/c/"]), ("a?keys&separator=c/", ["a/b", "a/c/", "ab"])):
        check_equal(call(agent, "GET", query).json, keys, query)
    for prefix, name in (("%C3%A9", "\u00e9 +"), ("e%CC%81", "e\u0301 +")) * 2:
        check_equal(call(agent, "GET", f"{prefix}?keys").json, [name], "keys that differ only in their bytes")
    check_equal(len(call(agent, "GET", "?recurse").json), len(values), "a list that is streamed")

    for method, path, status, text in (
            ("GET", "z?recurse", 404, ""), ("GET", "z?keys", 404, ""), ("GET", "", 400, "Missing key name"),
            ("PUT", "?recurse", 400, "Missing key name"), ("DELETE", "", 400, "Missing key name"), ("POST", "a", 405, "not allowed"),
            ("PUT", "a?flags=%2B1", 500, "invalid syntax"), ("PUT", f"a?flags={2**64}", 500, "out of range"), ("PUT", "%ff", 400, "UTF-8"),
            ("DELETE", "a/b?dc=other", 500, "No path"), ("GET", "a?index=x", 400, "Invalid index"), ("PUT", "a?cas=0", 501, "consensus"),
            ("DELETE", "a/b?cas=1", 501, "consensus"), ("PUT", "a?acquire=s", 501, "consensus"), ("PUT", "a?release=s", 501, "consensus")):
        answer = call(agent, method, path)
        check(answer.status == status and (text in answer.text if text else not answer.body),
              f"{method} {path}: {answer.status} {answer.text}")
    check_equal((raw(agent, "a"), raw(agent, "a/b")), (None, b"x"), "refused writes change nothing")
    for path, target in (("", "/"), ("//a?flags=1", "/a?flags=1"), ("/a/../b%20/./", "/b%20/")):
        check_equal(call(agent, "PUT", path, root="/v1/kv").headers.get("location"), f"/v1/kv{target}", f"the redirect of {path}")
    connection = http.client.HTTPConnection("127.0.0.1", agent.consul_port, timeout=10)
    connection.request("PUT", "/v1/kv/big", headers={"content-length": str((512 << 10) + 1)})
    check_equal(connection.getresponse().status, 413, "a value over the limit")
    connection.close()

    write(agent, "a/?recurse", None)
    write(agent, "unknown", None)
    check_equal(call(agent, "GET", "a?keys").json, ["ab"], "after a recursive delete")

    def read_own_writes(client: int) -> None:
        for number in range(20):
            write(agent, f"own/{client}", b"%d" % number)
            check_equal(raw(agent, f"own/{client}"), b"%d" % number, "a client's own write")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(read_own_writes, range(4)))


def test_transactions(workspace: Workspace) -> None:
    """`/v1/txn` runs its operations in order, and either all of them or none."""
    agent = Finder(workspace, "hub").start().find()

    def send(body: object) -> Answer:
        return call(agent, "PUT", "txn", json.dumps(body).encode(), root="/v1/")

    def transact(*operations: str) -> tuple[int, list[tuple[Any, Any]]]:
        """Each operation is `VERB KEY [VALUE]`. Returns the status, and the keys with their values or the errors."""
        words = [[*operation.split(" "), ""] for operation in operations]
        answer = send([{"KV": {"Verb": verb, "Key": key, "Value": base64.b64encode(rest[0].encode()).decode()}, "Node": None}
                       for verb, key, *rest in words])
        check(answer.status in (200, 409), f"{operations[:4]}: {answer.status} {answer.text}")
        if answer.status == 409:
            return 409, [(error["OpIndex"], error["What"]) for error in answer.json["Errors"]]
        return 200, [(each["KV"]["Key"], base64.b64decode(each["KV"]["Value"] or "").decode()) for each in answer.json["Results"]]

    absent = "key \"{}\" doesn't exist".format
    check_equal(transact("get-tree t/", "get-or-empty a"), (200, [("a", "")]), "reads before the table exists")
    check_equal(transact("set a 1", "get b"), (409, [(1, absent("b"))]), "a failure before the table exists")
    check_equal(transact("set t/b 2", "set t/a 1", "set t0 3", "get t/a"), (200, [("t/b", ""), ("t/a", ""), ("t0", ""), ("t/a", "1")]),
                "a read after writes")
    check_equal(transact("get t0", "get-tree t/", "get-or-empty t"), (200, [("t0", "3"), ("t/a", "1"), ("t/b", "2"), ("t", "")]), "reads")
    check_equal(transact("get t0", "get t"), (409, [(1, absent("t"))]), "a missing key")
    check_equal(transact("get t/a", "delete-tree t/", "set t/b 9", "get t/a", "get t/b", "delete t0", "get t0", "get x"),
                (409, [(3, absent("t/a")), (6, absent("t0")), (7, absent("x"))]), "missing keys among writes")
    status, errors = transact("set t/a 9", "put a", "get ", "set /a")
    check_equal((status, [position for position, _ in errors]), (409, [1, 2, 3]), "invalid operations")
    change = {"KV": {"Verb": "delete", "Key": "t/a"}}
    refused: list[tuple[object, int]] = [
        (change, 400), ([change, {}], 400), ([change] * 129, 413), ([change, {"Node": {"Verb": "get"}}], 501),
        *(([change, {"KV": {"Verb": verb, "Key": "a"}}], 501) for verb in ("cas", "check-not-exists", "lock")),
        *(([change, {"KV": {"Verb": "delete-tree", "Key": "t", **field}}], 400)
          for field in ({"Key": 1}, {"Value": "?"}, {"Flags": -1}, {"Namespace": "other"}))]
    for body, status in refused:
        check_equal(send(body).status, status, f"{body}"[:200])
    check_equal([raw(agent, key) for key in ("a", "t/a", "t/b", "t0")], [None, b"1", b"2", b"3"], "failed transactions change nothing")
    check_equal(transact(*["get t0"] * 128), (200, [("t0", "3")] * 128), "the most operations")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        watcher = pool.submit(call, agent, "GET", f"t/?keys&index={index(agent, 't/?keys')}&wait=30s")
        check_equal(transact("get t/a", "delete-tree t/", "set t/b 4", "set t/c 5", "get-tree t/"),
                    (200, [("t/a", "1"), ("t/b", ""), ("t/c", ""), ("t/b", "4"), ("t/c", "5")]), "replacing a tree")
        check_equal(watcher.result(30).json, ["t/b", "t/c"], "a watcher sees the new tree as a whole")
    answer = send([{"kv": {"verb": "set", "key": "f", "flags": 2**64 - 1}}])
    check_equal(answer.json, {"Results": [{"KV": call(agent, "GET", "f").json[0]}], "Errors": None}, "flags and indexes")

    write(agent, "big", bytes(512 << 10))
    for first in ({"KV": {"Verb": "get", "Key": "f"}}, {"KV": {"Verb": "delete", "Key": "f"}}):
        answer = send([first, *[{"KV": {"Verb": "get", "Key": "big"}}] * 33])
        check(answer.status == 500 and "16 MiB" in answer.text and raw(agent, "f") == b"", f"reading too much: {answer.text[:200]}")


def test_blocking_queries(workspace: Workspace) -> None:
    """A watcher on another host wakes for its own keys only: for the cluster's first key, for SQL and for deletions."""
    here = Finder(workspace, "here").start().find()
    there = Finder(workspace, "there", [here]).start().find()
    workspace.wait_for_members([here, there])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        def watch(path: str) -> concurrent.futures.Future[Answer]:
            return pool.submit(call, there, "GET", f"{path}&index={index(there, path)}&wait=30s")

        key, tree = watch("app/a?raw"), watch("app/?recurse")
        write(here, "app/a", b"1")
        check_equal((key.result(10).body, len(tree.result(10).json)), (b"1", 1), "the first key")
        key, tree = watch("app/a?raw"), watch("app/?keys")
        write(here, "app/a", b"1")
        write(here, "other", b"1")
        wait_until(lambda: raw(there, "other"), 10, "an unrelated key arrives")
        check(not concurrent.futures.wait([key, tree], timeout=0.2).done, "a watcher woke without a change")
        here.client().execute("INSERT INTO consul_kv (key, value) VALUES ('app/b', 42)")
        check_equal((tree.result(10).json, raw(there, "app/b")), (["app/a", "app/b"], b"42"), "a key from SQL")
        before = index(there, "app/?keys")
        write(here, "app/a", None)
        check_equal(key.result(10).status, 404, "a deleted key")
        check(index(there, "app/?keys") > before, "a deletion moves the index of its prefix")
    before = index(there, "app/b")
    there.terminate()
    write(here, "app/b", None)
    there.start().find()
    wait_until(lambda: raw(there, "app/b") is None, 20, "a deletion reaches a host that was down")
    check(index(there, "app/b") > before, "indexes increase across a restart")


def test_before_first_sync(workspace: Workspace) -> None:
    """A host that has never synced refuses to read or write keys, and its first answer has them all."""
    first = Finder(workspace, "first").start().find()
    write(first, "a", b"1")
    first.terminate()
    second = Finder(workspace, "second", [first]).start()

    def refuses() -> bool:
        with contextlib.suppress(ConnectionRefusedError):
            return call(second, "GET", "a").status == 500
        return False

    wait_until(refuses, 20, "the Consul API listens")
    for method, path in (("GET", "a?raw"), ("GET", "?keys"), ("GET", "?recurse&stale&index=1"), ("PUT", "a"), ("DELETE", "?recurse")):
        answer = call(second, method, path)
        check_equal((answer.status, answer.text), (500, "No cluster leader"), f"{method} {path}")
    for words in (["get", "a"], ["list"], ["put", "a", "2"], ["delete", "a"]):
        check("has not synced" in second.cli("kv", *words, expect=1).stderr, f"patina kv {words[0]}")
    first.start()
    wait_until(lambda: not refuses(), 60, "the first sync", pause=0.01)
    check_equal((raw(second, "a"), second.cli("kv", "get", "a").stdout), (b"1", "1"), "the first answers")


def test_latest_write_wins(workspace: Workspace) -> None:
    """Of the writes of two hosts that cannot see each other, the later ones win: in keys always, and in the configured table."""
    schema = "".join(f"CREATE TABLE {name} (id INTEGER NOT NULL PRIMARY KEY, rollout INTEGER);" for name in ("flags", "plain"))
    first = Finder(workspace, "first", schema=schema)
    second = Finder(workspace, "second", [first], schema=schema)
    for agent in (first, second):
        agent.configuration.write_text(agent.configuration.read_text().replace("[db]\n", '[db]\nlatest_write_wins = ["flags", "plan"]\n'))
        agent.start()
    workspace.wait_for_members([first.find(), second.find()])
    check("latest_write_wins names the table plan, which the database does not have; did you mean plain?" in first.log_text(), "a typo")
    first.client().execute("INSERT INTO flags VALUES (1, 0)", "INSERT INTO plain VALUES (1, 0)")
    for key in ("same", "deleted", "revived"):
        write(first, key, b"0")
    wait_until(lambda: len(call(second, "GET", "?keys").json) == 3 and second.client().query("SELECT * FROM plain"), 10, "replication")
    second.terminate()
    first.client().execute("UPDATE flags SET rollout = 50", "UPDATE plain SET rollout = 50")
    for key, value in (("same?flags=9", b"z"), ("deleted", b"z"), ("revived", None), ("unseen", b"z")):
        write(first, key, value)
    first.terminate()
    # Without a peer, it cannot catch up, so its empty catalog would be an error.
    second.start()
    wait_until(lambda: call(second, "GET", "same").status == 200, 20, "the keys are served")
    second.client().execute("UPDATE flags SET rollout = 0", "UPDATE plain SET rollout = 0")
    for key, value in (("same", b"0"), ("deleted", None), ("revived", b"1"), ("unseen", None)):
        write(second, key, value)
    first.start().find()
    for agent in (first, second):
        def state(agent: Finder = agent) -> object:
            entries = call(agent, "GET", "?recurse").json
            return (list(agent.client().query("SELECT flags.rollout, plain.rollout FROM flags, plain")[0]),
                    [(entry["Key"], entry["Flags"], base64.b64decode(entry["Value"])) for entry in entries])

        wait_until(lambda: state() == ([0, 50], [("revived", 0, b"1"), ("same", 0, b"0")]), 30, f"the later writes win at {agent.name}")


def test_beyond_memory(workspace: Workspace) -> None:
    """Values that do not fit into memory are read from the table, also after a transaction too large to be followed row by row."""
    agent = Finder(workspace, "hub")
    agent.configuration.write_text(agent.configuration.read_text() + "[perf]\navailable_mb = 128\n")
    agent.start().find()
    write(agent, "small", b"1")
    agent.client().execute(
        "INSERT INTO consul_kv (key, value) SELECT 'v/' || value, printf('%0*d', 400000, value) FROM generate_series(10, 39)")
    wait_until(lambda: call(agent, "GET", "v/?keys").status == 200, 20, "the keys are loaded")
    check(raw(agent, "v/39") == b"%0400000d" % 39, "a value from the table")
    found = [base64.b64decode(entry["Value"]).lstrip(b"0") for entry in call(agent, "GET", "v/3?recurse").json]
    check_equal(found, [b"%d" % number for number in range(30, 40)], "a list from the table")


def test_command(workspace: Workspace) -> None:
    """`patina kv` needs neither the Consul API nor a schema file."""
    agent = Agent(workspace, "plain").start()
    check_equal((agent.cli("kv", "list").stdout, "does not exist" in agent.cli("kv", "get", "a", expect=1).stderr), ("", True), "no keys")
    binary = workspace.directory / "binary"
    binary.write_bytes(b"\x00\xff\n")
    agent.cli("kv", "put", "app/name", "Bäckerei", "--flags", str(2**64 - 1))
    agent.cli("kv", "put", "app/icon", "--file", binary)
    agent.cli("kv", "put", "other", "")
    command = [workspace.patina, "--config", agent.configuration, "kv", "get", "app/icon"]
    check_equal(subprocess.run(command, capture_output=True, check=True, timeout=30).stdout, b"\x00\xff\n", "a binary value")
    check_equal(json.loads(agent.cli("kv", "get", "app/name", "--json").stdout),
                {"key": "app/name", "flags": 2**64 - 1, "value": "Bäckerei"}, "a key as JSON")
    check_equal([json.loads(line)["value"] for line in agent.cli("kv", "list", "app/", "--json").stdout.splitlines()],
                [[0, 255, 10], "Bäckerei"], "a list as JSON")
    for wrong in (["/a", "1"], ["a//b", "1"], ["a"], ["a", "1", "--flags", "x"]):
        agent.cli("kv", "put", *wrong, expect=2)
    agent.cli("kv", "delete", "app")
    check_equal(agent.cli("kv", "list").stdout, "app/icon\napp/name\nother\n", "all keys")
    agent.cli("kv", "delete", "app", "--recurse")
    agent.cli("kv", "delete", "other")
    check_equal(agent.cli("kv", "list").stdout, "", "after deleting them")


def test_import_and_export(workspace: Workspace) -> None:
    """An export has the format of `consul kv export`, and an import restores it or, if it is invalid, changes nothing."""
    agent = Agent(workspace, "plain").start()
    check_equal(agent.cli("kv", "export").stdout, "[]\n", "no keys")
    values = {"app/": b"", 'app/"é"': bytes(range(256)), "big": b"x" * (300 << 10), **{f"many/{n:03}": b"%d" % n for n in range(501)}}
    entries = [{"key": key, "flags": 2**64 - 1 if key == "app/" else 0, "value": base64.b64encode(value).decode()}
               for key, value in values.items()]
    file = workspace.directory / "keys.json"
    for wrong, words in (({"key": "a", "value": "?"}, "Base64"), ({"key": "/a"}, "leading slash"), ({}, "the key"), (1, "an object")):
        file.write_text(json.dumps([entries[0], wrong]))
        message = agent.cli("kv", "import", file, expect=1).stderr
        check("entry 2" in message and words in message, message)
    check_equal(agent.cli("kv", "list").stdout, "", "after invalid files")
    agent.cli("kv", "put", "many/000", "replaced")
    agent.cli("kv", "put", "other", "kept")
    command = [workspace.patina, "--config", agent.configuration, "kv", "import", "-"]
    done = subprocess.run(command, input=json.dumps(entries).encode(), capture_output=True, check=True, timeout=60)
    check_equal(done.stdout, b"imported 504 keys\n", "an import from standard input")
    check(json.loads(agent.cli("kv", "export").stdout) == [*entries, {"key": "other", "flags": 0, "value": "a2VwdA=="}], "all keys")
    check_equal(agent.cli("kv", "export", "/app/").stdout, json.dumps(entries[:2], indent="\t", ensure_ascii=False) + "\n", "a prefix")
