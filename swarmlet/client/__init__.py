"""Uses a cluster from Python (``docs/guides/library.md``); the command line is built on it.

The names in ``__all__`` here and in ``requests.py`` are public, and later versions keep them. All other
modules are private.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from swarmlet.client.deploy.plan import Plan
    from swarmlet.client.exceptions import RemoteTracebackError
    from swarmlet.client.fleet import Fleet
    from swarmlet.client.swarm import Swarm
    from swarmlet.client.workload import Workload
    from swarmlet.errors import (
        Code,
        LocalError,
        NotFoundError,
        RefusedError,
        SwarmletError,
        UnreachableError,
        UsageError,
        WorkError,
    )
    from swarmlet.model.deployment_view import DeploymentView
    from swarmlet.model.fleets import FleetView
    from swarmlet.model.views import EventView, NodeView, WorkloadView

__all__ = [
    "Code", "DeploymentView", "EventView", "Fleet", "FleetView", "LocalError", "NodeView", "NotFoundError",
    "Plan", "RefusedError", "RemoteTracebackError", "Swarm", "SwarmletError", "UnreachableError",
    "UsageError", "WorkError", "Workload", "WorkloadView",
]  # fmt: skip

#: The module of each public name that is not in ``errors.py``. A command imports only what it needs.
_MODULES = {
    "DeploymentView": "model.deployment_view",
    "EventView": "model.views",
    "Fleet": "client.fleet",
    "FleetView": "model.fleets",
    "NodeView": "model.views",
    "Plan": "client.deploy.plan",
    "RemoteTracebackError": "client.exceptions",
    "Swarm": "client.swarm",
    "Workload": "client.workload",
    "WorkloadView": "model.views",
}

if not TYPE_CHECKING:  # type checkers would take every misspelt name for one of these

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"swarmlet.{_MODULES.get(name, 'errors')}"), name)

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
