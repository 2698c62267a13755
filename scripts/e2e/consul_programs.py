"""Real Traefik, Nomad, HAProxy, nginx and `consul` against agents. `make test-consul-programs` installs them and runs these tests."""

import collections
import json
import time

from discovery_site import CATALOGUE, PROGRAMS, site
from support import check, check_equal, only_by_name, time_limit, timed, wait_until
from traefik_routes import BOUND, SCHEMA, SERVICES, TABLE, routes

MARKS = [only_by_name, time_limit(420)]
TRAEFIK_TAGS = ["traefik.enable=true", "traefik.http.routers.web.rule=Host(`web.test`)"]
UPSTREAM = """upstream web {
<% for s in service("web") { %>
    server <%= s.endpoint %> weight=<%= s.weight %>;
<% } %>    server 127.0.0.1:1 down;
}
"""
KEEP_UPSTREAM = """
[[template]]
source = "/etc/upstream.conf.rhai"
destination = "/etc/upstream.conf"
command = "sh -c '[ ! -e /run/proxy.pid ] || kill -HUP $(cat /run/proxy.pid)'"
"""
NOMAD_AGENT = """
data_dir  = "/tmp/nomad/data"
bind_addr = "%s"
disable_update_check        = true
disable_anonymous_signature = true
server {
  enabled          = true
  bootstrap_expect = 1
}
client {
  enabled           = true
  network_interface = "eth0"
  preferred_address_family = "ipv4"
  cpu_total_compute = 4000
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
plugin "raw_exec" {
  config { enabled = true }
}
consul { address = "127.0.0.1:8500" }
"""
NOMAD_JOB = """
job "shop" {
  group "shop" {
    network {
      port "http" { static = 9100 }
    }
    service {
      name = "shop"
      port = "http"
      weights {
        passing = 7
        warning = 2
      }
      check {
        type     = "tcp"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "server" {
      driver = "raw_exec"
      config {
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "9100", "--directory", "local"]
      }
      template {
        data        = "{{ key \\"shop/db_url\\" }}"
        destination = "local/index.html"
        change_mode = "noop"
      }
    }
  }
}
"""


def started(cluster):
    for host in cluster.hosts:
        cluster.configure(host)
    cluster.start(*cluster.hosts)
    return cluster.hosts


def test_consul_kv_and_watch(workspace):
    """`consul kv` writes at one host and reads at another, and `consul watch` runs its handler only for its own key or service."""
    with site(workspace, 2) as cluster:
        first, second = started(cluster)

        def read(*arguments):
            return cluster.consul(second, "kv", "get", *arguments, expect=None).stdout

        def runs(name):
            return second.shell(f"cat /tmp/{name} 2>/dev/null || true").splitlines()

        def watch(name, *arguments):
            handler = f"(tr -d '\\n'; echo) >/tmp/{name}.new; cat /tmp/{name}.new >>/tmp/{name}"
            second.daemon(f"{PROGRAMS}/consul", "watch", *arguments, handler)
            wait_until(lambda: runs(name), 10, f"the {name} watch runs once")

        cluster.consul(first, "kv", "put", "-flags=42", "shop/db/url", "postgres://one")
        cluster.consul(first, "kv", "put", "shop/name", "Bäckerei")
        wait_until(lambda: read("-recurse", "shop") == "shop/db/url:postgres://one\nshop/name:Bäckerei\n", 5, "both keys replicate")
        check_equal(read("-keys", "shop/"), "shop/db/\nshop/name\n", "the keys up to the separator")
        check(["Flags", "42"] in [line.split() for line in read("-detailed", "shop/db/url").splitlines()], "the flags are kept")

        cluster.register(first, Name="quiet", Check={"TTL": "1h", "Status": "passing"})
        cluster.register(first, Name="noisy", Check={"TTL": "1h", "Status": "passing"})
        wait_until(lambda: "noisy" in (cluster.get(second, 8500, "/v1/health/checks/noisy") or ""), 5, "the checks replicate")
        watch("key", "-type=key", "-key=shop/db/url")
        watch("prefix", "-type=keyprefix", "-prefix=shop/")
        watch("checks", "-type=checks", "-service=quiet")
        for number in range(5):
            cluster.consul(first, "kv", "put", "other", str(number))
            first.run("curl", "-sSf", "-X", "PUT", f"http://127.0.0.1:8500/v1/agent/check/{('fail', 'pass')[number % 2]}/service:noisy")
        cluster.consul(first, "kv", "put", "shop/db/url", "postgres://two")
        wait_until(lambda: "cG9zdGdyZXM6Ly90d28=" in runs("key")[-1], 5, "the key watch sees the new value")
        check_equal(len(runs("key")), 2, "runs of the key watch")
        check_equal(len(runs("checks")), 1, "runs of the watch on the checks of another service")

        exported = cluster.consul(first, "kv", "export", "shop/").stdout
        cluster.consul(first, "kv", "delete", "-recurse", "shop/")
        wait_until(lambda: not json.loads(runs("prefix")[-1]), 5, "the prefix watch sees the deletion")
        check_equal(cluster.consul(second, "kv", "get", "shop/name", expect=None).returncode, 1, "reading a deleted key")
        cluster.consul(second, "kv", "import", "-", text=exported)
        wait_until(lambda: cluster.consul(first, "kv", "export", "shop/").stdout == exported, 5, "the import restores the keys")

        for refused in (["kv", "put", "-cas", "-modify-index=1", "shop/name", "x"], ["lock", "-timeout=1s", "shop/lock", "true"]):
            done = cluster.consul(first, *refused, expect=None)
            check(done.returncode != 0 and "consensus" in done.stderr, f"{refused} is refused with the reason: {done.stderr}")


def test_traefik_kv_provider(workspace):
    """Traefik takes its routes from keys that another host writes, and applies changes and deletions."""
    with site(workspace, 3) as cluster:
        edge, second, third = started(cluster)
        cluster.backend(second)
        cluster.backend(third)
        server = "traefik/http/services/web/loadbalancer/servers/0/url"
        for key, value in {
            "traefik/http/routers/web/rule": "Host(`web.test`)", "traefik/http/routers/web/service": "web",
            "traefik/http/services/spare/loadbalancer/servers/0/url": f"http://{second.address}:9000",
            server: f"http://{second.address}:9000",
        }.items():
            cluster.consul(second, "kv", "put", key, value)
        cluster.traefik(edge, 'consul: {endpoints: ["127.0.0.1:8500"], rootKey: traefik}')
        wait_until(lambda: cluster.get(edge, 8000) == second.name, 30, "Traefik routes to the first backend")
        cluster.consul(third, "kv", "put", server, f"http://{third.address}:9000")
        wait_until(lambda: cluster.get(edge, 8000) == third.name, 10, "Traefik routes to the other backend")
        cluster.consul(third, "kv", "delete", "-recurse", "traefik/http/routers/")
        wait_until(lambda: "404 page not found" in cluster.backends_reached(edge, 8000, 1), 10, "Traefik drops the route")


def test_traefik_catalogue_with_external_nodes(workspace):
    """Of two external nodes with the same service ID, Traefik uses only the passing one, whichever that is."""
    with site(workspace, 3) as cluster:
        edge, *backends = started(cluster)
        for host in backends:
            cluster.nginx(host, "backend", f"server {{ listen 9000; return 200 {host.name}; }}")
        cluster.traefik(edge, CATALOGUE)
        for passing in backends:
            for host in backends:
                backends[0].run("curl", "-sSf", "-X", "PUT", "http://127.0.0.1:8500/v1/catalog/register", "-d", json.dumps({
                    "ID": f"00000000-0000-4000-8000-00000000000{host.number}", "Node": f"external-{host.number}", "Address": host.address,
                    "Service": {"ID": "web", "Service": "web", "Port": 9000, "Tags": TRAEFIK_TAGS},
                    "Check": {"CheckID": "up", "Name": "up", "ServiceID": "web", "Status": "passing" if host is passing else "critical"}}))
            wait_until(lambda passing=passing: cluster.backends_reached(edge, 8000, 10) == {passing.name: 10}, 30,
                       f"Traefik uses only {passing.name}", pause=0.3)


def test_haproxy_splits_by_weights(workspace):
    """HAProxy reads the weights from SRV records and splits 1,000 requests 90:10."""
    with site(workspace, 3) as cluster:
        edge, stable, canary = started(cluster)
        # HAProxy divides the weight of an SRV record by 256, rounding up.
        cluster.backend(stable, Weights={"Passing": 9 * 256, "Warning": 1})
        cluster.backend(canary, Weights={"Passing": 256, "Warning": 1})
        edge.write("/etc/haproxy.cfg", """
defaults
    mode http
    timeout connect 5s
    timeout client 5s
    timeout server 5s
resolvers consul
    nameserver consul 127.0.0.1:8600
    accepted_payload_size 8192
listen web
    bind 127.0.0.1:8000
    balance roundrobin
    server-template web 5 _web._tcp.service.consul resolvers consul resolve-opts allow-dup-ip init-addr none check
""")
        edge.daemon("haproxy", "-db", "-f", "/etc/haproxy.cfg")
        wait_until(lambda: set(cluster.backends_reached(edge, 8000, 20)) == {stable.name, canary.name}, 30, "both backends are used", 0.5)
        reached = cluster.backends_reached(edge, 8000, 1000)
        check(abs(reached[stable.name] - 900) <= 5 and reached[stable.name] + reached[canary.name] == 1000, f"the split is {reached}")


def test_nomad_key_template(workspace):
    """A Nomad task waits for its key, starts when another host writes it, sees a change, and registers its weights."""
    with site(workspace, 2) as cluster:
        worker, other = started(cluster)
        worker.write("/etc/nomad.hcl", NOMAD_AGENT % worker.address)
        worker.write("/etc/shop.hcl", NOMAD_JOB)
        worker.shell("install -d -o nobody /tmp/nomad")
        worker.daemon("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", f"{PROGRAMS}/nomad", "agent", "-config=/etc/nomad.hcl")

        def nomad(*arguments, expect=0):
            return worker.run("env", f"NOMAD_ADDR=http://{worker.address}:4646", f"{PROGRAMS}/nomad", *arguments, expect=expect).stdout

        wait_until(lambda: " ready" in nomad("node", "status", expect=None), 90, "the Nomad client is ready", pause=1)
        nomad("job", "run", "-detach", "/etc/shop.hcl")
        wait_until(lambda: "pending" in nomad("job", "allocs", "shop"), 30, "the allocation waits", pause=0.5)
        check_equal(cluster.get(worker, 9100), None, "the task's answer before the key exists")
        for value in ("postgres://one", "postgres://two"):
            cluster.consul(other, "kv", "put", "shop/db_url", value)
            wait_until(lambda value=value: cluster.get(worker, 9100) == value, 60, f"the task serves {value}", pause=0.5)
        found = wait_until(lambda: json.loads(cluster.get(other, 8500, "/v1/health/service/shop?passing")), 30, "the service passes")
        check_equal(found[0]["Service"]["Weights"], {"Passing": 7, "Warning": 2}, "the weights at another host")


def test_single_instance_in_rolling_restart(workspace):
    """No request through Traefik to a service with one instance fails while all agents restart gracefully, one after the other."""
    with site(workspace, 3) as cluster:
        hosts = edge, backend, _ = started(cluster)
        cluster.backend(backend, Tags=TRAEFIK_TAGS)
        # One Traefik asks the agent of the instance, and one asks another.
        for host in (edge, backend):
            cluster.traefik(host, CATALOGUE)
        for host in (edge, backend):
            wait_until(lambda host=host: cluster.get(host, 8000) == backend.name, 60, f"Traefik at {host.name} has the instance", 0.3)
        probes = [cluster.probe(host, "traefik", "proxy", "8000") for host in (edge, backend)]

        def wait_for_requests(count):
            for path, before in [(path, path.read_text().count("\n")) for path in probes]:
                wait_until(lambda path=path, before=before: path.read_text().count("\n") >= before + count, 60, f"{path.stem} goes on")

        wait_for_requests(1)
        for host in hosts:
            check_equal(cluster.agents[host].stop(), 0, f"the exit code at {host.name}")
            # Traefik must have time to act on the absence, as it does when a package is upgraded.
            wait_for_requests(40)
            cluster.start(host)
            # It must also have time to act on the first answers of the new process.
            wait_for_requests(150)
        for path in probes:
            outcomes = collections.Counter(path.read_text().splitlines())
            check_equal(set(outcomes), {"ok"}, f"{path.stem} had {dict(outcomes)}")
            print(f"    {path.stem}: {outcomes.total()} requests", flush=True)


def test_no_request_fails(workspace):
    """No request through Traefik or nginx fails, and no answer is empty, through restarts, a join and blocked gossip."""
    with site(workspace, 5) as cluster:
        *hosts, joiner = cluster.hosts
        # The first host has no backend of its own, and the second has one.
        edges, backends = hosts[:2], hosts[1:3]
        for host in cluster.hosts:
            host.write("/etc/upstream.conf.rhai", UPSTREAM)
            cluster.configure(host, KEEP_UPSTREAM if host in (*edges, joiner) else "")
        cluster.start(*hosts)
        for host in backends:
            cluster.backend(host, Tags=TRAEFIK_TAGS)

        def upstream(host):
            return host.shell("cat /etc/upstream.conf 2>/dev/null || true")

        def has_all(host):
            return all(backend.address in upstream(host) for backend in backends)

        def start_nginx(host):
            cluster.nginx(host, "proxy", "include /etc/upstream.conf; server { listen 8001; location / { proxy_pass http://web; } }")
            wait_until(lambda: cluster.get(host, 8001), 10, f"nginx at {host.name} answers")
            return cluster.probe(host, "nginx", "proxy", "8001")

        proxies = []
        for host in edges:
            wait_until(lambda host=host: has_all(host), 20, f"the upstream at {host.name} has both backends")
            cluster.traefik(host, CATALOGUE)
            wait_until(lambda host=host: set(cluster.backends_reached(host, 8000, 4)) == {backend.name for backend in backends}, 30,
                       f"Traefik at {host.name} uses both", 0.3)
            proxies += [cluster.probe(host, "traefik", "proxy", "8000"), start_nginx(host)]
        # The new host comes from an image with an upstream file that still works.
        joiner.write("/etc/upstream.conf", upstream(edges[0]))
        proxies.append(start_nginx(joiner))
        lookups = [cluster.probe(host, kind, kind) for host in (*edges, joiner) for kind in ("api", "dns")]

        def verify(phase):
            for host in edges:
                wait_until(lambda host=host: has_all(host), 60, f"after {phase}, the upstream at {host.name} has both backends")
            time.sleep(3)
            totals = collections.Counter()
            for path in proxies + lookups:
                outcomes = collections.Counter(path.read_text().splitlines())
                path.write_text("")
                wrong = set(outcomes) - {"ok"} if path in proxies else set(outcomes) & {"empty"}
                check(outcomes and not wrong, f"{phase}, {path.stem}: {dict(outcomes)}")
                totals["proxied requests" if path in proxies else "lookups"] += outcomes.total()
                totals["lookups with errors"] += outcomes.total() - outcomes["ok"]
            print(f"    {phase}: {dict(totals)}", flush=True)

        for host in hosts:
            check_equal(cluster.agents[host].stop(), 0, f"the exit code at {host.name}")
            cluster.start(host)
        verify("a rolling restart")
        for host in (edges[0], backends[1]):
            with cluster.gossip_blocked(host):
                time.sleep(60)
                problems = hosts[3].run(f"{PROGRAMS}/patina", "--config", "/etc/patina/config.toml", "status", "--check", expect=None)
                check(problems.returncode != 0, f"the block of {host.name} has no effect:\n{problems.stdout}")
            verify(f"a 60 s block of {host.name}")
        with cluster.gossip_blocked(joiner):
            cluster.launch(joiner)
            time.sleep(12)
        wait_until(lambda: cluster.get(joiner, 8080, "/v1/ready"), 60, "the new host is ready")
        check_equal(len(json.loads(cluster.get(joiner, 8500, "/v1/health/service/web?passing"))), 2, "instances at the new host")
        verify("the join of an empty host")


@timed
def test_routes_in_rollout(workspace):
    """Traefik follows the services although its agent lacks a table that the other hosts write."""
    with routes(workspace) as run:
        for host in run.cluster.hosts:
            if host is not run.edge:
                host.write(SCHEMA, TABLE.format("items") + TABLE.format("tags"))
                run.patina(host, "reload")
        with run.missed_writes("tags"):
            check_equal(run.patina(run.spare, "query", "SELECT value FROM tags"), "2", "the row at an updated host")
        run.keep_changing(BOUND)
        check_equal(run.patina(run.edge, "query", "SELECT count(*) FROM sqlite_schema WHERE name = 'tags'"), "0", "the edge's new tables")


@timed
def test_routes_in_pause(workspace):
    """Traefik follows the services while an application's table is paused."""
    with routes(workspace) as run:
        # The other hosts have applied the writes by then, so none of them can serve a history without those.
        with run.missed_writes("items"):
            run.patina(run.writer, "table", "pause", "items")
        run.keep_changing(BOUND)
        check_equal(run.patina(run.edge, "query", "SELECT count(*) FROM items"), "0", "the edge's rows of the paused table")


@timed
def test_routes_in_backlog(workspace):
    """Traefik follows the services while an import of 100 seconds reaches its agent at 1 Mbit/s."""
    rows = 1500
    with routes(workspace) as run:
        run.cluster.limit_gossip(run.edge, "1mbit")
        run.write("INSERT INTO items VALUES (random(), randomblob(8192))", times=rows)
        run.keep_changing(2 * BOUND)
        check(0 < int(run.patina(run.edge, "query", "SELECT count(*) FROM items")) < rows, "the import must still be under way")


@timed
def test_routes_with_broken_link(workspace):
    """Traefik follows the services after a host was cut off, although that host's link to Traefik's agent stays broken."""
    with routes(workspace) as run, run.cluster.gossip_blocked(run.remote, among=[run.remote, run.edge]):
        with run.cluster.gossip_blocked(run.remote, among=[host for host in run.cluster.hosts if host is not run.edge]):
            time.sleep(10)
        run.recover(SERVICES, "the partition")
        run.keep_changing(2 * BOUND)
