"""The name under which older tests and scripts import the package `support`."""

from support import (
    SCHEMA,
    Agent,
    Answer,
    Authority,
    Client,
    Failure,
    Workspace,
    check,
    check_equal,
    free_ports,
    members_alive,
    run,
    wait_for_equal_dumps,
    wait_until,
)

__all__ = [
    "SCHEMA", "Agent", "Answer", "Authority", "Client", "Failure", "Workspace", "check", "check_equal", "free_ports", "members_alive",
    "run", "wait_for_equal_dumps", "wait_until",
]
