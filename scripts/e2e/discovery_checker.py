"""The oracle of `make test-discovery` rejects made-up answers that break its rules, and accepts those that follow them."""

import pathlib
import sys

from support import Workspace, check, check_equal

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "soak"))

from discovery_oracle import Fault, History, Instance, Kind, Observation, Span, judge

ERROR = None
# The ports of the instances at the hosts b and c.
B, C = 2, 3
FOREVER = 1e9


def fault(kind: Kind, hosts: str, until: float = FOREVER) -> Fault:
    """All faults begin at 100 s."""
    return Fault(kind, frozenset(hosts), Span(100, 100, until, until))


def history(faults: list[Fault], passing: dict[int, float]) -> History:
    """`passing` has the time until which each instance passes."""
    instances = [Instance("web", {B: "b", C: "c"}[port], port, [Span(0, 0, until, until)]) for port, until in passing.items()]
    return History("abcde", 60, faults, instances)


def seen(time: float, ports: set[int] | None, way: str = "DNS", agents: str = "a") -> Observation:
    return Observation(way, agents, "web", time, time, None if ports is None else frozenset(ports))


def test_answers(_: Workspace) -> None:
    """In each situation, host a may give exactly the listed answers."""
    only, both, failing = {B: FOREVER}, {B: FOREVER, C: FOREVER}, {B: 110.0}
    situations: list[tuple[str, list[Fault], dict[int, float], float, list[set[int] | None]]] = [
        ("all is well", [], both, 200, [{B, C}]),
        ("just registered", [], only, 10, [set(), {B}]),
        ("just failed", [], failing, 124, [set(), {B}]),
        ("failed", [], failing, 126, [set()]),
        ("just killed", [fault(Kind.KILL, "b")], both, 114, [{C}, {B, C}]),
        ("killed", [fault(Kind.KILL, "b")], only, 116, [set()]),
        ("back after a kill", [fault(Kind.KILL, "b", 150)], only, 166, [{B}]),
        ("died in a reboot", [fault(Kind.KILL, "b", 150)], failing, 151, [set()]),
        ("removed", [fault(Kind.REMOVAL, "b")], only, 116, [set()]),
        ("restarting", [fault(Kind.STOP, "b")], only, 114, [{B}]),
        ("restarting beside a live instance", [fault(Kind.STOP, "b")], both, 114, [{B, C}]),
        ("stopped beside a live instance", [fault(Kind.STOP, "b")], both, 118, [{C}]),
        ("stopped for good", [fault(Kind.STOP, "b")], only, 131, [set()]),
        ("cut off", [fault(Kind.PARTITION, "bc")], both, 116, [set()]),
        ("a is isolated", [fault(Kind.PARTITION, "a")], only, 150, [{B}]),
        ("a has been isolated for long", [fault(Kind.PARTITION, "a")], only, 176, [set(), ERROR]),
        ("a has restarted in an isolation", [fault(Kind.PARTITION, "a"), fault(Kind.KILL, "a", 170)], only, 200, [set(), {B}, ERROR]),
        ("failed long before an isolation", [fault(Kind.PARTITION, "a")], {B: 50}, 120, [set(), ERROR]),
        ("full disk", [fault(Kind.FULL_DISK, "b")], only, 150, [{B}]),
        ("failed on a full disk", [fault(Kind.FULL_DISK, "b")], failing, 126, [set()]),
        ("failed on a full disk beside a live instance", [fault(Kind.FULL_DISK, "b")], failing | {C: FOREVER}, 126, [{C}]),
        ("failed while a had a full disk", [fault(Kind.FULL_DISK, "a")], failing, 186, [set(), {B}, ERROR]),
        ("failed while a was stopped", [fault(Kind.KILL, "a", 150)], failing, 160, [set(), {B}, ERROR]),
        ("a has had time to catch up", [fault(Kind.KILL, "a", 150)], failing, 166, [set()]),
    ]
    for name, faults, passing, time, expected in situations:
        candidates: list[set[int] | None] = [set(), {B}, {C}, {B, C}, ERROR]
        accepted = [ports for ports in candidates if not judge(history(faults, passing), [seen(time, ports)]).violations]
        check_equal(accepted, expected, name)


def test_files_and_watches(_: Workspace) -> None:
    """A template's file may be out of date only while its agent cannot know. A watch must agree with an agent that it asked."""
    isolation = history([fault(Kind.PARTITION, "a", 300)], {B: 110})
    for times, wrong in (((90, 200, 400), [400]), ((200,), [200])):
        verdict = judge(isolation, [seen(time, {B}, "template") for time in times])
        check_equal([observation.began for observation, _ in verdict.violations], wrong, "the times of the wrong files")
        check_equal(verdict.counts["template"]["judged"], len(times), "the observations that were judged")
    check(not judge(isolation, [seen(130, {B}, "watch", "ac")]).violations, "the last known instance of an isolated agent is rejected")
    check(judge(isolation, [seen(130, {B}, "watch", "cd")]).violations, "a dead instance is accepted")
