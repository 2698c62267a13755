"""The same as `client`, for asyncio."""

import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from types import TracebackType
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar

from . import messages
from .addresses import DEFAULT_URL, Verify
from .agents import Agent, Agents
from .attempts import ONCE, RESEND, Reconnect
from .events import Change, Listening, Missing, Position, Result, RowChange, Update
from .following import AsyncEvents
from .lines import RowReader, Table, only
from .messages import Health, Request, TableStats
from .session import OnBack, OnBroken, Session
from .shapes import Maker, as_dicts, as_objects, as_tuples, as_typed
from .streams import Stream, Subscription, Updates
from .transactions import Transaction
from .values import NO_ADAPTERS, Adapters, Many, Parameters, Row, Statement
from .waiting import Batches, gather, run_async

if TYPE_CHECKING:
    import httpx

S = TypeVar("S")
T = TypeVar("T")


class AsyncClient:
    """Has the options and methods of `Client`. It belongs to no event loop, and its token function may be async."""

    def __init__(
        self,
        url: str | Iterable[str] = DEFAULT_URL,
        *,
        token: str | Callable[[], str | Awaitable[str]] | None = None,
        timeout: float | None = 60,
        reconnect: Reconnect = Reconnect(),  # noqa: B008 - it cannot change
        resend: Reconnect = RESEND,
        transport: "httpx.AsyncBaseTransport | None" = None,
        verify: Verify = None,
        at_once: int = 64,
        heartbeat: int | None = 15,
        adapters: Adapters | None = None,
        logger: logging.Logger | None = None,
    ) -> None:
        agents = Agents(url, verify, transport, at_once, is_async=True)
        self._session = Session(agents, token, timeout, reconnect, resend, heartbeat, adapters, logger)

    async def execute(
        self,
        sql: str | Iterable[Statement],
        params: Parameters = (),
        *,
        key: str | None = None,
        wait: int | str = 0,
        wait_timeout: float = 10,
        agent: str | None = None,
    ) -> Transaction:
        """Runs a statement, or several as `[(sql, params), …]`, in one transaction: all or none.

        It is sent again when the connection breaks or the agent has too much to do, and runs once only. With a `key` of your own,
        another for each transaction, that also holds when the program does the same again later. Only one agent knows a key: so with
        one it goes to the first of several agents and no other, or to the one that `agent` names.

        `wait` is how many other nodes shall have it first: a number, "all", "region:1" or "region:all". After `wait_timeout` seconds
        the result comes anyway: its `durable` says who has it.
        """
        return await run_async(self._session.execute(sql, params, key, wait, wait_timeout, agent))

    async def executemany(
        self,
        sql: str,
        params: Iterable[Parameters],
        *,
        key: str | None = None,
        wait: int | str = 0,
        wait_timeout: float = 10,
        agent: str | None = None,
    ) -> Transaction:
        """Runs a statement with each of the parameters, in one transaction and within one `timeout`. Without any, nothing is sent."""
        return await run_async(self._session.execute([Many(sql, params)], (), key, wait, wait_timeout, agent))

    def query(
        self, sql: str, params: Parameters = (), *, after: Transaction | Iterable[Transaction] = (), agent: str | None = None
    ) -> "AsyncRows[Row]":
        """The rows of a SELECT. The agent is asked when they are read, and again after a break until the first one has come.

        With the results of transactions that ran at other nodes as `after`, it waits until these have arrived. `agent` names the one
        of several that is to be asked.
        """
        session = self._session
        request = messages.query(sql, params, session.timeout, after, session.adapters)
        return AsyncRows(session, request, session.agents.named(agent) if agent else None, as_tuples)

    def subscribe(
        self, sql: str, params: Parameters = (), *, restart: bool = False, on_broken: OnBroken = None, on_back: OnBack = None
    ) -> AsyncEvents[Result | Change]:
        """The result of a SELECT, then each change of it, also after breaks of the connection and restarts of the agent.

        When the agent has forgotten what was told, that is a `HistoryLost`, or with `restart` another `Result`. Only with `restart`
        does it move to another agent. `on_broken` is called with the error when the connection is lost, `on_back` when there is one again.
        """
        stream = Subscription(sql, params, self._session.reconnect, restart=restart, adapters=self._session.adapters)
        return self._follow(stream, on_broken, on_back)

    def updates(self, table: str, *, on_broken: OnBroken = None, on_back: OnBack = None) -> AsyncEvents[Listening | Update]:
        """The keys of rows that change. After each break comes another `Listening`: read the table again, at the stream's `agent`."""
        return self._follow(Updates(table, self._session.reconnect), on_broken, on_back)

    def changes(
        self,
        *,
        after: int | None = None,
        tables: Iterable[str] = (),
        restart: bool = False,
        agent: str | None = None,
        on_broken: OnBroken = None,
        on_back: OnBack = None,
    ) -> AsyncEvents[Position | RowChange | Missing]:
        """Each change of each replicated row, of all tables or of some, from now on or behind the change `after`.

        When the agent has forgotten what comes next, that is a `HistoryLost`, or with `restart` another `Position`. With several agents,
        `after` needs the `agent` whose id it is.
        """
        return self._follow(self._session.changes(after, tables, restart, agent), on_broken, on_back)

    async def health(self) -> Health:
        """How the agent is now: it is not waited for."""
        return await run_async(self._session.ask(messages.health(self._session.timeout), messages.read_health, ONCE))

    async def ready(self) -> bool:
        """False while the agent catches up after its start, has too much to do, or ends."""
        return await run_async(self._session.ready())

    async def table_stats(self, *tables: str) -> TableStats:
        """Counts the rows of tables."""
        session = self._session
        return await run_async(session.ask(messages.table_stats(tables, session.timeout), messages.read_table_stats, session.resend))

    async def close(self) -> None:
        """Ends its streams, and with them the loops over them, and closes its connections."""
        self._session.close()
        for each in self._session.agents.all:
            if aclose := getattr(each.way, "aclose", None):
                await aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        await self.close()

    def _follow(self, stream: Stream[T], on_broken: OnBroken, on_back: OnBack) -> AsyncEvents[T]:
        events = AsyncEvents(self._session.follow(stream, on_broken, on_back), stream)
        self._session.streams.add(events)
        return events


class AsyncRows(Generic[T]):
    """The rows of a query, read as they are needed. Each loop over them asks the agent anew."""

    def __init__(self, session: Session, request: Request, agent: Agent | None, maker: Maker[T]) -> None:
        self._session = session
        self._request = request
        self._agent = agent
        self._maker = maker

    def __aiter__(self) -> AsyncGenerator[T, None]:
        return AsyncEvents(self._batches(RowReader(self._maker)))

    async def all(self) -> list[T]:
        return await run_async(gather(self._batches(RowReader(self._maker))))

    async def first(self) -> T | None:
        """The first row; None when there is none."""
        return next(iter(await run_async(gather(self._batches(RowReader(self._maker)), 1))), None)

    async def one(self) -> T:
        """The only row; `NotOneRow` when there is none, or another."""
        return only(await run_async(gather(self._batches(RowReader(self._maker)), 2)), self._request)

    async def table(self) -> Table[T]:
        """The names of the columns, and all rows."""
        reader = RowReader(self._maker)
        rows = await run_async(gather(self._batches(reader)))
        return Table(reader.columns or (), rows)

    def dicts(self) -> "AsyncRows[dict[str, Any]]":
        """Each row by the names of its columns."""
        return AsyncRows(self._session, self._request, self._agent, as_dicts)

    def into(self, kind: Callable[..., S]) -> "AsyncRows[S]":
        """Each row as a dataclass, or whatever else takes the columns as named arguments. The values are as SQLite has them."""
        return AsyncRows(self._session, self._request, self._agent, as_objects(kind))

    def typed(self, kind: type[S], converters: Adapters = NO_ADAPTERS) -> "AsyncRows[S]":
        """Each row as a dataclass, `NamedTuple` or `TypedDict`, each value made what its field is declared as; else `WrongType`.

        Fields may be what a `Parameter` may be, a `Literal`, a union of these, or a class for which `converters` has a function.
        """
        return AsyncRows(self._session, self._request, self._agent, as_typed(kind, converters))

    def _batches(self, reader: RowReader[T]) -> Batches[T]:
        return self._session.rows(self._request, reader, self._agent)
