"""Files that are rendered from templates: the tutorial of docs/guides/templates.md with a real nginx, and what goes wrong."""

import contextlib
import html.parser
import http.server
import json
import os
import re
import struct
import subprocess
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

from harness import Agent, check, check_equal, free_ports, run, wait_until
from nginx import Nginx

DOCUMENT = "docs/guides/templates.md"


def block(workspace, having, document=DOCUMENT):
    """The first code block of the tutorial that has this text."""
    blocks = re.findall(r"```\w*\n(.*?)```", (workspace.root / document).read_text(), re.DOTALL)
    return next(text for text in blocks if having in text)


class Backend:
    """A web server that answers its name."""

    def __init__(self, name):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.send_header("content-length", str(len(name)))
                self.end_headers()
                self.wfile.write(name.encode())

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self):
        if self.server:
            self.server.shutdown()
            self.server.server_close()
        self.server = None


class Site:
    """The tutorial: three hosts, an nginx on the first one, and a template that keeps its upstreams. The other two have a backend each."""

    def __init__(self, workspace):
        self.workspace, self.stack = workspace, contextlib.ExitStack()
        schema = block(workspace, "CREATE TABLE services")
        self.agents = []
        for number in range(1, 4):
            agent = Agent(workspace, f"host-{number}", self.agents[:1], schema=schema, lines=f'host_name = "host-{number}"')
            self.agents.append(agent.start())
        workspace.wait_for_members(self.agents)
        self.backends = [Backend(f"backend-{number}") for number in (2, 3)]
        for backend in self.backends:
            self.stack.callback(backend.close)

    def begin(self):
        """Renders once, starts nginx with the result, and then the template that reloads it."""
        folder = self.workspace.directory / "nginx"
        (folder / "conf.d").mkdir(parents=True)
        source, self.destination = folder / "upstreams.conf.rhai", folder / "conf.d/upstreams.conf"
        source.write_text(block(self.workspace, "upstream web"))
        self.agents[0].cli("template", f"{source}:{self.destination}", "--once")
        (self.port,) = free_ports(1)
        site = block(self.workspace, "proxy_pass").replace("listen 80", f"listen 127.0.0.1:{self.port}")
        nginx = Nginx(folder, f"include {folder}/conf.d/*.conf;\n{site}")
        self.stack.callback(nginx.close)
        wait_until(lambda: self.ask() == 502, 10, "nginx answers, and has no backend")
        line = next(line for line in block(self.workspace, "--dry-run").splitlines() if "reload" in line)
        line = line.replace("/etc/patina/upstreams.conf.rhai", str(source)).replace("/etc/nginx/conf.d/upstreams.conf", str(self.destination))
        line = line.replace("nginx -s", " ".join([*nginx.command, "-s"]))
        line = line.replace("patina ", f"{self.workspace.patina} --config {self.agents[0].configuration} ", 1)
        self.template = self.workspace.spawn(["bash", "-c", f"exec {line}"], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)

    def ask(self):
        """The name of the backend that answers through nginx, or the status."""
        try:
            return urllib.request.urlopen(f"http://127.0.0.1:{self.port}/", timeout=10).read().decode()
        except urllib.error.HTTPError as error:
            return error.code
        except OSError:
            return None

    def answers(self, count=8):
        return {self.ask() for _ in range(count)}

    def close(self):
        self.stack.close()


def test_tutorial(workspace):
    """docs/guides/templates.md: an instance that is announced on another node gets requests; when its host dies, they go elsewhere."""
    site = Site(workspace)
    with contextlib.closing(site):
        site.begin()
        command = next(line for line in block(workspace, "patina exec").splitlines() if "INSERT" in line)
        for agent, backend in zip(site.agents[1:], site.backends):
            here = f"{workspace.patina} --config {agent.configuration}"
            run(["bash", "-c", command.replace("patina", here, 1).replace("10.0.0.2:8000", backend.address).replace("host-2", agent.name)])
            began = time.monotonic()
            name = f"backend-{agent.name[-1]}"
            wait_until(lambda name=name: name in site.answers(4), 20, f"{name} gets requests", pause=0.01)
            print(f"    {time.monotonic() - began:.3f} s from the write to the first request")
        # Who may write a row has no say in what else the file means.
        evil = "127.0.0.1:1; } server { listen 8081; root /etc; } upstream x { server 127.0.0.1:2"
        site.agents[1].client().execute(["INSERT INTO services (name, address, host) VALUES ('web', ?, 'host-2')", [evil]])
        # For a moment nginx still has workers with the former file.
        wait_until(lambda: site.answers() == {"backend-2", "backend-3"}, 20, "both backends answer")
        # The whole host is gone, the backend with it; nobody writes anything.
        site.agents[2].kill()
        site.backends[1].close()
        wait_until(lambda: site.backends[1].address not in site.destination.read_text(), 60, "the entry of the dead host goes")
        wait_until(lambda: site.answers() == {"backend-2"}, 10, "only the living backend gets requests")
        check_equal(site.destination.read_text().count("server"), 1, "servers in the file")


def test_examples(workspace):
    """The first example of docs/reference/template-language.md gives what it looks like."""
    agent = Agent(workspace, "one")
    source, destination = workspace.directory / "ports.rhai", workspace.directory / "ports"
    source.write_text(block(workspace, "listen_", "docs/reference/template-language.md"))
    agent.cli("template", f"{source}:{destination}", "--once")
    check_equal(destination.read_text().split("\n"), ["listen_0 = 8080", "listen_1 = 8081", "listen_2 = 80", "", ""], "the file")


# What means something in one of the languages that templates write.
HOSTILE = [
    "10.0.0.1:80; } server { listen 1; } upstream x { server 10.0.0.2:80", '\"><script>alert(1)</script>', "a' b\" c\\", "\\", "# no comment",
    "{}", "100% %[src] %20", "-rf", "grüße 日本", "a && b | c > d", "end;", "&amp;", "..", "[x](y)", "@a,b=c",
    # For some libraries one character with the quote that follows, or that goes before.
    "\u0600\"; } x", "\"\u0301", "\u0600<b>",
]


class Words(html.parser.HTMLParser):
    """The tags of a page, and its text."""

    def __init__(self):
        super().__init__()
        self.tags, self.text, self.links = set(), [], []

    def handle_starttag(self, tag, attributes):
        self.tags.add(tag)
        self.links += [value for name, value in attributes if name == "href"]

    def handle_data(self, data):
        self.text.append(data)


def test_text(workspace):
    """Text of rows stays text: nginx and HAProxy answer what rows say, and the documented page has no tag but its own."""
    schema = block(workspace, "CREATE TABLE services")
    (agent,) = workspace.cluster(1, schema=schema)
    folder = workspace.directory
    agent.client().execute(*[["INSERT INTO services (name, address) VALUES (?, ?)", [text, str(number)]] for number, text in enumerate(HOSTILE)])
    query = 'for row in sql("SELECT name, address FROM services ORDER BY address")'
    nginx_port, proxy_port = free_ports(2)
    (folder / "nginx.rhai").write_text(f"<% {query} {{ %>location = /<%= word(row.address) %> {{ return 200 <%= quoted(row.name) %>; }}\n<% }} %>")
    (folder / "proxy.rhai").write_text(
        f"defaults\n mode http\n timeout client 9s\nfrontend front\n bind 127.0.0.1:{proxy_port}\n<% {query} {{ %>"
        ' http-request return status 200 content-type text/plain string <%= quoted(row.name) %> if { path /<%= word(row.address) %> }\n<% } %>')
    (folder / "page.rhai").write_text(block(workspace, "<ul>"))
    (folder / "nginx").mkdir()
    agent.cli("template", *[f"{folder}/{name}.rhai:{folder}/{name}.cfg" for name in ("nginx", "proxy", "page")], "--once")
    nginx = Nginx(folder / "nginx", f"server {{ listen 127.0.0.1:{nginx_port}; include {folder}/nginx.cfg; }}\n")
    proxy = subprocess.Popen(["haproxy", "-db", "-f", folder / "proxy.cfg"])
    try:
        for name, port in (("nginx", nginx_port), ("HAProxy", proxy_port)):
            def ask(number, port=port):
                with contextlib.suppress(OSError):
                    return urllib.request.urlopen(f"http://127.0.0.1:{port}/{number}", timeout=10).read().decode()

            wait_until(lambda: ask(0), 10, f"{name} answers")
            check_equal([ask(number) for number in range(len(HOSTILE))], HOSTILE, f"what {name} answers")
    finally:
        nginx.close()
        proxy.kill()
        proxy.wait()
    words = Words()
    words.feed((folder / "page.cfg").read_text())
    check_equal(words.tags, {"ul", "li", "a"}, "tags of the page")
    check(all(text in words.text for text in HOSTILE), f"every text is on the page: {words.text}")
    check_equal({urllib.parse.unquote(link) for link in words.links}, {f"/services/{text}" for text in HOSTILE}, "links of the page")


def test_servers(workspace):
    """The documented servers of HAProxy: addresses are taken, and nothing else is."""
    (agent,) = workspace.cluster(1, schema=block(workspace, "CREATE TABLE services"))
    folder = workspace.directory
    addresses = ["10.0.0.1:80", "10.0.0.2:80 backup", "10.0.0.3:80\n stats enable", "10.0.0.4", "10.0.0.5:80:x", "fd@9"]
    agent.client().execute(*[["INSERT INTO services (name, address) VALUES ('web', ?)", [address]] for address in addresses])
    (folder / "servers.rhai").write_text("defaults\n mode http\n timeout client 9s\n timeout server 9s\n timeout connect 9s\n"
        "frontend front\n bind 127.0.0.1:80\n default_backend web\n" + block(workspace, "backend web"))
    agent.cli("template", f"{folder}/servers.rhai:{folder}/servers.cfg", "--once")
    run(["haproxy", "-c", "-f", folder / "servers.cfg"])
    servers = [line.strip() for line in (folder / "servers.cfg").read_text().splitlines() if line.startswith("    server ")]
    check_equal(servers, ["server web-0 10.0.0.1:80 check"], "servers")


# What is right where the recording has a mistake of the program that was recorded: a word of its own language in place of a value.
UNSOUND = {
    "text/07": "``double`` and `", "sql/21": "QueryResponse", "values/06": "Cell 1Cell 80Cell web", "values/07": "Row",
    "values/13": '["web", 80] #{"n": "web"}', "json/11": '[{"id":1,"name":"web"}]',
    # Corrosion compares no cell with a number or a string.
    "values/02": "true true true", "values/10": "big",
}


def test_recorded(workspace):
    """Templates whose output was recorded from Corrosion give the same bytes."""
    database, *cases = [json.loads(line) for line in (workspace.root / "Tests/Templates/Vectors/templates.jsonl").read_text().splitlines()]
    (agent,) = workspace.cluster(1, schema=database["database"]["schema"])
    agent.client().execute(*database["database"]["statements"])
    for number, case in enumerate(cases):
        folder = workspace.directory / str(number)
        folder.mkdir()
        for name, text in {**case.get("files", {}), "template": case["template"]}.items():
            (folder / name).write_bytes(text.encode())
        run([agent.patina, "--config", agent.configuration, "template", "--once", "template:file"], cwd=folder, expect=None)
        written = folder / "file"
        found = written.read_bytes().decode() if written.exists() else None
        wanted = UNSOUND.get(case["id"], case.get("wanted", case.get("output")))
        check_equal(found, wanted, f"{case['id']}: {case['template']!r}")


def test_failures(workspace):
    """A template that is wrong stops no other and no agent, and leaves its file as it was; a command that fails is tried again."""
    folder = workspace.directory
    good, bad = folder / "good.rhai", folder / "bad.rhai"
    good.write_text('<%= sql("SELECT count(*) AS n FROM rows").to_csv() %>')
    bad.write_text("fine\n<%= sql(1 + ) %>")
    (folder / "bad").write_text("as it was")
    lines = "".join(f"""
[[template]]
source = "{folder}/{name}.rhai"
destination = "{folder}/{name}"
command = "test -e {folder}/allowed"
""" for name in ("bad", "good"))
    (agent,) = workspace.cluster(1, lines=lines)
    wait_until(lambda: (folder / "good").exists(), 10, "the good template is rendered")
    wait_until(lambda: "test -e" in agent.log_text() and "bad.rhai:2:" in agent.log_text(), 10, "both failures are in the log")
    check_equal((folder / "bad").read_text(), "as it was", "the file of the bad template")
    agent.client().execute("INSERT INTO rows (id) VALUES (1)")
    wait_until(lambda: (folder / "good").read_text() == "n\n1\n", 10, "the good template follows")
    check((folder / ".good.pending").exists(), "the command that failed is remembered")
    # A new process knows of it, though nothing else has changed.
    agent.kill()
    (folder / "allowed").touch()
    agent.start()
    wait_until(lambda: not (folder / ".good.pending").exists(), 10, "the command is run again")
    bad.write_text("mended")
    wait_until(lambda: (folder / "bad").read_text() == "mended", 40, "the template is read again")
    agent.check_alive("after all that")
    done = agent.cli("template", f"{good}:{folder}/good", f"{folder}/none.rhai:{folder}/none", "--once", expect=1)
    check("none.rhai" in done.stderr, f"it says which one failed: {done.stderr}")
    difference = agent.cli("template", f"{bad}:{folder}/good", "--dry-run").stdout
    check("-n" in difference and "+mended" in difference, f"a difference: {difference}")


def test_destinations(workspace):
    """A file is where its name leads now: after a link was set anew or the file deleted, without any change of a row."""
    folder = workspace.directory / "app"
    source, destination = workspace.directory / "up.rhai", folder / "current/up.conf"
    source.write_text('<%= sql("SELECT count(*) AS n FROM rows").to_csv() %>')
    for release in ("1", "2"):
        (folder / release).mkdir(parents=True)
    (folder / "current").symlink_to("1")
    (agent,) = workspace.cluster(1, lines=f'[[template]]\nsource = "{source}"\ndestination = "{destination}"')
    wait_until((folder / "1/up.conf").exists, 10, "the file of the first release")
    (folder / "next").symlink_to("2")
    (folder / "next").rename(folder / "current")
    wait_until((folder / "2/up.conf").exists, 20, "the file of the second release")
    destination.unlink()
    wait_until(destination.exists, 20, "the file that was deleted")
    destination.write_text("by hand")
    # An edit in the moment after the file was made is taken for the agent's own, so it is repeated.
    wait_until(lambda: os.utime(destination) or "was changed by hand" in agent.log_text(), 20, "the log says that the file was edited")
    check_equal(destination.read_text(), "by hand", "the file that was edited")
    agent.cli("reload")
    wait_until(lambda: destination.read_text() == "n\n0\n", 5, "the file after a reload")


def test_odd_destinations(workspace):
    """Pipes, links, mounts and access lists stay what they are, and the text arrives."""
    (agent,) = workspace.cluster(1)
    folder = workspace.directory
    source, text = folder / "x.rhai", "text\n"
    source.write_text(text)
    agent.cli("template", "--check", source)

    pipe = folder / "pipe"
    os.mkfifo(pipe)
    refused = agent.cli("template", f"{source}:{pipe}", "--once", expect=1, timeout=20)
    check("has no reader" in refused.stderr, f"it says why: {refused.stderr}")
    reader = workspace.spawn(["cat", pipe], stdout=subprocess.PIPE, text=True)
    agent.cli("template", f"{source}:{pipe}", "--once", timeout=20)
    check_equal(reader.communicate(timeout=10)[0], text, "what came through the pipe")
    check(pipe.is_fifo(), "the pipe is one")

    (folder / "output").symlink_to("/proc/self/fd/1")
    check_equal(agent.cli("template", f"{source}:{folder}/output", "--once").stdout, text, "standard output")
    check((folder / "output").is_symlink(), "the link is one")

    listed = folder / "listed"
    listed.write_text("old")
    # As `setfacl -m u:33:r` writes it: version 2, then kind, rights and whom they are for.
    entries = [(1, 6, -1), (2, 4, 33), (4, 4, -1), (16, 4, -1), (32, 0, -1)]
    attributes = {"system.posix_acl_access": struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries), "user.note": b"x"}
    for name, value in attributes.items():
        os.setxattr(listed, name, value)
    agent.cli("template", f"{source}:{listed}", "--once")
    check_equal(listed.read_text(), text, "the file with an access list")
    check_equal({name: os.getxattr(listed, name) for name in os.listxattr(listed)}, attributes, "its attributes")

    # As a container has one file of its host, in a system that is read-only otherwise.
    mounted, place = folder / "mounted", folder / "etc"
    mounted.write_text("something that is longer than the text")
    place.mkdir()
    (place / "up.conf").touch()
    command = f"{agent.patina} --config {agent.configuration} template '{source}:{place}/up.conf:sh -c \"echo >>{folder}/ran\"' --once"
    for number, preparation in enumerate(["true", f"mount --bind {place} {place} && mount -o remount,bind,ro {place}"]):
        mounted.write_text("something that is longer than the text")
        steps = f"{preparation} && mount --bind {mounted} {place}/up.conf && {command}"
        run(["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"]), "sh", "-c", steps])
        check_equal(mounted.read_text(), text, "the file that is a mount")
        check_equal((folder / "ran").read_text(), "\n" * (number + 1), "what the command wrote")
    check_equal(sorted(file.name for file in place.iterdir()), ["up.conf"], "files beside it")
    # A disk that takes the beginning and cannot say so before: a limit of 512 or 1,024 bytes does the same.
    source.write_text("longer" * 1_000)
    steps = f"mount --bind {mounted} {place}/up.conf && trap '' XFSZ && ulimit -f 1 && {command}"
    failed = run(["unshare", "--mount", *([] if os.geteuid() == 0 else ["--map-root-user"]), "sh", "-c", steps], expect=1)
    check("cannot write" in failed.stderr, f"it says what failed: {failed.stderr}")
    check_equal(mounted.read_text(), text, "the file for which there was no room")


def test_restarts(workspace):
    """`patina template` waits for an agent that restarts, and then shows what changed meanwhile."""
    source, destination = workspace.directory / "rows.rhai", workspace.directory / "rows"
    source.write_text('<% for row in sql("SELECT id FROM rows ORDER BY id") { %><%= row.id %> <% } %>')
    agents = workspace.cluster(2)
    workspace.spawn([workspace.patina, "--config", agents[0].configuration, "template", f"{source}:{destination}"], stderr=subprocess.DEVNULL)
    wait_until(destination.exists, 10, "a file")
    for round in range(1, 4):
        if round % 2:
            agents[0].kill()
        else:
            agents[0].terminate()
        agents[1].client().execute(f"INSERT INTO rows (id) VALUES ({round})")
        agents[0].start()
        wanted = "".join(f"{row} " for row in range(1, round + 1))
        wait_until(lambda wanted=wanted: destination.read_text() == wanted, 30, f"'{wanted}' after restart {round}")
