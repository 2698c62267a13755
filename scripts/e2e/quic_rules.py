"""The gossip port withstands a peer that encrypts correctly and breaks the rules of QUIC. The peer is in scripts/quic_peer.

QUIC_RULES selects the rules whose names contain it. QUIC_MUTATIONS, QUIC_SEED and QUIC_FIRST set the number of mutated connections, their
seed, and the number of the first one.
"""

import collections
import concurrent.futures
import contextlib
import json
import os
import subprocess
import threading

from support import Agent, Workspace, check, check_equal, run, wait_until
from support.marks import time_limit

MUTATIONS = int(os.environ.get("QUIC_MUTATIONS", "600"))
SEED = int(os.environ.get("QUIC_SEED", "1"))
FIRST = int(os.environ.get("QUIC_FIRST", "0"))
RULES_SECONDS, MUTATION_SECONDS = 900, 240 + MUTATIONS // 10
# The cap on an agent's writable memory, which includes the untouched stacks of its threads, and the limit of its resident memory.
DATA_BYTES, RESIDENT_BYTES = 1 << 30, 256 << 20
AGENT_DOWN, TURNED_AWAY = "agent down", "turned away"
STAGES = ["started", "hello_accepted", "established", "survived"]
# The last stage that a tenth of each role's connections must reach. The agent refuses an anonymous client during the handshake.
DEPTHS = {"anonymous": "hello_accepted", "enrolling": "established", "member": "established", "plaintext": "established",
          "server": "established"}
Report = dict[str, object]


class Peer:
    """The test peer and its two agents: one with mutual TLS, and one in plaintext mode."""

    def __init__(self, workspace: Workspace, gossip: str = "") -> None:
        self.workspace, self.authority = workspace, workspace.authority()
        self.authority.issue(workspace.directory)
        self.agents = [Agent(workspace, "mutual", authority=self.authority), Agent(workspace, "plaintext")]
        for agent in self.agents:
            agent.configuration.write_text(agent.configuration.read_text().replace("[gossip]", f"[gossip]\n{gossip}"))
            agent.prefix = ["prlimit", f"--data={DATA_BYTES}", "--core=0"]
            # Collecting a backtrace would keep a crashed agent's port open for seconds.
            agent.environment = {"SWIFT_BACKTRACE": "enable=no"}
            agent.start()

    def run(self, first: int, *arguments: object, seconds: int) -> list[Report]:
        root, folder = self.workspace.root, self.workspace.directory
        done = run([root / ".venv/bin/python3", root / "scripts/quic_peer/run.py", "--port", self.agents[0].gossip_port,
                    "--plaintext-port", self.agents[1].gossip_port, "--certificate", folder / "server_cert.pem",
                    "--key", folder / "server_key.pem", "--first", first, *arguments], timeout=seconds)
        return [json.loads(line) for line in done.stdout.splitlines()]

    def restart(self, report: Report) -> str:
        """Restarts the agent that stopped serving, and returns how it ended."""
        agent = self.agents[report["role"] == "plaintext"]
        with contextlib.suppress(subprocess.TimeoutExpired):
            agent.process.wait(5)
        ending = f"exit code {agent.process.returncode}: {agent.log_text().splitlines()[-1][-300:]}"
        agent.kill()
        agent.start()
        return ending

    def broken_rules(self, only: str) -> list[str]:
        reports: list[Report] = []
        while True:
            batch = self.run(len(reports), "rules", only, seconds=RULES_SECONDS)
            reports += batch
            if not batch or batch[-1]["outcome"] != AGENT_DOWN:
                break
            batch[-1]["outcome"] = f"{AGENT_DOWN} ({self.restart(batch[-1])})"
        check(reports, f"no rule has {only!r} in its name")
        print(f"    {len({report['rule'] for report in reports})} rules in {len(reports)} connections")
        return [f"{report['rule']} ({report['role']}): expected {report['expected']}, found {report['outcome']}"
                for report in reports if not report["holds"]]

    def check_rules(self, only: str) -> None:
        broken = self.broken_rules(only)
        check(not broken, "\n".join([f"{len(broken)} connections had the wrong outcome:", *broken]))
        for agent in self.agents:
            agent.check_alive("after the rules")


@time_limit(RULES_SECONDS)
def test_rules(workspace: Workspace) -> None:
    """Each broken rule of RFC 9000 and RFC 9001 has its expected outcome in each role, and the agent keeps serving."""
    Peer(workspace).check_rules(os.environ.get("QUIC_RULES", ""))


def test_retransmission_with_a_fixed_mtu(workspace: Workspace) -> None:
    """With gossip.max_mtu, an agent retransmits its first flight to silent clients, whatever size they give that flight."""
    Peer(workspace, "max_mtu = 1452").check_rules("retransmission")


def shallow_roles(reports: list[Report]) -> list[str]:
    """The roles whose connections were too often turned away, or ended too early, to show anything."""
    shallow = []
    for role, depth in DEPTHS.items():
        own = [report for report in reports if report["role"] == role]
        deep = sum(STAGES.index(report["stage"]) >= STAGES.index(depth) for report in own)
        if deep <= len(own) / 10 or sum(report["outcome"] == TURNED_AWAY for report in own) > len(own) / 10:
            shallow.append(role)
    return shallow


def test_the_checks_can_fail(workspace: Workspace) -> None:
    """A dead agent breaks a rule and is restarted, and a run whose connections were turned away does not count."""
    peer = Peer(workspace)
    peer.agents[1].kill()
    broken = peer.broken_rules("hello: correct")
    check(len(broken) == 1 and f"(plaintext): expected continues, found {AGENT_DOWN}" in broken[0], f"the broken rules are {broken}")
    peer.agents[1].check_alive("after its restart")
    reports = [{"role": role, "stage": "survived", "outcome": "continues"} for role in DEPTHS if role != "server"]
    reports += [{"role": "enrolling", "stage": "started", "outcome": TURNED_AWAY}]
    check_equal(shallow_roles(reports), ["enrolling", "server"], "the roles that show nothing")


def write_until(stop: threading.Event, members: list[Agent]) -> list[list[int]]:
    """Writes rows at the members in turn. Each must reach the other member before the next is written."""
    written: list[list[int]] = []
    while not stop.wait(0.2):
        key = len(written)
        writer, reader = members[key % 2], members[1 - key % 2]
        writer.client().execute(["INSERT INTO rows (id, number) VALUES (?, ?)", [key, key * 7]])
        written.append([key, key * 7])
        wait_until(lambda key=key, reader=reader: reader.client().query(["SELECT 1 FROM rows WHERE id = ?", [key]]), 60,
                   f"{reader.name} has row {key}")
    return written


@time_limit(MUTATION_SECONDS + 120)
def test_mutations(workspace: Workspace) -> None:
    """Connections with mutated frames and handshakes end no agent under a memory cap, and two members keep replicating."""
    peer = Peer(workspace)
    members = [peer.agents[0], Agent(workspace, "other", peer.agents[:1], peer.authority).start()]
    workspace.wait_for_members(members)
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write_until, stop, members)
        try:
            reports = peer.run(FIRST, "mutate", SEED, MUTATIONS, seconds=MUTATION_SECONDS)
        finally:
            stop.set()
        last = reports[-1]
        if last["outcome"] == AGENT_DOWN:
            check(False, f"an agent stopped serving, with {peer.restart(last)}\nThe role was {last['role']}. Repeat the connection with "
                         f"QUIC_SEED={SEED} QUIC_FIRST={last['number']} QUIC_MUTATIONS=1, or start earlier if a timer was the cause.")
        written = writing.result()

    for role in DEPTHS:
        own = [report for report in reports if report["role"] == role]
        stages = ", ".join(f"{sum(STAGES.index(report['stage']) >= index for report in own)} {name}" for index, name in enumerate(STAGES))
        outcomes = collections.Counter(report["outcome"] for report in own)
        print(f"    {role}: {stages}; {outcomes[TURNED_AWAY]} turned away, {sum(report['repeated'] for report in own)} attempts repeated, "
              f"{len(outcomes)} different outcomes")
    peaks = [agent.resident_bytes("VmHWM") for agent in peer.agents]
    print(f"    {len(written)} rows replicated; the agents' resident memory peaked at {[peak >> 20 for peak in peaks]} MiB")
    check_equal(len(reports), MUTATIONS, "connections")
    check_equal(shallow_roles(reports), [], "the roles whose connections were turned away or ended too early")
    check(max(peaks) <= RESIDENT_BYTES, f"an agent used over {RESIDENT_BYTES >> 20} MiB")
    check(len(written) >= 2, "each member must write during the run")
    for agent in members:
        check_equal(agent.client().query("SELECT id, number FROM rows ORDER BY id"), written, f"the rows of {agent.name}")
    for agent in workspace.agents:
        agent.check_alive("after the mutations")
