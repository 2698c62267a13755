"""Agents beside containers: listeners on a bridge that comes and goes, and libraries that a wrapper preloads."""

import json
import os
import subprocess

from harness import Agent, Workspace, check, check_equal, run, wait_until
from support import needs_root


@needs_root
def test_bridge_addresses(workspace: Workspace) -> None:
    """DNS and the Consul API listen on several addresses, including one that appears later, disappears and returns."""
    agent = Agent(workspace, "hub", lines="""host_name = "hub"
[api.consul]
addr = ["127.0.0.1:8500", "127.0.0.2:8500", "10.88.0.1:8500"]
[api.dns]
addr = ["10.88.0.1:53", "127.0.0.1:8600", "10.89.0.1:53"]
""")
    # The agent has a network of its own, with only a loopback interface.
    agent.prefix = ["unshare", "--net", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"]
    agent.start(wait=False)
    wait_until(lambda: "agent ready" in agent.log_text(), 60, f"the agent starts without the bridge\n{agent.log_end()}")
    check_equal(agent.log_text().count("will listen on it when it appears"), 3, "the warnings")
    enter = ["nsenter", f"--target={agent.started_process.pid}", "--net"]

    def inside(command: str) -> str:
        return subprocess.run([*enter, *command.split()], capture_output=True, text=True, timeout=30).stdout

    def serves(consul: str, dns: str) -> bool:
        lookups = (inside(f"dig {dns} +tries=1 +short {transport} hub.node.consul") for transport in ("+tcp", "+notcp"))
        return '"hub"' in inside(f"curl --silent --noproxy * {consul}:8500/v1/catalog/nodes") and set(lookups) == {"127.0.0.1\n"}

    for address in ("127.0.0.1", "127.0.0.2"):
        wait_until(lambda address=address: serves(address, "@127.0.0.1 -p 8600"), 30, f"{address} is served")
    settings = json.loads(inside("curl --silent --noproxy * 127.0.0.1:8500/v1/agent/self"))["DebugConfig"]
    check("udp://127.0.0.1:8600" in settings["DNSAddrs"], f"the reported addresses: {settings}")

    # Another program has the port when the address appears. The option is IP_FREEBIND.
    script = ("import socket, sys; s = socket.socket(type=socket.SOCK_DGRAM); s.setsockopt(0, 15, 1); s.bind(('10.88.0.1', 53)); "
              "print(flush=True); sys.stdin.read()")
    problem = "cannot listen on 10.88.0.1:53 (api.dns.addr)"
    with subprocess.Popen([*enter, "python3", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as rival:
        check(rival.stdout and rival.stdout.readline(), "the other program has the port")
        run([*enter, "ip", "address", "add", "10.88.0.1/32", "dev", "lo"])
        wait_until(lambda: problem in agent.cli("status", expect=None).stdout, 30, "the status names the port")
    wait_until(lambda: serves("10.88.0.1", "@10.88.0.1"), 30, "the bridge is served")
    wait_until(lambda: problem not in agent.cli("status", expect=None).stdout, 30, "the problem has cleared")
    for action in ("delete", "add"):
        run([*enter, "ip", "address", action, "10.88.0.1/32", "dev", "lo"])
    wait_until(lambda: serves("10.88.0.1", "@10.88.0.1"), 30, "the bridge is served after its return")
    check_equal(agent.terminate(30)[0], 0, "a stop while an address is still absent")


def test_preloaded_library(workspace: Workspace) -> None:
    """Commands get their arguments although a preloaded library changes the environment, as libfaketime does."""
    source, library = workspace.directory / "preload.c", workspace.directory / "preload.so"
    source.write_text('#include <stdlib.h>\n__attribute__((constructor)) static void start(void) { setenv("PRELOADED", "1", 1); }\n')
    run(["clang", "-shared", "-fPIC", "-o", library, source])
    for arguments in (["--version"], ["kv", "delete", ""]):
        plain, preloaded = (
            subprocess.run([workspace.patina, *arguments], env={**os.environ, "LD_PRELOAD": path}, capture_output=True, timeout=30)
            for path in ("", str(library)))
        check_equal((preloaded.returncode, preloaded.stdout, preloaded.stderr), (plain.returncode, plain.stdout, plain.stderr),
                    f"patina {arguments}")
