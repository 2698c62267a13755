"""The HTTP API over TLS and over a Unix socket, with clients that are not ours and with the command line."""

import http.client
import json
import shutil
import socket
import ssl
import stat
import subprocess

from harness import Agent, check, check_equal, run, wait_until


def secured(workspace, authority, name="agent", lines=""):
    """An agent, not yet started, that speaks HTTPS with a certificate of the authority."""
    directory = workspace.directory / name
    files = f'cert_file = "{directory}/server_cert.pem"\nkey_file = "{directory}/server_key.pem"'
    agent = Agent(workspace, name, lines=f"[api.tls]\n{files}\n{lines}")
    authority.issue(directory)
    return agent


def begin(agent):
    agent.start(wait=False)
    wait_until(lambda: "agent ready" in agent.log_text() or agent.process.poll() is not None, 20, "the agent is ready")
    check(agent.process.poll() is None, f"the agent ended\n{agent.log_end()}")
    return agent


def curl(*arguments, expect=0):
    return run(["curl", "--silent", "--show-error", "--noproxy", "*", "--max-time", "30", *arguments], expect=expect).stdout


def check_command_line(workspace, agent):
    """The commands that go over the HTTP API find the agent by its configuration."""
    feed = workspace.spawn(
        [agent.patina, "--config", agent.configuration, "feed", "--table", "rows"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    check("position" in json.loads(feed.stdout.readline()), "the feed begins")
    agent.cli("exec", "INSERT INTO rows (id, node) VALUES (1, 'here')")
    check_equal(json.loads(feed.stdout.readline())["change"]["key"], [1], "what the feed says")
    check_equal(agent.cli("query", "SELECT node FROM rows").stdout, "here\n", "what a query says")


def test_https(workspace):
    """HTTP/1.1 and HTTP/2 over TLS, with and without clients' certificates; the command line finds its way by the configuration."""
    authority = workspace.authority()
    trusted = authority.directory / "ca_cert.pem"
    for name, demand in (("open", "false"), ("closed", "true")):
        agent = begin(secured(workspace, authority, name, f'ca_file = "{trusted}"\nverify_client = {demand}'))
        url = f"https://127.0.0.1:{agent.api_port}/v1/queries"
        ask = ["--cacert", trusted, "-H", "content-type: application/json", "-d", '"SELECT 42"', "--write-out", "%{http_version}", url]
        shown = ["--cert", agent.directory / "client_cert.pem", "--key", agent.directory / "client_key.pem"]
        for option, version in (("--http1.1", "1.1"), ("--http2", "2")):
            answer = curl(option, *ask, *shown)
            check('"row":[1,[42]]' in answer and answer.endswith(version), f"{name}, {option}: {answer}")
        done = run(["curl", "--silent", "--show-error", "--noproxy", "*", *ask], expect=None)
        check_equal(done.returncode == 0, demand == "false", f"{name}: a client without a certificate gets in ({done.stderr})")

        check_command_line(workspace, agent)
        there = f"https://127.0.0.1:{agent.api_port}"
        check_equal(agent.cli("--api-addr", there, "query", "SELECT 1").stdout, "1\n", f"{name}: query with --api-addr")
        done = run([workspace.patina, "--config", "/nowhere", "--api-addr", there, "query", "SELECT 1"], expect=1)
        check("ca_file" in done.stderr, f"{name}: an error that says what to do: {done.stderr}")
        code, _ = agent.terminate()
        check_equal(code, 0, f"{name}: exit code")


def test_handshakes(workspace):
    """A slow handshake succeeds, a broken one ends, plain HTTP is answered; all the while others are served."""
    authority = workspace.authority()
    agent = begin(secured(workspace, authority))
    place = ("127.0.0.1", agent.api_port)
    trusted = authority.directory / "ca_cert.pem"

    context = ssl.create_default_context(cafile=trusted)
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname="127.0.0.1")
    with socket.create_connection(place, timeout=20) as slow, socket.create_connection(place, timeout=20) as silent:
        slow.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            try:
                session.do_handshake()
                break
            except ssl.SSLWantReadError:
                for byte in outgoing.read():
                    slow.sendall(bytes([byte]))
                incoming.write(slow.recv(65536))
        session.write(b"GET /v1/health HTTP/1.1\r\nhost: x\r\n\r\n")
        for byte in outgoing.read():
            slow.sendall(bytes([byte]))
        answer = b""
        while b"\r\n" not in answer:
            incoming.write(slow.recv(65536))
            try:
                answer += session.read(65536)
            except ssl.SSLWantReadError:
                pass
        check(answer.startswith(b"HTTP/1.1 200"), f"after a slow handshake: {answer!r}")

        with socket.create_connection(place, timeout=20) as broken:
            broken.sendall(b"\x16\x03\x01\x00\x05hello")
            wait_until(lambda: broken.recv(4096) == b"", 10, "a broken handshake ends")
        check_equal(agent.client().request("GET", "/v1/health").status, 400, "plain HTTP to the port")
        done = run(["openssl", "s_client", "-connect", f"127.0.0.1:{agent.api_port}", "-CAfile", trusted, "-verify_return_error",
                    "-alpn", "h2,http/1.1", "-tls1_3"])
        check("ALPN protocol: h2" in done.stdout, f"openssl s_client says\n{done.stdout[-1500:]}")
        silent.settimeout(30)
        check_equal(silent.recv(1), b"", "what a silent client gets in the end")


def test_certificate_changes(workspace):
    """Changed certificates are taken by a reload and without one, broken ones are not, and a subscription goes on all the while."""
    authorities = [workspace.authority(name) for name in ("first", "second", "third")]
    agent = begin(secured(workspace, authorities[0]))

    def change(authority):
        new = workspace.directory / "new"
        new.mkdir()
        authority.issue(new)
        for name in ("server_cert.pem", "server_key.pem"):
            shutil.move(new / name, agent.directory / name)
        shutil.rmtree(new)

    def connect(authority):
        context = ssl.create_default_context(cafile=authority.directory / "ca_cert.pem")
        return http.client.HTTPSConnection("127.0.0.1", agent.api_port, timeout=60, context=context)

    def is_trusted(authority):
        try:
            connection = connect(authority)
            connection.request("GET", "/v1/health")
            return connection.getresponse().status == 200
        except ssl.SSLCertVerificationError:
            return False

    stream = connect(authorities[0])
    stream.request("POST", "/v1/subscriptions", '"SELECT id FROM rows"', {"content-type": "application/json"})
    lines = stream.getresponse()
    while b"eoq" not in lines.readline():
        pass

    def check_stream(number):
        client = connect(next(authority for authority in authorities if is_trusted(authority)))
        statement = f"INSERT INTO rows (id) VALUES ({number})"
        client.request("POST", "/v1/transactions", json.dumps([statement]), {"content-type": "application/json"})
        check_equal(client.getresponse().status, 200, "a transaction")
        check_equal(json.loads(lines.readline())["change"][2], [number], "what the subscription says")

    check_stream(1)
    change(authorities[1])
    agent.cli("reload")
    check(is_trusted(authorities[1]) and not is_trusted(authorities[0]), f"the reload took the certificate\n{agent.log_end()}")
    check_stream(2)

    good = (agent.directory / "server_cert.pem").read_bytes()
    (agent.directory / "server_cert.pem").write_text("broken")
    done = agent.cli("reload", expect=1)
    check("server_cert.pem" in done.stderr and "server_cert.pem" in agent.log_text(), f"the broken file is named: {done.stderr}")
    check(is_trusted(authorities[1]), "the former certificate stays")
    (agent.directory / "server_cert.pem").write_bytes(good)

    change(authorities[2])
    wait_until(lambda: is_trusted(authorities[2]), 75, "a changed certificate is taken without a reload", pause=1)
    check_stream(3)


def order(agent, command):
    """Gives a command of the admin socket that has no command line."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(30)
        connection.connect(str(agent.admin))
        data = json.dumps(command).encode()
        connection.sendall(len(data).to_bytes(4, "big") + data)
        answer = b""
        # Lines of the log may come before it.
        while b"Success" not in answer and b"Error" not in answer and (part := connection.recv(65536)):
            answer += part
        check(b"Success" in answer, f"{command} is answered {answer}")


def test_gossip_certificates_change(workspace):
    """Certificates and the authority between nodes change with a reload; broken files are named, and the former ones stay in use."""
    authorities = [workspace.authority(name) for name in ("first", "second")]
    agents = workspace.cluster(2, authorities[0])
    workspace.wait_for_members(agents)
    good = (agents[0].directory / "server_cert.pem").read_bytes()
    (agents[0].directory / "server_cert.pem").write_text("broken")
    done = agents[0].cli("reload", expect=1)
    check("[gossip.tls]" in done.stderr and "server_cert.pem" in done.stderr, f"the broken file is named: {done.stderr}")
    problems = agents[0].client().request("GET", "/v1/status").json["problems"]
    check(any("server_cert.pem" in problem for problem in problems), f"it is a problem: {problems}")
    order(agents[0], {"Cluster": "Reconnect"})
    agents[0].client().execute("INSERT INTO rows (id) VALUES (1)")
    wait_until(lambda: agents[1].client().scalar("SELECT count(*) FROM rows") == 1, 30, "new connections have the former certificate")
    (agents[0].directory / "server_cert.pem").write_bytes(good)

    shutil.copy(authorities[1].directory / "ca_cert.pem", authorities[0].directory / "ca_cert.pem")
    for agent in agents:
        new = workspace.directory / "new"
        new.mkdir()
        authorities[1].issue(new)
        for file in new.iterdir():
            shutil.move(file, agent.directory / file.name)
        new.rmdir()
        done = agent.cli("reload")
        check("reloaded the gossip certificates" in done.stdout + done.stderr, f"the reload says so: {done}")
    # Only who shows a certificate of the second authority, and trusts it, can let this one in.
    third = Agent(workspace, "node-3", agents[:1], authorities[1]).start()
    workspace.wait_for_members([*agents, third])


def test_unix_socket(workspace):
    """An agent that listens on a Unix socket alone, also after it was killed; the token is demanded there too."""
    agent = Agent(workspace, "agent")
    path = agent.directory / "api.sock"
    address = f'bind_addr = "127.0.0.1:{agent.api_port}"'
    text = agent.configuration.read_text().replace(address, f'uds_path = "{path}"\nauthorization = {{ bearer-token = "token" }}')
    agent.configuration.write_text(text)
    begin(agent)
    check_equal(stat.S_IMODE(path.stat().st_mode), 0o660, "mode of the socket")
    agent.kill()
    check(path.exists(), "a killed agent leaves its socket")
    agent.log.unlink()
    begin(agent)

    ask = ["--unix-socket", path, "--write-out", " %{http_code}", "http://localhost/v1/health"]
    check(curl(*ask).endswith(" 401"), "without the token")
    check(curl("-H", "authorization: Bearer token", *ask).endswith(" 200"), "with the token")
    check_command_line(workspace, agent)
    check_equal(agent.cli("--api-addr", f"unix:{path}", "query", "SELECT 1").stdout, "1\n", "query with --api-addr")
    done = run([workspace.patina, "--config", "/nowhere", "--api-addr", f"unix:{path}", "query", "SELECT 1"], expect=1)
    check("401" in done.stderr, f"query without the token: {done.stderr}")
    code, _ = agent.terminate()
    check_equal(code, 0, "exit code")
    check(not path.exists(), "the socket goes with the agent")
