"""Decides, without I/O, whether and where a failed request is retried. The rules are in docs/reference/errors.md."""

from dataclasses import dataclass
from random import SystemRandom

from .agents import Agent, Agents
from .errors import ConnectionFailed, OutcomeUnknown, PatinaError, RequestFailed, Unavailable, UnexpectedAnswer
from .messages import Request
from .ways import Break

_chance = SystemRandom()  # Forked processes, and those that seed `random` alike, must get different jitter.


@dataclass(frozen=True, slots=True)
class Reconnect:
    """The number of retries, and the seconds between them, which double from the first pause to the longest.

    Jitter shortens each pause by up to half, so that an agent's clients do not all reconnect at once. The defaults retry for about two
    minutes. A stream resets the count on each connection. With several agents, one attempt tries each of them.
    """

    attempts: int = 40
    first_pause: float = 0.1
    longest_pause: float = 5.0

    def pause(self, attempt: int) -> float:
        return min(self.first_pause * 2.0 ** min(attempt - 1, 30), self.longest_pause) * _chance.uniform(0.5, 1)


RESEND = Reconnect(attempts=10, longest_pause=1.5)
"""Five to ten seconds: long enough for an agent to restart, and short enough to report a missing one promptly."""

ONCE = Reconnect(attempts=0)


class _Garbled(OutcomeUnknown, UnexpectedAnswer):
    """A response with status 200 that contains no result."""


def told(error: Break | PatinaError, agent: Agent, request: Request) -> PatinaError:
    """Converts an internal error to the public one, which names the request."""
    where = f"{request.method} {agent.url}{request.path.partition('?')[0]}"
    if isinstance(error, Break):
        failed = ConnectionFailed(f"{where}: the connection broke ({error}): try again" if error.was_sent else f"{where}: {error}")
        failed.__cause__ = error.__cause__
        return failed
    error.args = (f"{where}: {error}",)
    return error


def may_pass(error: Break | PatinaError) -> bool:
    return not error.is_final if isinstance(error, Break) else isinstance(error, ConnectionFailed | Unavailable)


class Attempts:
    """The retry state of a read or transaction. It is sent to `agent`; after an error, wait `pause` seconds and send it again."""

    def __init__(self, agents: Agents, request: Request, resend: Reconnect, only: Agent | None) -> None:
        self.agent = only or agents.current
        self.unknown: OutcomeUnknown | None = None
        """Set once an attempt may have run. It overrides later errors until the agent reports the real outcome."""
        self._agents = agents
        self._request = request
        self._resend = resend
        self._choices = 1 if only else len(agents.all)
        self._tried = 0
        """The number of agents tried in this round."""
        self._rounds = 0
        self._seconds = 0.0

    def begin_in_doubt(self) -> None:
        """Records that an earlier call sent this key to this agent, with an unknown outcome."""
        self.unknown = _unknown(Break("to an earlier call with this key"), self.agent, self._request)

    def pause(self, error: Break | PatinaError, seconds: float) -> float:
        """Raises if a retry cannot help, or the attempts or the time are used up. `seconds` is the duration of this attempt."""
        request, failed = self._request, self.agent
        may_have_run = request.key is not None and _may_have_run(error)
        if may_have_run:
            self.unknown = _unknown(error, failed, request)
        elif isinstance(error, RequestFailed) and error._is_verdict:
            self.unknown = None
        goes_on = may_pass(error) or (may_have_run and not isinstance(error, Break))
        if goes_on and self._choices > 1:
            following = self._agents.after(failed)
            if self.unknown:
                self._choices = 1  # No other agent knows the key.
            else:
                self.agent = following
        self._seconds += seconds
        self._tried += 1
        if goes_on and self._tried < self._choices:
            return 0
        self._tried = 0
        self._rounds += 1
        is_late = (isinstance(error, Break) and error.is_silence) or (request.patience is not None and self._seconds >= request.patience)
        if goes_on and not is_late and self._rounds <= self._resend.attempts:
            return self._resend.pause(self._rounds)
        if self.unknown and not may_have_run:
            self.unknown.add_note(f"The last attempt: {error}")
        outcome = self.unknown or told(error, failed, request)
        raise outcome from outcome.__cause__


def _may_have_run(error: Break | PatinaError) -> bool:
    if isinstance(error, RequestFailed):
        return not error._is_not_run
    return error.was_sent if isinstance(error, Break) else True


def _unknown(error: Break | PatinaError, agent: Agent, request: Request) -> OutcomeUnknown:
    reason = f"status {error.status}: {error.reason.removeprefix('rusqlite: '):.200}" if isinstance(error, RequestFailed) else str(error)
    unknown = (_Garbled if isinstance(error, UnexpectedAnswer) else OutcomeUnknown)(
        f"POST {agent.url}/v1/transactions: no answer ({reason}): the transaction may be committed or not: "
        f"check before you write again, or send it to the same agent with key={request.key!r}"
    )
    unknown.key, unknown.agent = request.key, agent.url
    unknown.__cause__ = error.__cause__ if isinstance(error, Break) else error
    return unknown
