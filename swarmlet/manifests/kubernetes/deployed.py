"""What a cluster runs already, which decides what a manifest may become. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.manifests.kubernetes.names import namespace_of
from swarmlet.manifests.kubernetes.services import Place
from swarmlet.model.workload import WorkloadSpec


class Deployed:
    """The workloads of a cluster, by namespace and own name."""

    def __init__(
        self,
        running: Iterable[WorkloadSpec] = (),
        ended: Iterable[WorkloadSpec] = (),
        stopped: Iterable[WorkloadSpec] = (),
    ) -> None:
        """Take workloads, the oldest first."""
        live = _by_name(running)
        #: Those that a change would start anew.
        self.present = _by_name(ended) | live
        #: With those that were stopped, whose volumes are still there.
        self.known = _by_name(stopped) | self.present
        #: The workload to which each port of the coordinator leads.
        self.publishers: dict[Place, tuple[str, str]] = {
            (port.publish, port.is_udp): name
            for name, spec in live.items()
            for port in spec.ports
            if port.publish
        }


def _by_name(specs: Iterable[WorkloadSpec]) -> dict[tuple[str, str], WorkloadSpec]:
    return {(namespace_of(spec.app), spec.own_name): spec for spec in specs}
