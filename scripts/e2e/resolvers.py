"""Resolvers between clients and an agent: unbound sends names on to it, and it sends names of others on to those that it is told of."""

import subprocess

import recorded
from harness import Workspace, check, check_equal, free_ports, run, wait_until
from services import Finder, Resolver


class Unbound:
    """Debian's, which asks an agent for `consul` as the manual describes, one label after the other, and another server for
    `example.org`."""

    def __init__(self, workspace: Workspace, agent: Finder, other: Resolver) -> None:
        (self.port,) = free_ports(1)
        configuration = workspace.directory / f"unbound-{self.port}.conf"
        configuration.write_text(f"""
server:
    interface: 127.0.0.1@{self.port}
    directory: "{workspace.directory}"
    chroot: ""
    username: ""
    pidfile: ""
    use-syslog: no
    do-ip6: no
    do-daemonize: no
    module-config: "iterator"
    do-not-query-localhost: no
    qname-minimisation-strict: yes
remote-control:
    control-enable: no
stub-zone:
    name: "consul"
    stub-addr: 127.0.0.1@{agent.dns_port}
forward-zone:
    name: "example.org"
    forward-addr: 127.0.0.1@{other.port}
""")
        workspace.spawn(["/usr/sbin/unbound", "-d", "-c", configuration], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_until(lambda: self.dig("hub.node.consul") == ["127.0.0.1"], 20, "unbound answers")

    def dig(self, *words: str) -> list[str]:
        # While it starts nobody answers.
        return run(["dig", "@127.0.0.1", "-p", self.port, "+tries=1", "+time=5", "+short", *words], expect=None).stdout.split("\n")[:-1]


def fill(agent: Finder) -> None:
    """A service of 7 instances, one of 200, each at an address of its own, and one whose two instances have names of others."""
    rows = [("small", number) for number in range(7)] + [("large", number) for number in range(200)]
    agent.client().execute(*(
        ["INSERT INTO consul_services (node, id, name, port, address) VALUES ('hub', ?, ?, ?, ?)",
         [f"{name}-{number}", name, 8000 + number, f"10.{len(name)}.0.{number + 1}"]] for name, number in rows),
        """INSERT INTO consul_services (node, id, name, address)
           VALUES ('hub', 'a', 'named', 'one.example.org'), ('hub', 'b', 'named', 'alias.example.org')""")
    wait_until(lambda: len(agent.ask("catalog/service/large")[0]) == 200, 20, "the services are there")


def test_unbound(workspace: Workspace) -> None:
    """A resolver that speaks EDNS gets as many instances as fit, also after an answer that was cut; told to, it asks over TCP and gets all.
    Of instances with names it finds one, another each time."""
    agent = Finder(workspace, "hub").start().find()
    fill(agent)
    other = Resolver()
    resolver = Unbound(workspace, agent, other)
    for _ in range(3):
        check_equal(len(resolver.dig("small.service.consul")), 7, "small")
        found = len(resolver.dig("large.service.consul", "SRV"))
        check(15 <= found <= 30, f"{found} instances of 200 came in 1,232 bytes")
        found = len(resolver.dig("large.service.consul"))
        check(60 <= found <= 76, f"{found} addresses of 200 came in 1,232 bytes")
    check_equal(resolver.dig("nothing.service.consul"), [], "a service that is not there")
    found = set()

    def both() -> bool:
        lines = resolver.dig("named.service.consul")
        check(lines and lines[-1].startswith("203.0.113."), f"an address behind a name: {lines}")
        found.add(lines[0])
        return found == {"one.example.org.", "alias.example.org."}

    # It remembers an answer for the rest of a second.
    wait_until(both, 20, "each of two instances is found by its name", pause=0.5)

    agent.terminate()
    agent.configuration.write_text(agent.configuration.read_text().replace("[api.dns]", "[api.dns]\nenable_truncate = true"))
    agent.start().find()
    wait_until(lambda: len(agent.ask("catalog/service/large")[0]) == 200, 20, "the services are there again")
    check_equal(len(resolver.dig("large.service.consul", "SRV")), 200, "instances over TCP")
    other.close()


def test_next_resolver(workspace: Workspace) -> None:
    """A resolver that serves other networks refuses: the next one is asked."""
    refusing, knowing = Resolver(refuses=True), Resolver()
    agent = Finder(workspace, "hub", dns=f'recursors = ["127.0.0.1:{refusing.port}", "127.0.0.1:{knowing.port}"]').start().find()
    for words in ([], ["+tcp"]):
        check_equal(agent.dig("www.example.org", *words), ["203.0.113.7"], f"the second resolver's answer {words}")
    packet = recorded.dns_query({"name": "nothing.example.com", "type": "A"})
    check_equal(recorded.dns_answer(recorded.ask_dns(agent.dns_port, packet))["rcode"], "NXDOMAIN", "what neither has")
    refusing.close()
    knowing.close()
