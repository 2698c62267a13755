"""Subscribers are told every change once, whatever happens to their agent, and machines can follow everything."""

import functools
import json
import random
import subprocess
import threading
import time

from harness import SCHEMA, Agent, check, check_equal, run, wait_for_equal_dumps, wait_until
from support import nightly, timed
from streams import Loop, Stream, request

QUERIES = [
    ["SELECT id, node, number FROM rows WHERE id % 50 = ?", None],
    "SELECT count(*), sum(number) FROM rows",
    "SELECT node, count(*) FROM rows GROUP BY node",
    "SELECT id, number FROM rows ORDER BY number DESC, id LIMIT 10",
    "SELECT r.id, s.value FROM rows r LEFT JOIN shared s ON s.value = r.id WHERE r.id < 100",
]


@functools.lru_cache(maxsize=1 << 16)
def decode(line):
    """An event. Clients of one query get the same lines, and a client that is slower than the writers would be told so some day."""
    return json.loads(line)


class Subscriber:
    """Keeps the result of a query by the events alone, and goes on where it was whenever its stream breaks."""

    def __init__(self, loop, agent, query):
        self.loop, self.agent, self.query = loop, agent, query
        self.rows, self.last, self.id = {}, 0, None
        self.faults, self.returns, self.restarts = [], 0, 0
        self.stream, self.retry = None, 0

    def connect(self):
        """Tried again every second while the agent is away."""
        # An agent admits a limited number of requests at once. Its refusal has no line break, and leaves the connection open.
        if self.stream and self.stream.headers.get("patina-error-code") == "overloaded":
            self.stream.close()
            self.stream = None
        if self.stream or time.monotonic() < self.retry:
            return
        resumes = self.id and self.last
        data = request(f"/v1/subscriptions/{self.id}?from={self.last}", method="GET") if resumes else request("/v1/subscriptions", self.query)
        self.retry = time.monotonic() + 1
        try:
            self.stream = Stream(self.loop, self.agent.api_port, data, self.lines, self.ended)
            self.returns += 1 if resumes else 0
        except OSError:
            self.stream = None

    def ended(self, stream):
        self.stream = None

    def lines(self, stream, lines):
        if stream.status != 200:
            # Unknown: after that a client begins anew. It must not happen here, where no power is lost.
            self.faults.append(f"status {stream.status}: {lines[0][:200]}")
            self.id, self.last = None, 0
            return
        self.id = stream.headers.get("corro-query-id", self.id)
        for line in lines:
            event = decode(line)
            if "columns" in event:
                self.rows = {}
                self.restarts += 1
            elif "row" in event:
                self.rows[event["row"][0]] = event["row"][1]
            elif "eoq" in event:
                self.last = event["eoq"]["change_id"]
            elif "change" in event:
                self.take(*event["change"])
            else:
                self.faults.append(f"{event}")

    def take(self, kind, row, cells, change):
        if change != self.last + 1:
            self.faults.append(f"change {change} follows {self.last}")
        self.last = change
        if (row in self.rows) != (kind != "insert"):
            self.faults.append(f"{kind} of row {row}, change {change}")
        if kind == "delete":
            self.rows.pop(row, None)
        else:
            self.rows[row] = cells


def write(agents, stop, count):
    """Small transactions at agents that are up."""
    draw, clients = random.Random(1), {}
    while not stop.is_set():
        agent = draw.choice(agents)
        row = draw.randrange(2_000)
        statement = (
            ["DELETE FROM rows WHERE id = ?", [row]] if draw.random() < 0.2 else
            ["INSERT INTO rows (id, node, number) VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET node = excluded.node, number = excluded.number",
             [row, agent.name, draw.randrange(1_000)]])
        shared = ["INSERT INTO shared (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value", [f"k{row % 20}", row]]
        try:
            clients.setdefault(agent.name, agent.client(timeout=5)).transact([statement, shared])
            count[0] += 1
        except Exception:  # noqa: BLE001 - the agent is away
            clients.pop(agent.name, None)
        time.sleep(0.01)


def killed_agents(workspace, seconds, every, count):
    """Subscribers on five agents, one of which is killed again and again: nobody may miss a change or get one twice."""
    loop, stop, transactions = Loop(), threading.Event(), [0]
    agents = workspace.cluster(5, schema=SCHEMA)
    subscribers = []
    for number in range(count):
        query = QUERIES[number % len(QUERIES)]
        query = [query[0], [number // 5 % 50]] if isinstance(query, list) else query
        subscribers.append(Subscriber(loop, agents[number // len(QUERIES) % 5], query))
    writer = threading.Thread(target=write, args=(agents, stop, transactions), daemon=True)
    writer.start()
    try:
        began, kills, down, back = time.monotonic(), 0, None, 0
        while (now := time.monotonic() - began) < seconds:
            for subscriber in subscribers:
                subscriber.connect()
            loop.run(0.1)
            if down is None and now > (kills + 1) * every:
                down, back = random.Random(kills).choice(agents), now + 2
                down.kill()
                kills += 1
                faults = sum(len(each.faults) for each in subscribers)
                print(f"    {now:5.0f} s: {down.name} is killed; {transactions[0]} transactions, {faults} faults", flush=True)
            elif down and now > back:
                down.start(wait=False)
                down = None
        if down:
            down.start(wait=False)
    finally:
        stop.set()
        writer.join()
    wait_for_equal_dumps(agents, 60)
    # Nothing is written any more: who is only late hears more and gets there, and who missed a change never does.
    wrong, heard, quiet = subscribers, 0, time.monotonic() + 30
    while wrong and time.monotonic() < quiet:
        for subscriber in subscribers:
            subscriber.connect()
        loop.run(1)
        if heard != (heard := sum(each.last for each in subscribers)):
            quiet = time.monotonic() + 30
            continue
        results = {}
        wrong = [each for each in wrong if not same(each, results)]
    faulty = [each for each in subscribers if each.faults]
    changes, returns = sum(each.last for each in subscribers), sum(each.returns for each in subscribers)
    print(
        f"    {count} subscribers, {kills} kills, {transactions[0]} transactions, {changes} changes heard, {returns} times gone on where it "
        f"was; {len(faulty)} with faults, {len(wrong)} with another result than the query's")
    shown = "".join(f"\n{each.agent.name}, {each.query}: {each.faults[:3]}" for each in (faulty + wrong)[:5])
    check(not faulty and not wrong, f"subscribers missed changes or got them twice{shown}")
    check(kills == 0 or returns > 0, "nobody went on after a kill")


def same(subscriber, results):
    """Whether a subscriber has what its query gives; `results` keeps what was asked already."""
    question = (subscriber.agent.name, json.dumps(subscriber.query))
    if question not in results:
        results[question] = sorted(map(json.dumps, subscriber.agent.client().query(subscriber.query)))
    return results[question] == sorted(map(json.dumps, subscriber.rows.values()))


@timed
@nightly
def test_killed_agents(workspace):
    """100 subscribers on five agents, one of which is killed every 8 s: nobody misses a change (make test-subscriptions does more)."""
    killed_agents(workspace, 25, 8, 100)


def test_restart(workspace):
    """After a stop and a start a client goes on where it was, with what was written by others meanwhile."""
    agents = workspace.cluster(2)
    loop, heard, ended = Loop(), [], []
    query = "SELECT id, payload FROM rows WHERE id < 100"
    stream = Stream(
        loop, agents[0].api_port, request("/v1/subscriptions", query), lambda _, lines: heard.extend(map(json.loads, lines)), ended.append)
    loop.run(10, lambda: any("eoq" in line for line in heard))
    agents[1].client().execute("INSERT INTO rows (id, payload) VALUES (1, 'a')")
    loop.run(10, lambda: any("change" in line for line in heard))
    check_equal(heard[-1], {"change": ["insert", 1, [1, "a"], 1]}, "the change that another node made")
    code, _ = agents[0].terminate()
    check_equal(code, 0, "exit code")
    loop.run(5, lambda: ended)
    check(ended, "the stream did not end with the agent")
    agents[1].client().execute("UPDATE rows SET payload = 'b' WHERE id = 1")
    agents[0].start()
    heard.clear()
    path = f"/v1/subscriptions/{stream.headers['corro-query-id']}?from=1"
    Stream(loop, agents[0].api_port, request(path, method="GET"), lambda _, lines: heard.extend(map(json.loads, lines)))
    loop.run(20, lambda: heard)
    check_equal(heard[:1], [{"change": ["update", 1, [1, "b"], 2]}], "what changed while the agent was away")


def test_dead_host(workspace):
    """Who follows the services on living hosts hears at once when a host dies, and when it is back."""
    agents = []
    for name in ("ams-1", "fra-1", "fra-2"):
        agents.append(Agent(workspace, name, agents[:1], lines=f'host_name = "{name}"\nregion = "{name[:3]}"').start())
    workspace.wait_for_members(agents)
    client = agents[0].client()
    client.execute("INSERT INTO rows (id, node, number) VALUES (1, 'ams-1', 80), (2, 'fra-1', 80), (3, 'fra-2', 80)")
    query = "SELECT r.id, m.region FROM rows AS r JOIN __patina_members AS m ON m.host = r.node WHERE m.state = 'alive'"
    loop, heard = Loop(), []
    Stream(loop, agents[0].api_port, request("/v1/subscriptions", query), lambda _, lines: heard.extend(map(json.loads, lines)))
    loop.run(10, lambda: any("eoq" in line for line in heard))
    rows = sorted(line["row"][1] for line in heard if "row" in line)
    check_equal(rows, [[1, "ams"], [2, "fra"], [3, "fra"]], "services on living hosts")

    def next_change(what):
        heard.clear()
        loop.run(40, lambda: heard)
        check(heard, f"nothing was heard {what}")
        return [line["change"][:1] + line["change"][2:3] for line in heard]

    agents[2].kill()
    check_equal(next_change("when a host died"), [["delete", [3, "fra"]]], "the dead host")
    agents[2].start()
    check_equal(next_change("when the host was back"), [["insert", [3, "fra"]]], "the host that is back")


def test_feed(workspace):
    """patina feed prints every change, goes on after a crash of the agent, and in another run behind the last id."""
    agent = workspace.cluster(1)[0]
    command = [workspace.patina, "--config", agent.configuration, "feed"]
    lines = []

    def follow(process):
        for line in process.stdout:
            lines.append(json.loads(line))

    process = workspace.spawn(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    threading.Thread(target=follow, args=(process,), daemon=True).start()
    wait_until(lambda: lines, 20, "the feed begins")
    client = agent.client()
    client.execute("INSERT INTO rows (id, payload) VALUES (1, 'a'), (2, 'b')", "DELETE FROM rows WHERE id = 1")
    wait_until(lambda: len(lines) == 4, 10, f"three changes: {lines}")
    changes = [line["change"] for line in lines[1:]]
    check_equal([(each["type"], each["key"]) for each in changes], [("insert", [1]), ("insert", [2]), ("delete", [1])], "the changes")
    check_equal({each["commit"] for each in changes}, {changes[-1]["id"]}, "one commit")
    agent.kill()
    agent.start()
    agent.client().execute("UPDATE rows SET payload = 'c' WHERE id = 2")
    wait_until(lambda: len(lines) >= 6, 40, f"the feed goes on: {lines}")
    check_equal((lines[-1]["change"]["old"]["payload"], lines[-1]["change"]["new"]["payload"]), ("b", "c"), "the update")
    process.kill()
    agent.client().execute("DELETE FROM rows")
    last = lines[-1]["change"]["id"]
    del lines[:]
    process = workspace.spawn([*command, "--after", last, "--table", "rows"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    threading.Thread(target=follow, args=(process,), daemon=True).start()
    wait_until(lambda: len(lines) == 2, 20, f"the feed goes on in another run: {lines}")
    check_equal(lines[1]["change"]["type"], "delete", "what was missed")
    done = run([*command, "--after", 5], expect=1)
    check("read the tables" in done.stderr, f"an unknown place: {done.stderr}")
