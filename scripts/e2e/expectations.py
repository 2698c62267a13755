"""A cluster that runs with Corrosion's configuration, and what may be expected of it: for `compatibility`."""

import contextlib
import itertools
import json
import re
import tomllib

from doors import Curl, Python, ask_socket
from harness import Agent, check, check_equal, free_ports, run, wait_until

# A configuration with every key of Corrosion. The agent of the second node runs with it, that of the third with the other spellings.
CONFIGURATION = """
[db]
path = "{0}/patina.db"
schema_paths = ["{0}/schema.sql"]
subscriptions_path = "{0}/subscriptions"
cache_size_kib = -65536
[api]
bind_addr = ["127.0.0.1:{1}", "127.0.0.1:{2}"]
endpoint_name = "east"
authorization = {{ bearer-token = "sesame" }}
pg = {{ bind_addr = "127.0.0.1:{3}", readonly = true }}
[gossip]
bind_addr = "127.0.0.1:{3}"
external_addr = "127.0.0.1:{3}"
client_addr = "127.0.0.1:0"
bootstrap = ["127.0.0.1:{4}"]
plaintext = false
tls = {{ cert_file = "{0}/server_cert.pem", key_file = "{0}/server_key.pem", ca_file = "{5}/ca_cert.pem", insecure = false, \
client = {{ cert_file = "{0}/client_cert.pem", key_file = "{0}/client_key.pem" }} }}
max_mtu = 1400
idle_timeout_secs = 30
disable_gso = true
member_id = 7
compression = {{ enabled = true, level = 3 }}
broadcast = {{ plumtree = {{ prune_threshold = 5, eager_ratios = {{ near-pct = 50, mid-pct = 30, far-pct = 20 }} }} }}
[perf]
wal_threshold_mb = 128
apply_channel_len = 2048
changes_channel_len = 1024
empties_channel_len = 1024
to_send_channel_len = 512
notifications_channel_len = 512
schedule_channel_len = 512
clearbuf_channel_len = 512
bcast_channel_len = 512
foca_channel_len = 256
sql_tx_timeout = 60
processing_queue_len = 20000
min_sync_backoff = 1
max_sync_backoff = 15
partial_retry_backoff = 1
apply_queue_timeout = 10
apply_queue_min_batch_size = 100
apply_queue_step_base = 500
apply_queue_max_batch_size = 16000
apply_queue_batch_threshold_ratio = 0.9
[admin]
uds_path = "{0}/admin.sock"
[log]
format = "json"
colors = false
[telemetry]
prometheus = {{ bind_addr = "127.0.0.1:{6}" }}
open-telemetry = "from-env"
[consul.client]
address = "127.0.0.1:8501"
[reaper]
check_interval = 3600
check_orphaned_pks = false
row_limit = 500
tables = {{ rows = {{ retention = "30d" }} }}
"""
SPELLINGS = {"bind_addr": "addr", "authorization": "authz", "bearer-token": "bearer", "uds_path": "path"}


class Cluster:
    """Three nodes with certificates, and every way into the first. The others write, and show what a configuration does."""

    def __init__(self, workspace):
        self.workspace, self.numbers = workspace, itertools.count(1_000)
        self.authority, self.metrics_ports = workspace.authority(), free_ports(3)
        self.agents = [Agent(workspace, "node-1", authority=self.authority)]
        text = self.agents[0].configuration.read_text()
        self.agents[0].configuration.write_text(
            text.replace("[api]", "[api]\nmax_body_bytes = 65536").replace("[gossip]", "[gossip]\nmember_id = 7")
            + '[reaper.tables.rows]\nretention = "30d"\n[telemetry]\n'
            + f'prometheus.addr = "127.0.0.1:{self.metrics_ports[0]}"\n')
        self.agents[0].start()
        self.keys, self.second_ports = set(), free_ports(2)
        for number, spellings in ((2, {}), (3, SPELLINGS)):
            agent = Agent(workspace, f"node-{number}", authority=self.authority)
            text = CONFIGURATION.format(
                agent.directory, agent.api_port, self.second_ports[number - 2], agent.gossip_port, self.agents[0].gossip_port,
                self.authority.directory, self.metrics_ports[number - 1])
            for name, other in spellings.items():
                text = re.sub(rf"\b{name}\b", other, text)
            self.keys |= set(leaves(tomllib.loads(text)))
            agent.configuration.write_text(text)
            # The default endpoint could be a real collector on this machine.
            agent.environment["OTEL_SDK_DISABLED"] = "true"
            self.agents.append(agent.start())
        wait_until(lambda: self.agents[0].client().request("GET", "/v1/health").json["response"]["members"] == 3, 20, "three members")
        token = ["authorization: Bearer sesame"]
        self.doors = [
            [Curl(workspace, agent.api_port, version, token if agent is not self.agents[0] else ())
             for version in ("--http1.1", "--http2-prior-knowledge")] for agent in self.agents]
        self.python = Python(workspace, self.agents[0].api_port)
        self.agents[0].client().execute("INSERT INTO shared (name, value) VALUES ('kept', 1), ('deleted', 2)")
        self.agents[0].client().execute("DELETE FROM shared WHERE name = 'deleted'")

    def fresh(self, *values):
        """The same, with another number in place of each NUMBER."""
        number = str(next(self.numbers))
        return [value if isinstance(value, bytes) else json.loads(json.dumps(value).replace("NUMBER", number)) for value in values]

    def lone(self, **options):
        """An agent without a cluster, for what would disturb one."""
        return Agent(self.workspace, f"lone-{next(self.numbers)}", **options)


def leaves(tree, path=()):
    """The keys of a configuration, from the section down."""
    for key, value in tree.items():
        if isinstance(value, dict):
            yield from leaves(value, (*path, key))
        else:
            yield ".".join((*path, key))


# Kinds of checks: each gives a function of the cluster.


def ask(request, body=None, has="", status=200, headers=(), node=1):
    """Over both versions of HTTP the answer has this status, and the expression matches its headers or its body."""
    def verify(cluster):
        for door in cluster.doors[node - 1]:
            sent, pattern = cluster.fresh(body, has)
            found, text = door.ask(request, sent, headers)
            shown = f"{door}: {request} {str(sent)[:300]}"
            check_equal(found, status, f"status of {shown}\n{text[:1000]}")
            check(re.search(pattern, text), f"{shown}: no {pattern!r} in\n{text[:1000]}")
    return verify


def follow(request, body, *steps, head=""):
    """A stream over both versions of HTTP. A step is an expression that the next line matches, or statements that another node runs."""
    def verify(cluster, *doors):
        for door in doors or cluster.doors[0]:
            sent, path, expected = cluster.fresh(body, request, steps)
            with contextlib.closing(door.follow(path, sent)) as lines:
                answered = "\n".join(iter(lines.next, "")).lower()
                check(re.match(rf"(?s)http/\S+ 200.*{head}", answered), f"{door}: {path}: {answered}")
                for step in expected:
                    if isinstance(step, str):
                        line = lines.next()
                        check(line and re.search(step, line), f"{door}: {path} {sent}: expected {step!r}, found {line!r}")
                    else:
                        status, text = cluster.doors[2][0].ask("POST /v1/transactions", step)
                        check_equal(status, 200, f"status of {step}\n{text}")
    return verify


def python(expression, pattern):
    """What the Python client gives for an expression, as JSON."""
    def verify(cluster):
        asked, expected = cluster.fresh(expression, pattern)
        text = json.dumps(cluster.python.run(asked))
        check(re.search(expected, text), f"{asked}: expected {expected!r}, found {text[:1000]}")
    return verify


def sql(statement, pattern):
    """The rows of a query are the same through all doors, and the expression matches them."""
    def verify(cluster):
        for door in cluster.doors[0]:
            _, text = door.ask("POST /v1/queries", statement)
            rows = [json.loads(line)["row"][1] for line in text.splitlines() if line.startswith('{"row"')]
            check(re.search(pattern, json.dumps(rows)), f"{door}: {statement}: no {pattern!r} in\n{text[:1000]}")
        check_equal(cluster.python.run(f"client.query({statement!r}).all()"), rows, f"the Python client's rows of {statement}")
    return verify


def command(*arguments, has="", code=0, node=1, environment=None):
    """The command line exits so, and prints what the expression matches. `{0}` is its node's directory, `{1}` the first node's address."""
    def verify(cluster):
        agent = cluster.agents[node - 1]
        first = f"127.0.0.1:{cluster.agents[0].api_port}"
        given = [argument.replace("{0}", str(agent.directory)).replace("{1}", first) for argument in arguments]
        variables = {name: text.replace("{1}", first) for name, text in (environment or {}).items()}
        configuration = [] if {"-c", "--config"} & set(given) else ["--config", agent.configuration]
        done = run([agent.patina, *configuration, *given], cwd=agent.directory, expect=code, environment=variables)
        check(re.search(has, done.stdout + done.stderr), f"{given}: no {has!r} in\n{done.stdout[:1000]}{done.stderr[:1000]}")
    return verify


def admin(request, *patterns, node=1):
    """The frames that the admin socket answers with, and no others."""
    def verify(cluster):
        frames = [json.dumps(frame) for frame in ask_socket(cluster.agents[node - 1].admin, request)]
        check(len(frames) == len(patterns) and all(map(re.search, patterns, frames)), f"{request}: expected {patterns}, found {frames}")
    return verify


def refuses(key, value):
    """An agent does not start with this value in place of that of the second node, and names the key or the value."""
    def verify(cluster):
        section, _, name = key.rpartition(".")
        # Behind the name of its section: client.cert_file is not tls.cert_file.
        before, found, after = configured(cluster).partition(section.rpartition(".")[2])
        text, count = re.subn(rf"\b{name} = [^,}}\n]+", f"{name} = {value}", after, count=1)
        check(found and count, f"{key} is not in the configuration")
        ends(cluster, before + found + text, f"{re.escape(key)}|{re.escape(value.strip(chr(34)))}")
    return verify


def configured(cluster):
    """The configuration of the second node, for an agent with a database and ports of its own."""
    agent = cluster.agents[1]
    text = re.sub(r"127\.0\.0\.1:\d+", "127.0.0.1:0", agent.configuration.read_text()).replace('["127.0.0.1:0"]', "[]")
    return text.replace("patina.db", "other.db").replace("admin.sock", "other.sock")


def ends(cluster, configuration, pattern):
    """An agent with this configuration ends with 1 and says why."""
    path = cluster.workspace.directory / "refused.toml"
    path.write_text(configuration)
    done = run([cluster.workspace.patina, "--config", path, "agent"], expect=1, timeout=20)
    check(re.search(pattern, done.stderr), f"no {pattern!r} in\n{done.stderr}")


def holds(condition):
    def verify(cluster):
        check(condition(cluster), "it does not hold")
    return verify
