"""Decides whether somebody who is limited to a part of the cluster may use a name. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple

from swarmlet.coordinator.control.access.references import Class, Reference
from swarmlet.coordinator.feasibility.user_scopes import contradiction, has_workload
from swarmlet.coordinator.state.backup_folders import leads_to
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.names import to_node_name
from swarmlet.model.network_spec import PodNetwork
from swarmlet.model.records import WorkloadRecord

#: The id of an image or its beginning, and the names that agents give to images in their engines.
_OF_ENGINE: Final = re.compile(
    r"\A@?(sha256:)?[0-9a-f]+\Z|(\A|/)swarmlet/[^/]+[:@](sha256:)?[0-9a-f]{64}|(\A|/)swarmlet-files\b|:swarmlet-"
)
_ASK: Final = "ask an administrator to deploy this workload"


class Objection(NamedTuple):
    """What a request would do, as the rest of a sentence about it, and what to do instead."""

    reason: str
    hint: str


@dataclass(frozen=True)
class Part:
    """The part of a cluster with the label ``scope``; ``backup_folders`` get backups, or have got some."""

    section: ClusterState
    scope: str
    backup_folders: Collection[str] = ()

    @cached_property
    def newest(self) -> Mapping[str, Mapping[tuple[str, str], WorkloadRecord]]:
        """The newest workload with each name, by its application as commands spell that."""
        newest: defaultdict[str, dict[tuple[str, str], WorkloadRecord]] = defaultdict(dict)
        rows = self.section.whole.listed.values()
        for row in sorted(rows, key=lambda row: (not row.stopping, row.created_ms)):
            app, name = row.spec.app, row.spec.own_name
            newest[to_node_name(app) or app or name][app, name] = row
        return newest

    def hides(self, row: WorkloadRecord) -> bool:
        """Return whether a workload is outside the part."""
        return row.workload_id not in self.section.workloads


def _application(part: Part, reference: Reference) -> Objection | None:
    """Refuse to join an application with hidden workloads, or to enter their network.

    Stopped workloads count until the part has one there: they may be deployed again.
    """
    spec = reference.spec
    app = reference.name if spec is None else spec.app
    # Commands take the name of an application also for that of a workload without one.
    rows = part.newest.get(to_node_name(app) or app, {}).values() if app else ()
    hidden = [row for row in rows if part.hides(row) and (row.spec.app or not row.stopping)]
    present = {
        row.spec.own_name for row in rows if row.spec.app == app and not (row.stopping or part.hides(row))
    }
    if present:
        enters = spec is not None and (bool(spec.together) or spec.own_name not in present)
        hidden = [row for row in hidden if enters and row.spec.app and not row.stopping]
    hint = "give the app another name:  app: NAME  in a deploy file,  name: NAME  in a Compose file"
    return Objection(f"would join the app {app}, which has other users' workloads", hint) if hidden else None


def _neighbour(part: Part, reference: Reference) -> Objection | None:
    """Refuse a new name in an application that has hidden workloads, and one for all applications."""
    spec, name = reference.spec, reference.name
    if spec is None:
        return None
    rows = part.newest.get(to_node_name(spec.app) or spec.app, {})
    before = rows.get((spec.app, spec.own_name))
    given = () if before is None or before.stopping or part.hides(before) else before.spec.names or ()
    if name in (spec.names or ()) and name not in given:
        if name.startswith("/"):
            hint = (
                f"use a name with a prefix, such as  garden{name}  which only your apps with names under"
                "  garden/  can reach"
            )
            return Objection(f"claims the cluster-wide name {name}", hint)
        if any(part.hides(row) and row.spec.app and not row.stopping for row in rows.values()):
            return Objection(
                f"claims the name {name} in the app {spec.app}, which has other users' workloads", _ASK
            )
    return _application(part, reference)


def _service(part: Part, reference: Reference) -> Objection | None:
    """Refuse a new Service in an application that has hidden workloads."""
    spec, name = reference.spec, reference.name
    if spec is None:
        return None
    rows = part.newest.get(to_node_name(spec.app) or spec.app, {})
    before = rows.get((spec.app, spec.own_name))
    pod = None if before is None or before.stopping or part.hides(before) else before.spec.pod
    if pod and spec.pod and _service_in(pod, name) == _service_in(spec.pod, name):
        return None
    if any(part.hides(row) and row.spec.app and not row.stopping for row in rows.values()):
        return Objection(
            f"claims the name {name} in the app {spec.app}, which has other users' workloads", _ASK
        )
    return None


def _service_in(pod: PodNetwork, name: str) -> object:
    return [service for service in pod.services if service.name == name], pod.external_names.get(name)


def _own_name(part: Part, reference: Reference) -> Objection | None:
    """Refuse a workload without an application that commands would find in place of a hidden one."""
    whole, name = part.section.whole, reference.name
    if reference.spec is None or reference.spec.app or part.section.names.named(name):
        return None
    rows = (whole.workloads[item] for item in whole.names.elsewhere("", name))
    # The store refuses a name that another workload has in the whole cluster.
    if any(part.hides(row) and not row.stopping and row.spec.name != name for row in rows):
        return Objection("would have the same name as another user's workload", "choose another name")
    return None


def _volume(part: Part, reference: Reference) -> Objection | None:
    return _volume_owner(part, reference._replace(name=reference.spec.name) if reference.spec else reference)


def _volume_owner(part: Part, reference: Reference) -> Objection | None:
    """Refuse volumes that are kept under the name of a hidden workload, or of one that is forgotten."""
    whole = part.section.whole
    specs = [whole.workloads[item].spec for item in whole.names.named(reference.name)]
    is_known = any(spec.keeps_volumes for spec in specs) or not whole.homes.has_any(reference.name)
    if is_known and all(has_workload(part.scope, spec) for spec in specs):
        return None
    return Objection("could get volumes that another user left under the same name", "choose another name")


def _folder(part: Part, reference: Reference) -> Objection | None:
    if leads_to(part.section.whole, reference.name, part.backup_folders):
        return Objection(
            f"uses the host folder {reference.name}, where backups are stored", "use another host folder"
        )
    return None


def _image(_part: Part, reference: Reference) -> Objection | None:
    if _OF_ENGINE.search(reference.name):
        reason = (
            f"refers to the image {reference.name[:80]} by a name that exists only in a node's container"
            " engine"
        )
        return Objection(reason, "specify an image from a registry with its tag, such as  busybox:latest")
    return None


def _constraint(part: Part, reference: Reference) -> Objection | None:
    conflict = reference.spec and contradiction(part.scope, reference.spec)
    return (
        Objection(f"has the constraint {conflict}", f"remove the constraint {conflict}") if conflict else None
    )


def _secret(_part: Part, reference: Reference) -> Objection:
    return Objection(f"uses the secret {reference.name}", _ASK)


def _published(_part: Part, reference: Reference) -> Objection:
    hint = (
        f"{_ASK}; or do not publish the port: users with the  exec  permission can reach it with"
        "  port-forward"
    )
    return Objection(f"publishes port {reference.name} on the coordinator", hint)


def _domain(_part: Part, reference: Reference) -> Objection:
    return Objection(f"claims the domain {reference.name}", _ASK)


def _proxy(_part: Part, _reference: Reference) -> Objection:
    return Objection("would receive the traffic of all domains", _ASK)


def _backup(_part: Part, reference: Reference) -> Objection | None:
    if reference.spec and reference.spec.backup and not reference.spec.backup.schedule:
        return None
    return Objection(f"is backed up to the host folder {reference.name}", _ASK)


def _of_cluster(_part: Part, reference: Reference) -> Objection:
    return Objection(f"refers to {reference.name[:63]}, which belongs to the whole cluster", _ASK)


def _free(_part: Part, _reference: Reference) -> None:
    return None


RULES: Final[Mapping[Class, Callable[[Part, Reference], Objection | None]]] = {
    Class.APPLICATION: _application,
    Class.NEIGHBOUR: _neighbour,
    Class.SERVICE: _service,
    Class.DOMAIN: _domain,
    Class.PROXY: _proxy,
    Class.OWN_NAME: _own_name,
    Class.VOLUME: _volume,
    Class.VOLUME_OWNER: _volume_owner,
    Class.SECRET: _secret,
    Class.FOLDER: _folder,
    Class.IMAGE: _image,
    Class.CONSTRAINT: _constraint,
    Class.PUBLISHED: _published,
    Class.BACKUP: _backup,
    Class.CLUSTER: _of_cluster,
    # Operations look these up in the section, where a hidden one is missing like one that never existed.
    Class.WORKLOAD: _free,
    Class.NODE: _free,
    # A dry run names files that were never sent; others count by ``known_files.py``.
    Class.CONTENT: _free,
    Class.LENT: _free,
}
