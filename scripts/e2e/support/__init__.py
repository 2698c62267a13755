"""Starts agents and clusters for the Python tests, and removes them afterwards.

The package uses only Python's standard library, talks only to loopback, and kills what it started.
"""

from .agent import SCHEMA, Agent, Authority, CatalogAgent, InitAgent, members_alive, wait_for_equal_dumps
from .checks import Failure, NotInstalled, Skipped, Tally, check, check_equal, nightly_dependency, run, wait_until
from .client import Answer, Client
from .disk import DiskSnapshot
from .machine import cores, free_ports
from .marks import cpu_bound, needs_root, nightly, only_by_name, time_limit, timed
from .workspace import Workspace

__all__ = [
    "SCHEMA", "Agent", "Answer", "Authority", "CatalogAgent", "Client", "DiskSnapshot", "Failure", "InitAgent", "NotInstalled", "Skipped",
    "Tally", "Workspace", "check", "check_equal", "cores", "cpu_bound", "free_ports", "members_alive", "needs_root", "nightly",
    "nightly_dependency", "only_by_name", "run", "time_limit", "timed", "wait_for_equal_dumps", "wait_until",
]
