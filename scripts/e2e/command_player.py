"""Plays what Corrosion's command line was recorded to do (`vectors/cli.jsonl`, of commit 0d0dd7a6) with a link named `corrosion`.

A line is a set-up (nodes, their schema, configuration and history) or a case: `argv`, what came `before`, and the `exit` code, `stdout`,
`stderr` and what was there `after`. Words in capitals stand for what differs from run to run.

Exit codes and standard output are compared to the letter. On standard error Patina has words of its own, but must name the same cause.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import sqlite3
import subprocess
import tempfile
import uuid
from typing import Any

from command_differences import DIFFERENCES, INNER_STEPS, NOT_PLAYED
from harness import Agent, Failure, Workspace, check, check_equal, wait_until

Case = dict[str, Any]
LINES: list[Case] = [json.loads(line) for line in (pathlib.Path(__file__).parent / "vectors/cli.jsonl").read_text().splitlines()]
SETUPS = {line["setup"]: line for line in LINES if "setup" in line}
CASES = [line for line in LINES if "id" in line]

ANY = {
    "STAMP": r"\d{4}-\d\d-\d\d \d\d?:\d\d:\d\d\.\d+ \+00:00:00", "NUMBER": r"[\d.e-]+", "BYTES": r"\d+", "TIME": r"[\d.]+[nµm]?s",
    "SECONDS": r"[\d.e-]+", "DETAILS": ".+",
}
# Within JSON.
SHAPES = {"NTP64": r"\d{19}|null", "RING": r"\d|null", "RTTS": r"\[(\d+(, \d+)*)?\]|null"}
# What is around a cause in Corrosion's errors.
WRAPPING = r"^rusqlite: | \(actor_id: None, version: None\)| \(os error \d+\)|^error sending request for url \(|(?<=queries)\)|\n$"


def link(workspace: Workspace) -> pathlib.Path:
    """The program under test, by the name of Corrosion's."""
    path = workspace.directory / "corrosion"
    if not path.exists():
        path.symlink_to(workspace.patina)
    return path


class Player:
    """The nodes of one set-up, and the cases that ran on them."""

    def __init__(self, workspace: Workspace, setup: str) -> None:
        self.workspace, self.setup, self.program = workspace, SETUPS[setup], link(workspace)
        self.nodes: dict[str, Agent] = {}
        self.words = {name: str(workspace.directory / name.lower()) for name in ("BACKUP", "COPY", "DICTS")}
        self.held = contextlib.ExitStack()
        self.reader: sqlite3.Connection | None = None
        # Where the recordings have an address at which nobody listens, ours is one that nobody else can take.
        nobody = self.held.enter_context(socket.socket())
        nobody.bind(("127.0.0.1", 0))
        self.closed_port = nobody.getsockname()[1]
        pathlib.Path(self.words["DICTS"]).mkdir()
        pathlib.Path(self.words["DICTS"], "one.dict").write_bytes(b"rows that resemble each other " * 100)
        for name in self.setup["nodes"]:
            self.add(name, alone=name == "S")
        workspace.wait_for_members(cluster := [agent for name, agent in self.nodes.items() if name != "S"])
        versions = "SELECT sum(db_version) FROM crsql_db_versions"
        for count, (name, statements) in enumerate(self.setup.get("history", []), 1):
            self.nodes[name].client().execute(*statements)
            wait_until(lambda count=count: all(agent.client().scalar(versions) == count for agent in cluster), 20, "all have the history")

    def add(self, name: str, alone: bool) -> Agent:
        agent = Agent(self.workspace, f"{name}{len(self.workspace.agents)}")
        agent.patina, agent.database = self.program, agent.directory / "state.db"
        (agent.directory / "schema").mkdir()
        (agent.directory / "schema/10-base.sql").write_text(self.setup["schema"])
        known = [] if alone else [f"127.0.0.1:{other.gossip_port}" for other in self.nodes.values()]
        self.nodes[name] = agent
        self.words |= {f"API_{name}": f"127.0.0.1:{agent.api_port}", f"ADDR_{name}": f"127.0.0.1:{agent.gossip_port}"}
        text = re.sub(r'"(API|ADDR)"', rf'"\1_{name}"', re.sub(r"\[the ADDR.*\]", json.dumps(known), self.setup["config"]))
        agent.configuration.write_text(self.filled(text, name) + ('[api.authz]\nbearer-token = "sesame"\n' if name == "S" else ""))
        agent.start()
        self.name_id(f"ACTOR_{name}", wait_until(lambda: re.search(r"agent ready actor=(\S+)", agent.log_text()), 20, "it is ready")[1])
        return agent

    def name_id(self, word: str, text: str) -> None:
        self.words |= {word: str(uuid.UUID(text)), f"{word}_PLAIN": uuid.UUID(text).hex}

    def filled(self, text: str, node: str) -> str:
        """With what the words stand for in this run."""
        words = self.words | {"DIR": str(self.nodes[node].directory)}
        text = re.sub(r"(127\.0\.0\.1):1\b|(localhost):8080", rf"\1\2:{self.closed_port}", text)
        return re.sub(r"\b(" + "|".join(sorted(words, key=len, reverse=True)) + r")(?![A-Z])", lambda found: words[found[1]], text)

    def play(self) -> list[str]:
        """Plays the cases of the set-up in their order, and returns what went wrong."""
        problems, before = [], None
        with self.held:
            for recorded in CASES:
                if recorded["group"] not in self.setup["groups"] or recorded["id"] in NOT_PLAYED:
                    continue
                case = {"node": self.setup["nodes"][0], **recorded, **DIFFERENCES.get(recorded["id"], {})}
                try:
                    if case["group"] == "off" and self.nodes["S"].process.poll() is None:
                        self.nodes["S"].terminate()
                    for step in case.get("first", []):
                        self.take(step, case["node"])
                    # Each restore gets a node of its own: here they succeed, also where they failed in the recording.
                    if case.get("before") != before or case["node"] == "R":
                        for step in (before := case.get("before")) or []:
                            self.take(step, case["node"])
                    self.judge(json.loads(self.filled(json.dumps(case), case["node"])))
                except (Failure, subprocess.TimeoutExpired) as failure:
                    problems.append(f"{case['id']}: {failure}")
                for step in case.get("then", []):
                    self.take(step, case["node"])
        return problems

    def take(self, step: Case, node: str) -> None:
        if "note" in step:
            return self.stopped_node(step["note"])
        agent = self.nodes[node := step.get("node", node)]
        step = json.loads(self.filled(json.dumps(step), node))
        if "transaction" in step:
            agent.client().transact(step["transaction"])
        elif "file" in step:
            pathlib.Path(step["file"]).parent.mkdir(exist_ok=True)
            pathlib.Path(step["file"]).write_text(step["text"])
        elif "remove" in step:
            (shutil.rmtree if os.path.isdir(step["remove"]) else os.remove)(step["remove"])
        elif "subscribe" in step:
            self.name_id(step["as"], self.subscribe(agent, step["subscribe"]))
        else:
            if step["argv"][0] == "backup":
                pathlib.Path(step["argv"][1]).unlink(missing_ok=True)
            self.run({"node": node, "argv": step["argv"] + ([] if "-c" in step["argv"] else ["-c", str(agent.configuration)])})

    def subscribe(self, agent: Agent, query: str) -> str:
        connection = self.held.enter_context(contextlib.closing(agent.client())).connection
        connection.request("POST", "/v1/subscriptions", json.dumps(query), {"content-type": "application/json"})
        return connection.getresponse().headers["corro-query-id"]

    def stopped_node(self, note: str) -> None:
        """Makes the node R and the file COPY as a note describes them."""
        copy = pathlib.Path(self.words["COPY"])
        copy.unlink(missing_ok=True)
        if "a copy of BACKUP" in note:
            shutil.copy(self.words["BACKUP"], copy)
        elif "a text file" in note:
            copy.write_text("text\n" * 400)
        agent = self.add("R", alone=True)
        agent.client().execute("INSERT INTO todo (id, title) VALUES (77, 'old')")
        if "one subscription" in note:
            self.subscribe(agent, "SELECT id FROM todo")
        agent.terminate()
        if "was deleted" in note:
            for suffix in ("", "-wal", "-shm"):
                pathlib.Path(f"{agent.database}{suffix}").unlink(missing_ok=True)
        if "another process opened" in note:
            self.reader = self.held.enter_context(contextlib.closing(agent.open()))
            self.reader.execute("SELECT * FROM todo").fetchall()

    def run(self, case: Case) -> tuple[int, str, str]:
        """Exit code, standard output and standard error. A signal is sent when the program has done what is expected of it."""
        variables = {name: text for name, text in os.environ.items() if "__" not in name and not re.search("^LOG_|_LOG$", name)}
        variables = {name: text for name, text in (variables | {"NO_COLOR": "1"} | case.get("env", {})).items() if text != "UNSET"}
        with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
            def text(file: Any) -> str:  # noqa: ANN401
                return os.pread(file.fileno(), 1 << 24, 0).decode(errors="replace")

            def is_done() -> bool:
                if case["argv"][0] == "agent":
                    return "agent ready" in text(output)
                return bool(re.fullmatch(pattern(case["stdout"]), text(output))) and all(map(os.path.exists, case.get("after", {})))

            process = subprocess.Popen(
                [self.program, *case["argv"]], cwd=self.nodes[case["node"]].directory, env=variables, stdin=subprocess.PIPE, stdout=output,
                stderr=errors, start_new_session=True)
            try:
                with contextlib.suppress(BrokenPipeError), process.stdin:
                    process.stdin.write(case.get("stdin", "").encode())
                if "signal" in case:
                    wait_until(lambda: process.poll() is not None or is_done(), 20, "it is ready for the signal")
                    process.send_signal(signal.Signals[case["signal"].split()[0]])
                return process.wait(30), text(output), text(errors)
            finally:
                process.kill()
                process.wait()

    def judge(self, case: Case) -> None:
        key = self.nodes[case["node"]].directory / "ca_key.pem"
        key_before = key.exists() and key.read_bytes()
        code, output, errors = self.run(case)
        shown = f"\n  stdout: {output[:700]!r}\n  stderr: {errors[:700]!r}"
        check(code == case["exit"], f"exit code {code}, not {case['exit']}{shown}")
        check(names_cause(case, errors), f"standard error does not say {case.get('says', case.get('stderr', 'nothing'))!r}{shown}")
        if "help" in case:
            check_help(case["help"], output)
        elif case["argv"][:1] == ["agent"]:
            check_log(case, output)
        elif case.get("unordered"):
            check_documents(case["stdout"], output)
        else:
            check(re.fullmatch(pattern(case.get("stdout", "")), output), f"standard output is not {case.get('stdout', '')[:700]!r}{shown}")
        for name, expected in case.get("after", {}).items():
            if name == "the key is":
                check(key.read_bytes() != key_before, "the key is the former one")
            else:
                self.check_after(case, name, expected)

    def check_after(self, case: Case, name: str, expected: Any) -> None:  # noqa: ANN401
        """Of what was there afterwards, all that is not in Corrosion's inner tables and files."""
        agent = self.nodes[case["node"]]
        path = agent.directory / name
        if name in ("exists", "absent"):
            for file in expected:
                is_inner = re.search("(subscriptions|-wal|-shm)$", file)
                check(is_inner or os.path.exists(file) == (name == "exists"), f"{file}: not {name}")
        elif name == "files":
            check_equal(sorted(os.listdir(case["argv"][case["argv"].index("--out") + 1])), sorted(expected), "files")
        elif name == "the reader sees":
            check_equal(self.reader.execute("SELECT group_concat(id) FROM todo").fetchone()[0], expected, name)
        elif name == "started":
            client = agent.start().client()
            actor = str(uuid.UUID(bytes=bytes(client.scalar("SELECT crsql_site_id()"))))
            check_equal(actor if actor in self.words.values() else "a new one", expected["actor"], "the actor")
            check_equal(client.query("SELECT * FROM todo ORDER BY id"), expected["todo"], "the rows")
            agent.terminate()
        elif name.endswith(".pem"):
            check(path.read_text().startswith("-----BEGIN CERTIFICATE-----"), f"{name} is no certificate")
        elif name.endswith(".db"):
            if "rows of todo" in expected:
                with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
                    check_equal(database.execute("SELECT count(*) FROM todo").fetchone()[0], expected["rows of todo"], f"rows in {name}")
        else:
            check_equal(path.read_text() if path.exists() else None, expected, name)


def pattern(recorded: str) -> str:
    """What matches recorded output, but for the lines about steps that Patina does not take."""
    for step in INNER_STEPS:
        recorded = re.sub(rf"(?m)^ *[A-Z]+ {step}\n", "", recorded)
    return re.sub("|".join(ANY), lambda found: f"(?:{ANY[found[0]]})", re.escape(recorded))


def names_cause(case: Case, errors: str) -> bool:
    recorded = case.get("stderr", "")
    if "says" in case:
        return bool(re.search(case["says"], errors))
    if case.get("usage"):
        words = re.findall(r"(?<=')[^'\s]+|--[\w-]+", recorded) or ["USAGE: corrosion"]
        return any(word in errors for word in words)
    if not recorded:
        return not errors
    # Of a configuration, the place is the cause that both can name.
    places = [case["argv"][-1], *case.get("env", {})] if case["group"] == "config" and "sending request" not in recorded else []
    return any(cause in errors for cause in [re.sub(WRAPPING, "", recorded), *places])


def check_help(named: Case, text: str) -> None:
    check("USAGE: corrosion" in text and not re.search(r"\bpatina [a-z]", text), f"the help names another program:\n{text}")
    for name in named.get("commands", []) + [re.split(" [<=]", option)[0] for option in named["options"]]:
        check(re.search(r"See 'corrosion help" if name == "help" else rf"(?m)^  {name}\b", text), f"the help does not name {name}:\n{text}")
    check(len(re.findall(r"(?m)^  <", text)) >= len(named.get("arguments", [])), f"the help lacks an argument:\n{text}")


def check_log(case: Case, text: str) -> None:
    """An agent that has started logs to standard output, in Corrosion's form and with its levels."""
    if "signal" not in case:
        return
    recorded = case.get("log", [""])[0]
    if recorded.startswith("{"):
        first, recorded = json.loads(text.splitlines()[0]), json.loads(recorded)
        check_equal(first | {"timestamp": "STAMP"}, recorded, "the first line of the log")
    else:
        for line in text.splitlines():
            check(re.match(r"\S+Z ( INFO| WARN|ERROR) [\w.:]+: ", line), f"a line of the log: {line!r}")
        # Level and the beginning of the message; the parts of the agent have other names.
        for level, message in re.findall(r"^(\w+) \S+: ([^:]+)", recorded):
            check(re.search(rf"{level} \S+: {message}", text), f"the log does not say {message!r}:\n{text}")


def check_documents(recorded: str, text: str) -> None:
    """Log lines, then JSON documents in any order. Each is indented, with its keys in order."""
    def cut(whole: str) -> tuple[str, list[Any]]:
        head, *documents = re.split(r"(?m)^(?={)", whole)
        return head, [json.loads(re.sub(rf": ({'|'.join(SHAPES)})\b", r': "\1"', document)) for document in documents]

    def fits(expected: Any, found: Any) -> bool:  # noqa: ANN401
        if isinstance(expected, dict):
            return isinstance(found, dict) and expected.keys() == found.keys() and all(fits(expected[key], found[key]) for key in expected)
        if isinstance(expected, str) and expected in SHAPES:
            return bool(re.fullmatch(SHAPES[expected], json.dumps(found)))
        return expected == found

    (expected_head, expected), (head, found) = cut(recorded), cut(text)
    check(re.fullmatch(pattern(expected_head), head), f"before the JSON: {head!r}, not {expected_head!r}")
    check_equal(text, head + "".join(json.dumps(document, indent=2, sort_keys=True) + "\n" for document in found), "the layout")
    check(len(found) == len(expected) and all(any(fits(one, other) for other in found) for one in expected), f"{found}, not {expected}")
