"""Services of a Consul agent reach every node: a stand-in speaks Consul's API, with all that it may do wrong."""

import contextlib
import http.server
import json
import threading
import time
import urllib.parse

from harness import Agent, check, check_equal, run, wait_until


class Consul:
    """A Consul agent whose services and checks a test sets. Lists of the catalogue block as they do there."""

    def __init__(self):
        self.services, self.checks, self.index, self.mode = {}, {}, 1, "sound"
        self.changed = threading.Condition()
        consul = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            # An answer in two parts would wait for the client's word that it has the first.
            disable_nagle_algorithm = True

            def do_GET(self):
                url = urllib.parse.urlsplit(self.path)
                status, headers, body = consul.answer(url.path, dict(urllib.parse.parse_qsl(url.query)))
                self.send_response(status)
                for name, value in {"Content-Length": len(body), "X-Consul-Default-Acl-Policy": "allow", **headers}.items():
                    self.send_header(name, str(value))
                # Who restarts does not wait for it.
                with contextlib.suppress(OSError):
                    self.end_headers()
                    self.wfile.write(body)

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.port = self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def answer(self, path, query):
        if self.mode == "broken":
            return 500, {}, b"No cluster leader"
        if self.mode == "garbage":
            return 200, {}, b"<html>Welcome</html>"
        if path == "/v1/agent/self":
            return 200, {}, b'{"Config": {"NodeName": "a host"}}'
        filtered = {"X-Consul-Results-Filtered-By-ACLs": "true"}
        if path == "/v1/agent/services":
            hidden = self.mode in ("secret", "filtered")
            headers = {"secret": {"X-Consul-Default-Acl-Policy": "deny"}, "filtered": filtered}.get(self.mode, {})
            return 200, headers, json.dumps({} if hidden else self.services).encode()
        if path == "/v1/agent/checks":
            return 200, filtered if self.mode == "half" else {}, json.dumps({} if self.mode == "half" else self.checks).encode()
        if path in ("/v1/catalog/node/a%20host", "/v1/health/node/a%20host"):
            with self.changed:
                self.changed.wait_for(lambda: self.index > int(query.get("index", 0)), 30)
                return 200, {"X-Consul-Index": self.index}, b"[]"
        return 404, {}, b"Invalid URL path"

    def change(self):
        """Tells who waits."""
        with self.changed:
            self.index += 1
            self.changed.notify_all()

    def register(self, name, port=80, status="passing", output="", **more):
        self.services[name] = {"ID": name, "Service": name, "Tags": ["b", "a"], "Meta": {"z": "1", "a": "2"}, "Port": port, "Address": "", **more}
        check = {"CheckID": f"service:{name}", "Name": "a check", "Status": status, "Notes": "", "Output": output}
        self.checks[f"service:{name}"] = {**check, "ServiceID": name, "ServiceName": name}
        self.change()

    def deregister(self, name):
        del self.services[name], self.checks[f"service:{name}"]
        self.change()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def test_bridge(workspace):
    """What changes at the Consul agent of one host is read at another; what goes wrong there changes nothing."""
    consul = Consul()
    schema = run([workspace.patina, "consul", "schema"]).stdout
    lines = f'host_name = "one"\n[consul]\nsync = true\n[consul.client]\naddress = "localhost:{consul.port}"\ntoken = "some"'
    here = Agent(workspace, "here", schema=schema, lines=lines).start()
    there = Agent(workspace, "there", [here], schema=schema).start()
    workspace.wait_for_members([here, there])
    client = there.client()

    def services():
        return client.query("SELECT id, node, tags, meta, port FROM consul_services ORDER BY id")

    def checks():
        return client.query("SELECT service_id, status, output FROM consul_checks ORDER BY id")

    def seen(read, wanted, what):
        began = time.monotonic()
        wait_until(lambda: read() == wanted, 10, f"{what}; there is {read()}\n{here.log_end()}", pause=0.002)
        return time.monotonic() - began

    time.sleep(1.5)  # until it waits for the catalogue
    consul.register("web", output="fine")
    took = seen(services, [["web", "one", '["b","a"]', '{"a":"2","z":"1"}', 80]], "a service")
    print(f"    {1000 * took:.0f} ms from Consul to another host")
    seen(checks, [["web", "passing", "fine"]], "its check")
    consul.register("web", status="critical")
    seen(checks, [["web", "critical", ""]], "it fails")
    consul.register("web", status="critical", output="connection refused")
    seen(checks, [["web", "critical", "connection refused"]], "it says why")
    consul.register("odd", port=70_000)
    consul.register("db", port=5432)
    seen(lambda: [row[0] for row in services()], ["db", "web"], "others are copied beside an odd one")
    consul.deregister("odd")
    consul.deregister("db")
    seen(lambda: [row[0] for row in services()], ["web"], "a service that went")

    # Rows of others stay, what was changed by mistake is put right.
    here.client().execute("INSERT INTO consul_services (node, id, name, source) VALUES ('one', 'mine', 'mine', 'me')",
                          "INSERT INTO consul_services (node, id, name) VALUES ('one', 'stale', 'stale')",
                          "UPDATE consul_services SET port = 1 WHERE id = 'web'")
    seen(lambda: [[row[0], row[4]] for row in services()], [["mine", 0], ["web", 80]], "rows as they have to be")

    rows = client.query("SELECT * FROM consul_services ORDER BY id")
    for mode, reason in (("broken", "No cluster leader"), ("garbage", "other than a JSON object"), ("secret", "lists no services for consul.client.token"),
                         ("filtered", "filters /v1/agent/services"), ("half", "filters /v1/agent/checks")):
        consul.mode = mode
        wait_until(lambda reason=reason: reason in here.log_text(), 15, f"the log says {reason!r}\n{here.log_end()}")
        time.sleep(1.2)
        check_equal(client.query("SELECT * FROM consul_services ORDER BY id"), rows, f"rows while Consul is {mode}")
        check(here.log_text().count(reason) <= 2, f"the log says {reason!r} again and again\n{here.log_end()}")
    consul.mode = "sound"
    consul.register("new")
    seen(lambda: [row[0] for row in services()], ["mine", "new", "web"], "it goes on")

    # A restart writes nothing that is there.
    rows = client.query("SELECT * FROM consul_services ORDER BY id")
    here.terminate()
    here.start()
    consul.register("last")
    seen(lambda: [row[0] for row in services()], ["last", "mine", "new", "web"], "it goes on after a restart")
    check_equal(client.query("SELECT * FROM consul_services WHERE id <> 'last' ORDER BY id"), rows, "rows after a restart")
    check(here.process.poll() is None, "the agent runs")
    consul.close()
