"""What pytest loads for every suite, also for those that know nothing of Patina: it imports the rest when a fixture is asked for."""

from __future__ import annotations

import sys
from collections.abc import Generator, Iterator
from contextlib import closing
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from .cluster import Cluster
    from .testbed import Testbed


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("patina", "clusters and simulations of Patina")
    for name, kind, what in (
        ("executable", "PATH", "the executable (default: the variable PATINA, else patina of the path)"),
        ("reports", "FOLDER", "where reports and the logs of failed tests go (default: patina-reports in the rootdir)"),
        ("nodes", "N", "agents of a cluster whose test does not say (default: 3)"),
        ("timeout", "SECONDS", "how long a cluster may take to start, stop or settle (default: 120)"),
    ):
        group.addoption(f"--patina-{name}", metavar=kind, help=what)
        # pytest's own TOML table does not convert numbers to text. Before 9.2 an option has one type, so they need quotes there.
        if name in ("nodes", "timeout") and getattr(pytest, "version_tuple", ())[:2] >= (9, 2):
            parser.addini(f"patina_{name}", what, type=str | int | float, default="")
        else:
            parser.addini(f"patina_{name}", what)
    parser.addini("patina_schema", "schema files or folders of a cluster whose test does not say", type="args")
    group.addoption("--patina-seeds", metavar="N", type=int, help="run so many seeds in each simulation, whatever its test says")
    group.addoption("--patina-seed", metavar="SEED", type=int, help="run this seed alone in each simulation")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "patina(nodes=3, schema=paths, sql=text, settings={...}): what the fixture patina_cluster starts")


@pytest.fixture
def _patina_testbed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Testbed]:
    # Under a name of its own, because a suite may well have a fixture `patina` already.
    from .testbed import Testbed

    with closing(Testbed(request.node, tmp_path_factory)) as testbed:
        yield testbed


@pytest.fixture
def patina(_patina_testbed: Testbed) -> Testbed:
    """`patina.sim("deploy.toml", seeds=200)` simulates a scenario; `patina.cluster(…)` starts agents, which end with the test."""
    return _patina_testbed


@pytest.fixture
def patina_cluster(_patina_testbed: Testbed) -> Cluster:
    """Real agents that know each other, as the marker `patina` says: `.clients`, `.settle()`, `.partition([0])`, `[0].kill()`."""
    __tracebackhide__ = True
    return _patina_testbed.cluster()


# The older kind of wrapper, because this is loaded by whatever pytest a suite has.
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed and f"{__package__}.cluster" in sys.modules:
        from .artefacts import attach_logs

        attach_logs(item, report)
