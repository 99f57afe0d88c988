"""What a cluster runs already, which decides what a manifest may become. Pure.

Each release makes more of the same manifest. A workload of ``32b09f17`` keeps what that made of it until its
own pod changes, and so do all new ones while that release runs somewhere in the cluster.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.manifests.kubernetes.names import Key, namespace_of
from swarmlet.manifests.kubernetes.services import Place
from swarmlet.model.workload import WorkloadSpec

EARLIER_VERSIONS: Final = frozenset({"0.1.0", "0.2.0"})


class Deployed:
    """The workloads of a cluster, by namespace and own name."""

    def __init__(
        self,
        running: Iterable[WorkloadSpec] = (),
        ended: Iterable[WorkloadSpec] = (),
        stopped: Iterable[WorkloadSpec] = (),
        versions: Iterable[str] = (),
    ) -> None:
        """Take workloads, the oldest first, and the ``versions`` of the coordinator and the agents."""
        self.is_updated = EARLIER_VERSIONS.isdisjoint(versions)
        live = _by_name(running)
        #: Those that a change would start anew.
        self.present = _by_name(ended) | live
        #: The namespaces whose Services are service addresses already.
        self.with_addresses = {namespace for (namespace, _), spec in self.present.items() if spec.pod}
        #: With those that were stopped, whose volumes are still there.
        self.known = _by_name(stopped) | self.present
        #: The workload to which each port of the coordinator leads.
        self.publishers: dict[Place, tuple[str, str]] = {
            (port.publish, port.is_udp): name
            for name, spec in live.items()
            for port in spec.ports
            if port.publish
        }


def renewed_by_deploy(keys: Iterable[Key]) -> set[Key]:
    """Return the objects of files that ``deploy`` brings up to date; a task would run once more."""
    return {key for key in keys if key.kind not in {"Job", "Pod"}}


def _by_name(specs: Iterable[WorkloadSpec]) -> dict[tuple[str, str], WorkloadSpec]:
    return {(namespace_of(spec.app), spec.own_name): spec for spec in specs}
