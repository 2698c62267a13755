"""The pytest plug-in: the fixtures `patina_cluster` and `patina`, and their types.

Every pytest run imports this package, so it is separate from `patina_client` and imports its names lazily.

PYTEST_DONT_REWRITE: there is no assertion here.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .cluster import Cluster
    from .node import ClusterError, Node
    from .outcome import Failure, Outcome, SimulationFailed
    from .testbed import Testbed

__all__ = ["Cluster", "ClusterError", "Failure", "Node", "Outcome", "SimulationFailed", "Testbed"]

_MODULES = {
    "Cluster": "cluster",
    "ClusterError": "node",
    "Failure": "outcome",
    "Node": "node",
    "Outcome": "outcome",
    "SimulationFailed": "outcome",
    "Testbed": "testbed",
}

if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f".{_MODULES[name]}", __name__), name)
