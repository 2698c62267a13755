"""The examples against three agents that are killed and restarted, and the programs of the README as they stand."""

import asyncio
import itertools
import random
import re
import threading
from pathlib import Path
from typing import Any

import job_queue
import pytest
import registry_cache
import sqlalchemy
from harness import wait_until
from stand_ins import PATIENCE, in_background

from patina_client import AsyncClient, Client, Reconnect
from patina_client.testing import LocalAgent

FOLDER = Path(__file__).parents[1]
KILLS = 6


def test_both_outlive_their_agents(workspace: Any, capsys: pytest.CaptureFixture[str]) -> None:
    agents = workspace.cluster(3, schema=(FOLDER / "examples/schema.sql").read_text())
    urls = [f"http://127.0.0.1:{agent.api_port}" for agent in agents]
    is_over = threading.Event()
    numbers = itertools.count()
    produced: list[int] = []
    handled: list[int] = []
    registered: list[object] = []

    async def handle(job: job_queue.Job) -> object:
        handled.append(job.payload["number"])
        return await job_queue.square(job)

    async def produce(urls: list[str]) -> None:
        # Without attempts of the client's own, each lost answer gets to the example.
        async with AsyncClient(urls, resend=Reconnect(attempts=0)) as client:
            while not is_over.is_set():
                await job_queue.enqueue(client, {"number": (number := next(numbers))})
                produced.append(number)
                await asyncio.sleep(0.02)

    async def queue() -> None:
        async with AsyncClient(urls[0]) as client, asyncio.TaskGroup() as group:
            workers = [group.create_task(job_queue.work(client, f"worker-{number}", handle)) for number in range(4)]
            await asyncio.gather(produce(urls[1:]), produce(urls[::-1]))
            while (await client.query("SELECT count(*) FROM jobs WHERE state = 'done'").one())[0] < len(produced):  # noqa: ASYNC110
                await asyncio.sleep(0.05)
            for worker in workers:
                worker.cancel()

    def register() -> None:
        chance = random.Random(1)
        while not is_over.wait(0.02):
            instance = registry_cache.Instance("web", f"10.0.0.{chance.randrange(20)}:80", chance.randrange(100))
            registry.register(instance) if chance.random() < 0.7 else registry.deregister(*instance[:2])
            registered.append(instance)

    def progress() -> None:
        goals = [(each, len(each) + 5) for each in (produced, handled, registered)]
        wait_until(lambda: all(len(each) >= goal for each, goal in goals), PATIENCE, "the programs go on")

    with registry_cache.Registry(urls) as registry, Client(urls) as client:
        ends = [in_background(lambda: asyncio.run(queue())), in_background(register)]
        try:
            for agent in itertools.islice(itertools.cycle(agents), KILLS):
                progress()
                agent.kill()
                agent.start()
            progress()
        finally:
            is_over.set()
        for ended in ends:
            ended()

        assert sorted(handled) == sorted(produced) == list(range(len(produced)))
        jobs = [(number, "done", 1, str(number**2)) for number in range(len(produced))]

        def are_equal() -> bool:
            cached = registry.instances("web")
            return all(
                client.query("SELECT payload ->> 'number', state, claims, result FROM jobs ORDER BY 1", agent=url).all() == jobs
                and client.query("SELECT * FROM instances ORDER BY address", agent=url).all() == cached
                for url in urls
            )

        wait_until(lambda: are_equal() and registry.is_live, PATIENCE, "all agents have what the programs have", pause=0.2)

    asyncio.run(job_queue.main(urls))
    registry_cache.main(urls)
    assert capsys.readouterr().out == "10 jobs are done\n[Instance(service='example', address='10.0.0.1:80', weight=1)]\n"


def test_readme() -> None:
    """Its programs are one, from top to bottom. Where a comment begins with `# ->`, that is the value of its line."""
    sqlalchemy.dialects.registry.register("patina", "patina_client.sqlalchemy", "PatinaDialect")
    programs = re.findall(r"```python\n(.*?)```", (FOLDER / "README.md").read_text(), re.DOTALL)
    checked: list[object] = []

    def expect(found: object, expected: object) -> None:
        assert found == expected
        checked.append(found)

    schema = "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT NOT NULL DEFAULT '');"
    with LocalAgent(schema) as first, LocalAgent(schema, join=first) as second:
        names: dict[str, Any] = {"expect": expect, "__name__": __name__}
        for program in programs:
            program = program.replace("127.0.0.1:8080", first.url[7:]).replace("10.0.0.2:8080", second.url[7:])
            exec(re.sub(r"(?m)^( *)(\S.*?)  # -> (.*)$", r"\1expect(\2, \3)", program), names)
    assert len(checked) >= "".join(programs).count("# ->") > 10
