"""What the client costs beside bare HTTP clients that decode the same lines with `json`: `make bench-clients`.

All take turns against one agent, and of each the best round counts. The goals: a point query within 1.5 times, and a million rows within
1.2 times of a bare client's time.
"""

import argparse
import asyncio
import http.client
import json
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

import httpx

from patina_client import AsyncClient, Client
from patina_client.testing import LocalAgent

SCHEMA = "CREATE TABLE notes (id INTEGER NOT NULL PRIMARY KEY, text TEXT, score REAL);"
FIELDS = {"content-type": "application/json"}
POINT = "SELECT id, text, score FROM notes WHERE id = ?"
MANY = "SELECT a.id * 1000 + b.id, b.text, b.score FROM notes AS a, notes AS b WHERE a.id <= ?"

Ask = Callable[[str, int, int], int]
"""Asks so often with this parameter, and counts the rows."""


def cells(lines: Iterable[str | bytes]) -> Iterable[Any]:
    for line in lines:
        if row := json.loads(line).get("row"):
            yield row[1]


def clients(url: str, runner: asyncio.Runner) -> dict[str, Ask]:
    plain, other, other_async = http.client.HTTPConnection(url.removeprefix("http://")), httpx.Client(), httpx.AsyncClient()
    ours, ours_async = Client(url), AsyncClient(url)

    def with_plain(sql: str, number: int) -> Iterable[Any]:
        plain.request("POST", "/v1/queries", json.dumps([sql, [number]]).encode(), FIELDS)
        answer, rest = plain.getresponse(), b""
        while piece := answer.read(1 << 16):  # Far cheaper than its lines.
            whole, _, rest = (rest + piece).rpartition(b"\n")
            yield from cells(whole.decode().split("\n") if whole else ())

    def with_httpx(sql: str, number: int) -> Iterable[Any]:
        with other.stream("POST", f"{url}/v1/queries", json=[sql, [number]]) as answer:
            yield from cells(answer.iter_lines())

    async def with_httpx_async(sql: str, number: int, times: int) -> int:
        count = 0
        for _ in range(times):
            async with other_async.stream("POST", f"{url}/v1/queries", json=[sql, [number]]) as answer:
                async for line in answer.aiter_lines():
                    count += "row" in json.loads(line)
        return count

    async def with_ours_async(sql: str, number: int, times: int) -> int:
        count = 0
        for _ in range(times):
            async for _ in ours_async.query(sql, [number]):
                count += 1
        return count

    def counting(rows: Callable[[str, int], Iterable[Any]], sql: str, number: int, times: int) -> int:
        return sum(1 for _ in range(times) for _ in rows(sql, number))

    return {
        "http.client": partial(counting, with_plain),
        "httpx": partial(counting, with_httpx),
        "httpx, asyncio": lambda *what: runner.run(with_httpx_async(*what)),
        "Client": partial(counting, lambda sql, number: ours.query(sql, [number])),
        "AsyncClient": lambda *what: runner.run(with_ours_async(*what)),
    }


def compare(title: str, asks: dict[str, Ask], what: tuple[str, int, int], rows: int, rounds: int) -> None:
    wall, cpu = dict.fromkeys(asks, float("inf")), dict.fromkeys(asks, float("inf"))
    for _ in range(rounds):
        for name, ask in asks.items():
            began, spent = time.perf_counter(), time.process_time()
            if (found := ask(*what)) != rows:
                raise SystemExit(f"{name} has {found} rows, not {rows}")
            wall[name], cpu[name] = min(wall[name], time.perf_counter() - began), min(cpu[name], time.process_time() - spent)
    print(f"\n{title:<20}{'ms':>10}{'CPU ms':>10}{'of http.client':>20}{'of httpx':>20}")
    for name in asks:
        peer = "httpx, asyncio" if name == "AsyncClient" else "httpx"
        ratios = [f"{wall[name] / wall[bare]:.2f} (CPU {cpu[name] / cpu[bare]:.2f})" for bare in ("http.client", peer)]
        shown = "".join(f"{ratio:>20}" for ratio in ratios) if name.endswith("Client") else ""
        print(f"{name:<20}{wall[name] / what[2] * 1000:>10.3f}{cpu[name] / what[2] * 1000:>10.3f}{shown}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--thousands", type=int, default=1000, choices=range(1, 1001), metavar="N", help="of rows in the long answer")
    thousands = parser.parse_args().thousands
    with LocalAgent(SCHEMA) as agent, Client(agent.url) as client, asyncio.Runner() as runner:
        client.executemany("INSERT INTO notes VALUES (?, ?, ?)", [(n, f"the note with the number {n}", n / 8) for n in range(1, 1001)])
        asks = clients(agent.url, runner)
        compare("a point query", asks, (POINT, 500, 300), 300, rounds=7)
        compare(f"{thousands * 1000:,} rows", asks, (MANY, thousands, 1), thousands * 1000, rounds=3)


if __name__ == "__main__":
    main()
