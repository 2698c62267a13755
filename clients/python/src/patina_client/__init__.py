"""Reads, writes and follows the database of a Patina agent.

PYTEST_DONT_REWRITE: as a plug-in comes with this package, pytest would otherwise warn where it was imported before pytest began.
"""

from .async_client import AsyncClient, AsyncRows
from .attempts import Reconnect
from .client import Client, Rows
from .errors import (
    ConnectionFailed,
    HistoryLost,
    NotOneRow,
    OutcomeUnknown,
    PatinaError,
    RequestFailed,
    RowsLost,
    Unavailable,
    UnexpectedAnswer,
    WrongType,
)
from .events import Change, Listening, Missing, Position, Result, RowChange, Update
from .following import AsyncEvents, Events
from .lines import Table
from .messages import Health, TableStats
from .transactions import Durable, Transaction
from .values import Many, Parameter, Parameters, Row, Statement, Value

__all__ = [
    "AsyncClient",
    "AsyncEvents",
    "AsyncRows",
    "Change",
    "Client",
    "ConnectionFailed",
    "Durable",
    "Events",
    "Health",
    "HistoryLost",
    "Listening",
    "Many",
    "Missing",
    "NotOneRow",
    "OutcomeUnknown",
    "Parameter",
    "Parameters",
    "PatinaError",
    "Position",
    "Reconnect",
    "RequestFailed",
    "Result",
    "Row",
    "RowChange",
    "Rows",
    "RowsLost",
    "Statement",
    "Table",
    "TableStats",
    "Transaction",
    "Unavailable",
    "UnexpectedAnswer",
    "Update",
    "Value",
    "WrongType",
]
