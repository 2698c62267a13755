"""Reads what an agent tells Prometheus, and knows what Corrosion tells it."""

import contextlib
import functools
import pathlib
import re
from collections.abc import Callable

from expectations import Cluster
from harness import Client, check, check_equal, wait_until

HERE = pathlib.Path(__file__).resolve().parent
# Type and labels, by name.
OF_CORROSION = {
    name: (kind, {label for label in labels.split(",") if label and not label.endswith("?")})
    for kind, name, labels in re.findall(r"(?m)^(\w+) (\w+)(?:\{(.*)\})?$", (HERE / "vectors/metrics.txt").read_text())}


class Scrape:
    def __init__(self, text: str) -> None:
        self.text = text
        self.kinds: dict[str, str] = dict(re.findall(r"(?m)^# TYPE (\w+) (\w+)$", text))
        self.values = {series: float(value) for series, value in re.findall(r"(?m)^(\w.*) (\S+)$", text)}

    def labels(self, name: str) -> set[str]:
        series = [each for each in self.values if each.partition("{")[0] in (name, f"{name}_count")]
        return {label for each in series for label in re.findall(r'[{,](\w+)="', each)}


def scrape(port: int) -> Scrape:
    with contextlib.closing(Client(port)) as client:
        answer = client.request("GET", "/metrics")
    check_equal(answer.status, 200, "status of a scrape")
    return Scrape(answer.text)


@functools.cache
def counted(port: int) -> Scrape:
    """The first scrape that has the rows of tables."""
    return wait_until(lambda: "corro_db_table_rows_total" in (found := scrape(port)).kinds and found, 60, "rows are counted")


def as_listed(name: str) -> Callable[[Cluster], None]:
    """An agent has the metric, with Corrosion's type and labels, if and only if docs/reference/metrics.md lists it."""
    def verify(cluster: Cluster) -> None:
        page = (HERE.parents[1] / "docs/reference/metrics.md").read_text()
        found = counted(cluster.metrics_ports[0])
        if f"`{name}`" not in page:
            return check(name not in found.kinds, "it is there")
        kind, labels = OF_CORROSION[name]
        # There is no compiler for Rust, and no build has a time.
        wanted = {"version"} if name == "corro_build_info" else labels
        check_equal((found.kinds.get(name), found.labels(name)), (kind, wanted), "type and labels")
    return verify


def answers(cluster: Cluster) -> None:
    """Both spellings of the key open the port."""
    for port in cluster.metrics_ports[1:]:
        wait_until(lambda port=port: scrape(port).values["corro_gossip_members"] == 2, 20, "two other members")
