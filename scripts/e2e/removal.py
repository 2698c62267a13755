"""Hosts die, are forgotten and are removed. Status, metrics and the catalog agree at every step, and a removed host stays out."""

import json

from support import Agent, Authority, CatalogAgent, Client, Workspace, check, check_equal, wait_until

TIMEOUT = 40


class MonitoredAgent(CatalogAgent):
    """A running, named agent with mTLS and metrics."""

    def __init__(self, workspace: Workspace, name: str, peers: list[Agent], ca: Authority, gossip: str = "") -> None:
        super().__init__(workspace, name, peers, ca)
        self.metrics_port = self.add_listener("telemetry.prometheus", "bind_addr")
        self.configure("gossip", f'host_name = "{name}"', gossip)
        self.start()

    def consul(self, method: str, path: str, body: str | None = None) -> int:
        return Client(self.consul_port).request(method, f"/v1/{path}", body).status

    def states(self) -> dict[str, str]:
        return {host["name"]: host["state"] for host in json.loads(self.cli("status", "--json").stdout)["hosts"]}

    def verdict(self) -> tuple[int, int, bool]:
        """The exit code of `status --check`, the number of down hosts in the metrics, and whether the alert's metric is set."""
        text = Client(self.metrics_port).request("GET", "/metrics").text
        values = dict(line.rsplit(" ", 1) for line in text.splitlines() if line and not line.startswith("#"))
        return (self.cli("status", "--check", expect=None).returncode, int(values['patina_members{state="down"}']),
                values['patina_trouble{kind="cut_off"}'] != "0")

    def expect_verdict(self, verdict: tuple[int, int, bool], what: str) -> None:
        wait_until(lambda: self.verdict() == verdict, TIMEOUT, f"{self.name}: {what}", 0.3)

    def expect_removed(self) -> None:
        wait_until(lambda: "was removed" in self.client().request("GET", "/v1/ready").text, TIMEOUT, f"{self.name} is not ready", 0.2)
        text = self.cli("status", "--check", expect=4).stdout
        check("REMOVED FROM THE CLUSTER" in text and "patina init join" in text, text)
        for change in ("join-token create", "token revoke web --cluster", "ca remove-signer ash"):
            check("run the command on a member" in self.cli(*change.split(), expect=1).stderr, f"{self.name} accepts `{change}`")


def test_lifecycle(workspace: Workspace) -> None:
    """Three hosts die at once. One is ephemeral, one is forgotten by force-leave, and one is removed by a host that never met it."""
    ca = workspace.authority()
    ash = MonitoredAgent(workspace, "ash", [], ca)
    birch, cedar, elm = (MonitoredAgent(workspace, name, [ash], ca) for name in ("birch", "cedar", "elm"))
    spot = MonitoredAgent(workspace, "spot", [ash], ca, "ephemeral = true")
    for host in (birch, cedar, elm):
        check_equal(host.consul("PUT", "agent/service/register", '{"Name":"web","Port":80}'), 200, "a registration")
    wait_until(lambda: ash.instances("web") == ["birch", "cedar", "elm"] and len(ash.states()) == 5, TIMEOUT, "the services are known", 0.2)
    wait_until(lambda: all(host["build"] for host in json.loads(birch.cli("status", "--json").stdout)["hosts"]), TIMEOUT, "reports", 0.2)
    check("--force" in ash.cli("cluster", "remove", "cedar", expect=1).stderr, "a live host needs --force")
    check("did you mean 'cedar'" in ash.cli("cluster", "remove", "cedra", expect=1).stderr, "a suggestion")
    check_equal(ash.consul("PUT", "agent/force-leave/nobody"), 500, "force-leave of an unknown host")

    for host in (cedar, elm, spot):
        host.kill()
    check_equal(ash.consul("PUT", "agent/force-leave/elm?prune"), 200, "force-leave before the failure is detected")
    wait_until(lambda: "elm" not in birch.states() and birch.states().get("cedar") == "down", TIMEOUT, "elm is forgotten", 0.3)
    check_equal(birch.instances("web"), ["birch", "cedar"], "the catalog")
    # A removal expects a confirmation from every host that is only suspected.
    wait_until(lambda: all(host.states().get("spot", "down") == "down" for host in (ash, birch)), TIMEOUT, "spot is down", 0.3)

    birch.terminate()
    birch.start()
    check_equal(birch.verdict(), (4, 1, True), "the alarm right after a restart")
    fir = MonitoredAgent(workspace, "fir", [ash], ca)
    for host in (ash, birch, fir):
        host.expect_verdict((4, 1, True), "only cedar raises an alarm")

    check("belongs to a CA" in fir.cli("cluster", "remove", "cedar", "--cert", ca.directory / "ca_cert.pem", expect=1).stderr, "a CA's key")
    answer = json.loads(fir.cli("cluster", "remove", "cedar", "--json", "--cert", birch.directory / "client_cert.pem").stdout)
    check_equal([key["used_by"] for key in answer["not_revoked"]], [["birch"]], "another member's key")
    check_equal((len(answer["revoked"]), answer["confirmed"], answer["already_removed"]), (2, 2, False), "the removal")
    check("Already removed" in ash.cli("cluster", "remove", "cedar").stdout, "a repetition")
    check_equal([host["host"] for host in json.loads(birch.cli("cluster", "removed", "--json").stdout)["hosts"]], ["cedar"], "the list")
    # Until elm has synced, it would accept cedar, which would then notice its removal only after it has lost elm again.
    cedar.start()
    cedar.expect_removed()
    cedar.kill()
    elm.start()
    for host in (ash, birch, fir):
        host.expect_verdict((0, 0, False), "all is well")
        check("cedar" not in host.states(), f"{host.name} lists cedar")
    wait_until(lambda: ash.instances("web") == ["birch", "elm"], TIMEOUT, "a forgotten host returns with its services", 0.2)

    for host, at in ((elm, ash), (fir, fir)):
        check("Revoked the key" in at.cli("cluster", "remove", host.name, "--force").stdout, f"the removal of {host.name}")
    for host in (elm, fir):
        host.expect_removed()
    wait_until(lambda: not {"elm", "fir"} & birch.states().keys(), TIMEOUT, "live hosts are removed", 0.2)
