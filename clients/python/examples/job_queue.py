"""A queue of jobs, with asyncio: python job_queue.py WORKERS_URL [PRODUCERS_URL…]. Its table is in schema.sql.

Producers write at any agent. All workers claim at one: two agents could each give the same job away before they hear of each other.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

from patina_client import AsyncClient, ConnectionFailed, OutcomeUnknown, Parameters, Transaction, Unavailable

LEASE_SECONDS = 600
"""After these the job of a worker that has died is given to another."""

# One statement looks for a job and takes it: there is no moment in between in which another worker could.
CLAIM = """
UPDATE jobs SET state = 'running', worker = :worker, lease_until = unixepoch() + :lease, claims = claims + 1
WHERE id = (SELECT id FROM jobs WHERE state = 'new' OR (state = 'running' AND lease_until < unixepoch()) LIMIT 1)
RETURNING id, payload
"""


@dataclass
class Job:
    id: str
    payload: dict[str, Any]


async def insist(client: AsyncClient, sql: str, params: Parameters) -> Transaction:
    """Runs once, however long the agent is away."""
    key = agent = None
    while True:
        try:
            return await client.execute(sql, params, key=key, agent=agent)
        except OutcomeUnknown as error:
            key, agent = error.key, error.agent
        except (ConnectionFailed, Unavailable):
            pass
        await asyncio.sleep(0.1)


async def enqueue(client: AsyncClient, payload: dict[str, Any]) -> None:
    await insist(client, "INSERT INTO jobs (id, payload) VALUES (?, ?)", [uuid4(), payload])


async def work(client: AsyncClient, name: str, handle: Callable[[Job], Awaitable[object]]) -> None:
    """Until it is cancelled."""
    async with client.subscribe("SELECT EXISTS (SELECT 1 FROM jobs WHERE state = 'new')", restart=True) as news:
        while True:
            while jobs := (await insist(client, CLAIM, {"worker": name, "lease": LEASE_SECONDS})).typed(Job):
                result = await handle(jobs[0])
                await insist(client, "UPDATE jobs SET state = 'done', result = ? WHERE id = ? AND worker = ?", [result, jobs[0].id, name])
            # Nobody tells of a lease that runs out, nor of a job that comes as the last one goes.
            await news.get(timeout=1)


async def square(job: Job) -> object:
    return job.payload["number"] ** 2


async def main(urls: list[str]) -> None:
    async with AsyncClient(urls[0]) as client, AsyncClient(urls[1:] or urls) as producer:
        before = (await client.query("SELECT count(*) FROM jobs").one())[0]
        workers = [asyncio.create_task(work(client, f"worker-{number}", square)) for number in range(4)]
        for number in range(10):
            await enqueue(producer, {"number": number})
        while (await client.query("SELECT count(*) FROM jobs WHERE state = 'done'").one())[0] < before + 10:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        for worker in workers:
            worker.cancel()
        print("10 jobs are done")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:] or ["http://127.0.0.1:8080"]))
