"""Regions, prepared queries, and the way from a registered service to nginx and SQL."""

import contextlib
import json
import re
import subprocess
import time
import urllib.request

import recorded
from harness import Agent, check, check_equal, free_ports, run, wait_until
from nginx import Nginx
from services import Finder
from templates import Backend
from tokens import SERVICES, TokenAgent


def block(workspace, page, having):
    """The first code block of a guide that has this text."""
    blocks = re.findall(r"```\w*\n(.*?)```", (workspace.root / "docs/guides" / page).read_text(), re.DOTALL)
    return next(text for text in blocks if having in text)


def regional(workspace, name, region, bootstrap=()):
    agent = Finder(workspace, name, bootstrap)
    agent.configuration.write_text(agent.configuration.read_text().replace("[gossip]\n", f'[gossip]\nregion = "{region}"\n'))
    return agent


def call(port, method, path, body=None, headers=None):
    """The status and the body of a request to the Consul API."""
    status, _, content, _ = recorded.ask(port, {"method": method, "path": f"/v1/{path}", "body": body, "send": headers or {}}, {})
    return status, json.loads(content) if status == 200 and content else content


def test_failover(workspace):
    """The guide's query, created on one host, serves the own region on another, and the next one when that fails."""
    first = regional(workspace, "ams-1", "ams").start()
    here, far = (regional(workspace, name, name[:3], [first]).start() for name in ("ams-2", "fra-1"))
    agents = [first, here, far]
    workspace.wait_for_members(agents)
    for number, agent in enumerate(agents, 1):
        service = {"Name": "web", "Port": 8000 + number, "Check": {"TTL": "10m", "Status": "passing"}}
        check_equal(call(agent.find().consul_port, "PUT", "agent/service/register", service)[0], 200, "a registration")
    external = {"Node": "a-rack", "Address": "fd00::9", "NodeMeta": {"region": "iad"}, "Service": {"Service": "web", "Port": 9}}
    check_equal(call(far.consul_port, "PUT", "catalog/register", external)[0], 200, "a host without an agent")

    def nodes(path):
        return [entry["Node"] if isinstance(entry["Node"], str) else entry["Node"]["Node"] for entry in here.ask(path)[0]]

    # The unmeasured host is the first by name, so it goes last only once all others are measured.
    wait_until(lambda: nodes("health/service/web?near=_agent")[3:] == ["a-rack"], 30, "the host at an unknown distance is last")
    for path in ("catalog/nodes", "catalog/service/web", "health/service/web", "health/checks/web", "health/state/passing"):
        check_equal([nodes(f"{path}?near={near}")[0] for near in ("_agent", "fra-1")], ["ams-2", "fra-1"], path)
    check_equal(nodes("health/service/web?node-meta=region:ams"), ["ams-1", "ams-2"], "the hosts of a region")
    check_equal(nodes("catalog/nodes?filter=Meta.region+==+fra"), ["fra-1"], "a filter")
    for path in ("catalog/nodes", "catalog/service/web", "health/service/web", "health/checks/web"):
        found = [nodes(f"{path}?dc={name}") for name in ("FRA", "ams")]
        check_equal(found, [["fra-1"], ["ams-1", "ams-2"]], f"a region as the datacenter of {path}")
    check_equal((len(nodes("health/service/web?dc=dc1")), list(here.ask("catalog/services?dc=iad")[0])), (4, ["web"]), "other lists")
    for path in ("health/service/web?dc=mia", "kv/a?dc=fra", "query?dc=fra"):
        check_equal(call(here.consul_port, "GET", path), (500, "No path to datacenter"), path)
    check_equal(here.dig("fra-1.node.consul", "TXT"), ['"region=fra"'], "the TXT record")

    def shell(agent, having):
        script = (
            block(workspace, "nearest-instance.md", having).replace("8500", str(agent.consul_port)).replace("8600", str(agent.dns_port))
        )
        return run(["bash", "-ec", script]).stdout

    def ports(name="nearest-web", *options):
        return [int(line.split()[2]) for line in here.dig(f"{name}.query.consul", "SRV", *options)]

    check("ID" in json.loads(shell(far, "name_prefix_match")), "the query has an ID")
    wait_until(lambda: ports() == [8002, 8001], 10, "the own region is served, this host first")
    *records, body = shell(here, "nearest-web/execute").split("\n")
    check_equal((len(records), json.loads(body)["Datacenter"], json.loads(body)["Failovers"]), (2, "ams", 0), "the guide's lookups")
    check_equal(ports("_nearest-web._tcp", "+tcp"), [8002, 8001], "the form of RFC 2782")
    check_equal(
        [entry["Node"]["Node"] for entry in here.ask("query/nearest-web/execute?near=ams-1&limit=1")[0]["Nodes"]], ["ams-1"], "a limit"
    )
    check_equal(here.ask("query/nearest-web/explain")[0]["Query"]["Service"]["Service"], "web", "the filled-in template")
    for agent in (first, here):
        call(agent.consul_port, "PUT", "agent/check/fail/service:web")
    wait_until(lambda: ports() == [8003], 10, "the nearest other region is served")
    call(far.consul_port, "PUT", "agent/check/fail/service:web")
    wait_until(lambda: here.dig("nearest-web.query.consul", "AAAA") == ["fd00::9"], 10, "the last region is served")
    result = here.ask("query/nearest-web/execute")[0]
    check_equal((result["Datacenter"], result["Failovers"]), ("iad", 2), "the regions that were tried")

    by_client = {"Name": "client", "Service": {"Service": "web", "Near": "_ip", "IgnoreCheckIDs": ["service:web"]}, "DNS": {"TTL": "7s"}}
    call(here.consul_port, "POST", "query", by_client)
    check_equal(ports("client", "+subnet=fd00::9/128")[0], 9, "the instance at the client's subnet")
    forwarded = call(here.consul_port, "GET", "query/client/execute", headers={"X-Forwarded-For": "fd00::9, 10.0.0.1"})[1]
    check_equal(forwarded["Nodes"][0]["Node"]["Node"], "a-rack", "the instance at the forwarded address")
    check_equal(
        call(here.consul_port, "GET", "query/client/execute")[1]["Nodes"][-1]["Node"]["Node"], "a-rack", "the farthest from loopback"
    )
    check("\t7\tIN\tA\t" in run(["dig", "@127.0.0.1", "-p", here.dns_port, "client.query.consul"]).stdout, "the TTL")


def test_definitions(workspace):
    """Definitions are created, changed and deleted, and two separated hosts that create one name end with the same query."""
    one, two = Finder(workspace, "one").start().find(), Finder(workspace, "two").start().find()
    port = one.consul_port
    check_equal(call(port, "GET", "query"), (200, []), "no queries")
    ids = {call(agent.consul_port, "POST", "query", {"Name": "db", "Service": {"Service": agent.name}})[1]["ID"] for agent in (one, two)}
    two.terminate()
    two.configuration.write_text(two.configuration.read_text().replace("bootstrap = []", f'bootstrap = ["127.0.0.1:{one.gossip_port}"]'))
    two.start().find()

    def listed(agent):
        return [(query["ID"], query["Name"], query["Service"]["Service"]) for query in agent.ask("query")[0]]

    wait_until(lambda: listed(one) == listed(two), 20, "both hosts have the same queries")
    ((kept, _, _),) = listed(one)
    (lost,) = ids - {kept}
    check_equal(call(port, "GET", f"query/{lost}"), (404, "Query not found"), "the other query")
    check_equal(
        call(port, "POST", "query", {"Name": "DB", "Service": {"Service": "x"}}),
        (500, "name 'DB' aliases an existing query name"),
        "a duplicate",
    )
    status, text = call(port, "POST", "query", {"Name": "t", "Token": "secret", "Service": {"Service": "x"}})
    check(status == 400 and "Token" in text, f"a field that is not obeyed: {status} {text}")

    (definition,), index = one.ask(f"query/{kept}")
    for name in ("db", "renamed"):
        check_equal(
            call(two.consul_port, "PUT", f"query/{kept}", {**definition, "Name": name, "Service": {"Service": name}})[0], 200, "an update"
        )
        (changed,), index = one.ask(f"query?index={index}&wait=20s")
        check_equal(
            (changed["Name"], changed["Service"]["Service"], changed["CreateIndex"]), (name, name, definition["CreateIndex"]), "the change"
        )
    check_equal(
        [call(port, "GET", f"query/{name}/execute")[0] for name in ("db", "renamed", kept)], [404, 200, 200], "lookups after the rename"
    )
    check_equal([call(port, "DELETE", f"query/{kept}")[0] for _ in range(2)], [200, 500], "two deletions")
    wait_until(lambda: not listed(two), 10, "the deletion has replicated")


def test_nginx(workspace):
    """The guide's template and SQL, as printed, on an agent without DNS and the Consul API."""
    proxy = Agent(workspace, "proxy", lines='host_name = "proxy"').start()
    worker = Agent(workspace, "worker", [proxy], lines='host_name = "worker"').start()
    workspace.wait_for_members([proxy, worker])
    folder = workspace.directory / "nginx"
    folder.mkdir()
    source, destination = folder / "web.conf.rhai", folder / "web.conf"
    source.write_text(block(workspace, "service-discovery.md", "upstream web"))
    check_equal(source.read_text().count("\n"), 5, "the lines of the template")
    proxy.cli("template", f"{source}:{destination}", "--once")
    (port,) = free_ports(1)
    site = f"include {destination};\nserver {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://web; }} }}\n"
    with contextlib.closing(Backend("backend")) as backend, contextlib.closing(Nginx(folder, site)) as nginx:
        line = (
            block(workspace, "service-discovery.md", "patina template")
            .replace("/etc/patina", str(folder))
            .replace("/etc/nginx/conf.d", str(folder))
        )
        line = line.replace("nginx -s", " ".join([*nginx.command, "-s"])).replace(
            "patina ", f"{workspace.patina} --config {proxy.configuration} ", 1
        )
        wait_until((folder / "nginx.pid").exists, 10, "nginx has started")
        workspace.spawn(["bash", "-c", f"exec {line}"], stderr=subprocess.DEVNULL)
        worker.cli("service", "register", "web", "--port", backend.address.split(":")[1], "--tcp", backend.address, "--interval", "1s")

        def answer():
            with contextlib.suppress(OSError):
                return urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5).read()

        wait_until(lambda: answer() == b"backend", 20, "the registered service gets requests")
        rows = [("v6", "fd00::1"), ("text", "10.0.0.1:80; } server { listen 1; } upstream x { server 10.0.0.2")]
        proxy.client().execute(
            *[
                ["INSERT INTO consul_services (node, id, name, port, address, source) VALUES ('proxy', ?, 'web', 80, ?, 'test')", row]
                for row in rows
            ]
        )
        wait_until(lambda: "[fd00::1]:80" in destination.read_text(), 10, "the IPv6 instance is in the file")
        servers = ["[fd00::1]:80 weight=1", f"{backend.address} weight=1", "127.0.0.1:1 down"]
        check_equal(
            destination.read_text(), "upstream web {\n" + "".join(f"    server {server};\n" for server in servers) + "}\n", "the file"
        )
        run([*nginx.command, "-t"])
        query = block(workspace, "service-discovery.md", "FROM __patina_services")
        check_equal(worker.client().query(query + " AND node = 'worker'"), [["worker", backend.address, 1]], "the first query at an agent")
        proxy.client().execute("""UPDATE consul_services SET tags = '["Blue"]' WHERE id = 'v6'""")
        source = folder / "tagged.rhai"
        source.write_text('<% for s in service("web", "blue") { %><%= s.id %> <%= s.tags %> <%= s.port + 1 %><% } %>')
        tagged = folder / "tagged"
        workspace.spawn([workspace.patina, "--config", proxy.configuration, "template", f"{source}:{tagged}"], stderr=subprocess.DEVNULL)
        wait_until(lambda: tagged.exists() and tagged.read_text() == 'v6 ["Blue"] 81', 10, "the instances with a tag")
        proxy.client().execute("UPDATE consul_services SET tags = '[]' WHERE id = 'v6'")
        wait_until(lambda: tagged.read_text() == "", 10, "the instance has lost its tag")
        worker.kill()
        wait_until(lambda: backend.address not in destination.read_text(), 60, "the instance of the dead host is gone")
        check_equal(proxy.client().query(query), [["proxy", "[fd00::1]:80", 1]], "the healthy instances")


def test_keys_and_rights(workspace):
    """The guide's template waits for its key in an agent, and templates, SQL and prepared queries keep to a token's rights."""
    folder = workspace.directory
    (folder / "keys.rhai").write_text(block(workspace, "../reference/template-language.md", 'key("shop/db_url")'))
    (folder / "both.rhai").write_text('<%= service("web", "blue").len() %> <%= key("missing", "default") %>')
    (port,) = free_ports(1)
    rule = f'[[template]]\nsource = "{folder}/keys.rhai"\ndestination = "{folder}/keys"\ntoken_name = "keys"\n'
    host = TokenAgent(workspace, lines=f'[api.consul]\naddr = "127.0.0.1:{port}"\n{rule}')
    for name, tables in (("keys", "consul_kv"), ("services", SERVICES), ("both", f"{SERVICES},consul_kv")):
        host.create(name, "--read", tables, "--follow", tables)
    host.create("queries", "--read", "consul_queries", "--write", "consul_queries")
    host.create("all", "--read", "*", "--write", "*")
    (folder / "keys").write_text("unchanged")
    agent = host.agent.start()

    def ask(token, method, path, body=None):
        return call(port, method, path, body, {"X-Consul-Token": host.tokens[token]})[0]

    wait_until(lambda: "waiting for the key" in agent.log_text(), 20, f"the template waits\n{agent.log_end()}")
    for token, code in (("keys", 1), ("services", 1), ("both", 0)):
        agent.cli("template", "--once", f"{folder}/both.rhai:{folder}/both", "--token", host.tokens[token], expect=code)
    check_equal(((folder / "keys").read_text(), (folder / "both").read_text()), ("unchanged", "0 default"), "the files")

    for path, value in (("shop/flags/beta?flags=7", "on"), ("shop/flags0", "outside"), ("shop/db_url", 'postgres://"db"')):
        check_equal(ask("all", "PUT", f"kv/{path}", value), 200, path)
    wanted = 'database = "postgres://\\"db\\""\nworkers = 4\nflag_beta = "on"\n\n'
    wait_until(lambda: (folder / "keys").read_text() == wanted, 10, "the file has the keys")
    (folder / "slash.rhai").write_text('<%= key("/shop/flags0", "default") %> <%= keys("/shop/flags/").len() %>')
    agent.cli("template", "--once", f"{folder}/slash.rhai:{folder}/slash", "--token", host.tokens["keys"])
    check_equal((folder / "slash").read_text(), "outside 1", "names with a leading slash")
    (folder / "icon").write_bytes(b"\xff\x00")
    for name, source in (("icons/a", folder / "icon"), ("icons/b", folder / "slash")):
        agent.cli("kv", "put", name, "--file", source, "--token", host.tokens["all"])
    for script, code in (('let all = keys("icons/"); for name in all.keys() { %><%= name %>=<%= type_of(all[name]) %>;<% }', 0),
                         ('key("icons/a");', 1)):
        (folder / "icons.rhai").write_text(f"<% {script} %>")
        agent.cli("template", "--once", f"{folder}/icons.rhai:{folder}/icons", "--token", host.tokens["keys"], expect=code)
    check_equal((folder / "icons").read_text(), "a=blob;b=string;", "keys with a binary value")
    check_equal(ask("all", "DELETE", "kv/shop/db_url"), 200, "a deletion")
    time.sleep(0.5)
    check_equal((folder / "keys").read_text(), wanted, "the file after the deletion of its key")

    definition = {"Name": "q", "Service": {"Service": "web"}}
    check_equal([ask(token, "POST", "query", definition) for token in ("services", "queries")], [403, 200], "creating a query")
    for path, statuses in (("query", [403, 200]), ("query/q/explain", [403, 200]), ("query/q/execute", [200, 403])):
        check_equal([ask(token, "GET", path) for token in ("services", "queries")], statuses, path)
