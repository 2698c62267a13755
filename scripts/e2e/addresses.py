"""Which address an agent tells others, on a machine of its own whose network changes while it runs."""

from collections.abc import Iterable

from support import Agent, Workspace, needs_root, run, wait_until

MARKS = [needs_root]
SECONDS = 60
TOLD = "advertising another address of this machine"


def machine(workspace: Workspace, socket: str, addresses: Iterable[str], bootstrap: str = "") -> Agent:
    """An agent that listens on `socket`, with a loopback and one network card."""
    agent = Agent(workspace, "agent")
    text = agent.configuration.read_text().replace(f'"127.0.0.1:{agent.gossip_port}"', f'"{socket}:{agent.gossip_port}"')
    agent.configuration.write_text(text.replace("bootstrap = []", f"bootstrap = [{bootstrap}]"))
    names = agent.directory / "hosts"
    names.write_text("127.0.0.1 localhost\n")
    card = "".join(f"ip address add {address} dev card nodad && " for address in addresses)
    links = "ip link add card type veth peer name end && ip link set lo up && ip link set card up && ip link set end up"
    begin = f"mount --bind {names} /etc/hosts && {links} && {card}exec "
    agent.prefix = ["unshare", "--net", "--mount", "sh", "-c", begin + '"$@"', "sh"]
    agent.start(wait=False)
    wait_until(agent.admin.exists, 20, f"the agent runs\n{agent.log_end()}")
    return agent


def wait_for_address(agent: Agent, address: str) -> None:
    def is_told() -> bool:
        return any(TOLD in line and f"address={address}:{agent.gossip_port}" in line for line in agent.log_text().splitlines())

    wait_until(is_told, 30, f"others are told {address}\n{agent.log_end()}")


def test_a_machine_that_gets_another(workspace: Workspace) -> None:
    """Who is alone when the address changes tells the new one by itself."""
    agent = machine(workspace, "0.0.0.0", ["10.77.0.7/24"])
    for command in ("del 10.77.0.7/24", "add 10.77.0.8/24"):
        run(["nsenter", "--target", str(agent.process.pid), "--net", "ip", "address", *command.split(), "dev", "card"])
    wait_for_address(agent, "10.77.0.8")


def test_a_name_that_is_known_late(workspace: Workspace) -> None:
    """A host with two address families tells that of the bootstrap host, also when its name is resolved after the start."""
    agent = machine(workspace, "[::]", ["10.77.0.7/24", "fd77::7/64"], '"seed.internal:4001"')
    with open(agent.directory / "hosts", "a") as names:
        names.write("10.77.0.1 seed.internal\n")
    wait_for_address(agent, "10.77.0.7")
