"""Real agents for the tests, and both clients behind one face.

What tests import of the library here and in `test_faults.py` is what its first release had: so those tests can be run against that.
"""

import asyncio
import os
import pathlib
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import closing
from typing import Any

import pytest
from harness import Agent, Workspace
from stand_ins import PATIENCE, Stage

from patina_client import AsyncClient, AsyncRows, Client

PATINA = os.environ.get("PATINA", pathlib.Path(__file__).parents[3] / ".build/release/patina")
os.environ["PATINA"] = str(PATINA)


@pytest.fixture(autouse=True)
def grace(monkeypatch: pytest.MonkeyPatch) -> None:
    """No agent that is only slow is given up. Tests of those that hang say less."""
    monkeypatch.setattr("patina_client.messages.GRACE", PATIENCE, raising=False)


@pytest.fixture
def workspace() -> Iterator[Any]:
    """A directory for agents, which end with the test."""
    with closing(Workspace(PATINA)) as workspace:
        yield workspace


@pytest.fixture
def agent(workspace: Any) -> Any:
    return Agent(workspace, "alone").start()


@pytest.fixture(scope="session")
def one_agent() -> Iterator[Any]:
    with closing(Workspace(PATINA)) as workspace:
        yield Agent(workspace, "common").start()


@pytest.fixture
def common(one_agent: Any) -> Any:
    """An agent with empty tables, for tests that do it no harm: to start one for each would take most of the time."""
    with closing(one_agent.client()) as client:
        client.execute("DELETE FROM rows", "DELETE FROM shared")
    return one_agent


@pytest.fixture
def stage() -> Iterator[Stage]:
    with closing(Stage()) as stage:
        yield stage


@pytest.fixture(params=["sync", "async"])
def connect(request: pytest.FixtureRequest) -> Iterator[Callable[..., Any]]:
    """Makes clients of agents: each test runs with both kinds."""
    clients: list[Any] = []
    with asyncio.Runner() as runner:

        def make(agent: Any, **options: Any) -> Any:
            url = agent if isinstance(agent, str | list) else f"http://127.0.0.1:{agent.api_port}"
            clients.append(Client(url, **options) if request.param == "sync" else Blocking(runner, AsyncClient(url, **options)))
            return clients[-1]

        yield make
        for client in clients:
            client.close()


class Blocking:
    """An `AsyncClient`, its rows or a stream, to be used like those of a `Client`."""

    def __init__(self, runner: asyncio.Runner, target: Any) -> None:
        self._runner = runner
        self._target = target

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._target, name)

        def call(*arguments: Any, **options: Any) -> Any:
            answer = found(*arguments, **options)
            if asyncio.iscoroutine(answer):
                return self._runner.run(answer)
            return Blocking(self._runner, answer) if isinstance(answer, AsyncRows | AsyncGenerator) else answer

        return call if callable(found) else found

    def __iter__(self) -> Iterator[Any]:
        return Blocking(self._runner, aiter(self._target))

    def __next__(self) -> Any:
        async def following() -> Any:
            return await anext(self._target, self)

        if (event := self._runner.run(following())) is self:
            raise StopIteration
        return event
