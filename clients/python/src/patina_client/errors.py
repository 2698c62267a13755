"""What can go wrong. Every text says what happened, where, and what to do about it."""


class PatinaError(Exception):
    """The base of all errors that an agent or the way to it can cause. Wrong arguments are `TypeError` and `ValueError`."""


class ConnectionFailed(PatinaError):
    """The agent could not be reached, or its answer broke off. A transaction has not run, unless this is an `OutcomeUnknown`."""


class OutcomeUnknown(ConnectionFailed):
    """A transaction was sent, and no attempt was answered: it may be committed or not.

    Look before you write again, or ask by sending it again: `execute(…, key=error.key, agent=error.agent)`.
    """

    key: str | None = None
    agent: str | None = None
    """The URL of the only agent that knows the key."""


class RowsLost(PatinaError):
    """A transaction is committed, but its first answer was lost, and the agent has not kept the rows in it."""


class RequestFailed(PatinaError):
    """The agent answered with an error. A transaction has not run."""

    _is_agents = False
    """The answer has the form of the agent's errors, and so is not that of a proxy."""
    _is_not_run = False
    """Of a transaction: nothing of this attempt stays."""
    _is_verdict = False
    """The agent has looked for the key of a transaction: no earlier attempt is committed either."""

    def __init__(self, message: str, status: int = 200, code: str | None = None) -> None:
        super().__init__(message)
        self.status = status
        """The HTTP status; 200 when the error came in the middle of an answer."""
        self.reason = message
        """The agent's exact text, such as `no such table: notes`. That of a transaction may start with Corrosion's `rusqlite: `."""
        self.code = code
        """The kind of error, such as `constraint_failed` (docs/reference/errors.md). None from proxies and most older agents."""


class Unavailable(RequestFailed):
    """The agent has too much to do or is ending, or a proxy does not reach it. Nothing was done; later, or elsewhere, it may work."""


class UnexpectedAnswer(PatinaError):
    """The answer is not one that an agent gives. Does the address belong to another program?"""


class HistoryLost(PatinaError):
    """The agent cannot say what changed since a stream broke. Read everything again, or follow with `restart=True`."""


class WrongType(PatinaError):
    """A row does not fit the class that `typed` was given."""


class NotOneRow(PatinaError):
    """A query that must have exactly one row has none, or more."""
