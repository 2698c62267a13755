"""Who may not come in does not, and the log says why."""

import re
import time

from harness import Agent, check, check_equal, members_alive, run, wait_until

REASON = re.compile(r"certificate|handshake|unknown ca|not trusted|verification", re.IGNORECASE)


def test_certificate_of_another_authority(workspace):
    """An agent whose certificate comes from another authority gets in nowhere, and both logs name the certificate."""
    agents = workspace.cluster(2, workspace.authority())
    stranger = Agent(workspace, "stranger", agents, workspace.authority("other-authority")).start()
    agents[0].client().execute(["INSERT INTO rows (id, node) VALUES (1, 'secret')", []])
    stranger.client().execute(["INSERT INTO rows (id, node) VALUES (2, 'smuggled')", []])

    wait_until(
        lambda: REASON.search(stranger.log_text()), 20, f"the stranger's log says why it gets nowhere\n{stranger.log_end()}", pause=0.2)
    wait_until(
        lambda: any(REASON.search(agent.log_text()) for agent in agents), 20,
        f"a member's log says whom it refused, and why\n{agents[0].log_end()}\n{agents[1].log_end()}", pause=0.2)
    time.sleep(3)
    for agent in agents:
        agent.check_alive("beside the stranger")
        check_equal(members_alive(agent), 2, f"members that {agent.name} sees")
        check_equal(agent.client().query("SELECT id FROM rows ORDER BY id"), [[1]], f"rows of {agent.name}")
        check(str(stranger.gossip_port) not in str(agent.members()), f"{agent.name} lists the stranger")
    check_equal(stranger.client().query("SELECT id FROM rows"), [[2]], "rows of the stranger")
    check_equal(members_alive(stranger), 1, "members that the stranger sees")


def test_plaintext_agent_meets_mutual_tls(workspace):
    """An agent without any certificate of the cluster gets in nowhere either."""
    (agent,) = workspace.cluster(1, workspace.authority())
    stranger = Agent(workspace, "stranger", [agent]).start()
    check(re.search(r"plaintext|no verification|not verified|unverified", stranger.log_text(), re.IGNORECASE),
          f"plaintext = true starts without a warning\n{stranger.log_end()}")
    agent.client().execute(["INSERT INTO rows (id, node) VALUES (1, 'secret')", []])
    time.sleep(5)
    agent.check_alive("beside the stranger")
    check_equal(members_alive(agent), 1, "members that the agent sees")
    check_equal(stranger.client().query("SELECT id FROM rows"), [], "rows of the stranger")


def test_plaintext_cluster(workspace):
    """Two agents with plaintext = true find each other and replicate."""
    first, second = workspace.cluster(2)
    first.client().execute(["INSERT INTO rows (id, node) VALUES (1, 'open')", []])
    wait_until(lambda: second.client().query("SELECT node FROM rows") == [["open"]], 10, "the row arrives without TLS")


def sampled(agent, authority, client=""):
    """Gives an agent the lines of `patina config sample`, with a certificate of the authority and without one for the client's role."""
    text = agent.configuration.read_text()
    begin = text.index("[gossip.tls.client]") if "[gossip.tls.client]" in text else text.index("plaintext = true")
    files = "" if "[gossip.tls]" in text else f"""[gossip.tls]
cert_file = "{agent.directory}/server_cert.pem"
key_file = "{agent.directory}/server_key.pem"
ca_file = "{authority.directory}/ca_cert.pem"
"""
    agent.configuration.write_text(text[:begin] + files + client)


def test_members_by_the_sample(workspace):
    """The configuration that `patina config sample` prints lets in members only: no stranger, no program with a certificate of its own."""
    authority = workspace.authority()
    agents = []
    for name in ("first", "second"):
        agent = Agent(workspace, name, agents[:1], authority)
        sampled(agent, authority)
        agents.append(agent.start())
    workspace.wait_for_members(agents)
    agents[0].client().execute(["INSERT INTO rows (id, node) VALUES (1, 'secret')", []])

    # Certificates of his own making, and one that the authority has signed for a program that calls the HTTP API.
    own = workspace.authority("own-making")
    keys = ["--ca-key", authority.directory / "ca_key.pem", "--ca-cert", authority.directory / "ca_cert.pem"]
    run([workspace.patina, "tls", "api-client", "generate", *keys], cwd=workspace.directory)
    shown = f"{workspace.directory}/api_client"
    client = f'client = {{ cert_file = "{shown}_cert.pem", key_file = "{shown}_key.pem" }}\n'
    strangers = [Agent(workspace, name, agents, own) for name in ("stranger", "program")]
    sampled(strangers[0], own)
    lines = strangers[0].configuration.read_text().replace(f'ca_file = "{own.directory}/ca_cert.pem"', "insecure = true")
    strangers[0].configuration.write_text(lines)
    sampled(strangers[1], own, client)
    lines = strangers[1].configuration.read_text().replace(f"{own.directory}/ca_cert.pem", f"{authority.directory}/ca_cert.pem")
    strangers[1].configuration.write_text(lines)
    for stranger in strangers:
        stranger.start()
    check("does not authenticate peers" in strangers[0].log_text(), f"insecure = true starts without a warning\n{strangers[0].log_end()}")
    wait_until(
        lambda: any("refused the client at" in agent.log_text() for agent in agents), 20,
        f"a member's log says that it refused somebody\n{agents[0].log_end()}", pause=0.2)
    time.sleep(3)
    for stranger in strangers:
        check_equal(stranger.client().query("SELECT id FROM rows"), [], f"rows of the {stranger.name}")
        check_equal(members_alive(stranger), 1, f"members that the {stranger.name} sees")
    for agent in agents:
        check_equal(members_alive(agent), 2, f"members that {agent.name} sees")


def test_open_by_configuration(workspace):
    """`verify_client = false` lets in everybody, and says so at the start."""
    authority = workspace.authority()
    agent = Agent(workspace, "open", authority=authority)
    sampled(agent, authority, "verify_client = false\n")
    agent.start()
    check("does not authenticate clients" in agent.log_text(), f"the log says that it is open\n{agent.log_end()}")
    stranger = Agent(workspace, "stranger", [agent], workspace.authority("own-making"))
    sampled(stranger, authority)
    lines = stranger.configuration.read_text().replace(f'ca_file = "{workspace.directory}/own-making/ca_cert.pem"', "insecure = true")
    stranger.configuration.write_text(lines)
    stranger.start()
    workspace.wait_for_members([agent, stranger])
