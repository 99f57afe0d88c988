"""Lists the fields of requests that name something of the cluster, and finds these names in a request. Pure.

A field that stands in no table here names nothing;
``tests/unit/coordinator/control/access/test_name_checks.py`` lists those, and fails for a field that is in
neither list.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import msgspec

from swarmlet.model import backups, coordinators, network_spec, offsite, people, requests, spec
from swarmlet.model.fleets import FleetSettings
from swarmlet.model.node_updates import NodeUpdateRequest
from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.pulls import Finding
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest


class Class(enum.Enum):
    """The kind of thing that a field names."""

    APPLICATION = enum.auto()
    #: A workload that exists.
    WORKLOAD = enum.auto()
    #: The name that a workload takes.
    OWN_NAME = enum.auto()
    #: Another workload of the same application, or a host name in its network.
    NEIGHBOUR = enum.auto()
    #: A Service of Kubernetes, in the namespace of the workload.
    SERVICE = enum.auto()
    VOLUME = enum.auto()
    #: The workload under whose name a volume is kept.
    VOLUME_OWNER = enum.auto()
    SECRET = enum.auto()
    FOLDER = enum.auto()
    IMAGE = enum.auto()
    #: An uploaded file, by its SHA-256.
    CONTENT = enum.auto()
    NODE = enum.auto()
    CONSTRAINT = enum.auto()
    #: A device, a port or the network of the node, which its owner lends to all work.
    LENT = enum.auto()
    #: A port, an address or a name of the coordinator.
    PUBLISHED = enum.auto()
    DOMAIN = enum.auto()
    #: The proxy that gets the visitors of all domains.
    PROXY = enum.auto()
    BACKUP = enum.auto()
    #: A user, a token, a pairing, a problem, a receiver, a coordinator or a transfer.
    CLUSTER = enum.auto()


class Reference(NamedTuple):
    """One name in a request; ``spec`` is the workload that has it, if any."""

    kind: Class
    name: str
    spec: WorkloadSpec | None = None


#: The fields that name something, by their types.
FIELDS: Final[Mapping[type, Mapping[str, Class]]] = {
    WorkloadSpec: {
        "app": Class.APPLICATION,
        "name": Class.OWN_NAME,
        "service": Class.NEIGHBOUR,
        "names": Class.NEIGHBOUR,
        "after": Class.NEIGHBOUR,
        "image": Class.IMAGE,
        "constraints": Class.CONSTRAINT,
        "devices": Class.LENT,
        "network": Class.LENT,
        "together": Class.VOLUME,  # its containers get the volumes that their images declare
        "secret_env": Class.SECRET,
        "secret_files": Class.SECRET,
        "proxy": Class.PROXY,
    },
    network_spec.PodNetwork: {"external_names": Class.SERVICE},
    network_spec.Service: {"name": Class.SERVICE},
    network_spec.Domain: {"name": Class.DOMAIN, "certificate": Class.SECRET, "key": Class.SECRET},
    spec.Together: dict.fromkeys(
        ("names", "after", "network_of", "sidecar_of", "restart_with"), Class.NEIGHBOUR
    ),
    spec.ContainerOptions: {"hostname": Class.NEIGHBOUR, "host": Class.LENT},
    spec.Volume: {"name": Class.VOLUME, "of": Class.VOLUME_OWNER},
    spec.Secret: {"name": Class.SECRET},
    spec.Folder: {"name": Class.FOLDER, "source": Class.LENT},
    spec.File: {"digest": Class.CONTENT},
    spec.Listing: {"digest": Class.CONTENT},
    spec.Pushed: {"digest": Class.CONTENT},
    spec.Step: {"image": Class.IMAGE, "secret_env": Class.SECRET},
    spec.Port: dict.fromkeys(("publish", "mdns", "address"), Class.PUBLISHED) | {"host": Class.LENT},
    spec.BackupPolicy: {"folder": Class.BACKUP, "node": Class.NODE},
    Finding: {"name": Class.WORKLOAD, "image": Class.IMAGE},
    FolderCopy: {"workload": Class.VOLUME_OWNER, "volume": Class.VOLUME, "folder": Class.FOLDER},
    requests.DeployRequest: {
        "app": Class.APPLICATION,
        "new_secrets": Class.SECRET,
        "app_volumes": Class.NEIGHBOUR,
        "volume_owners": Class.NEIGHBOUR,
        "omitted": Class.NEIGHBOUR,
        "unquoted": Class.NEIGHBOUR,
        "confirmed": Class.NEIGHBOUR,
        "canary": Class.NODE,
    },
    FleetSettings: {"where": Class.NODE},
    requests.MigrateRequest: {"node": Class.NODE},
    requests.MintRequest: {"replace": Class.NODE},
    requests.ProxyRequest: {"node": Class.NODE},
    requests.RenameRequest: {"name": Class.NODE},
    requests.LabelsRequest: {"labels": Class.CLUSTER},
    requests.ImageRequest: {"name": Class.IMAGE, "digest": Class.CONTENT},
    requests.LayersRequest: {"name": Class.IMAGE, "layers": Class.CONTENT},
    ObjectsRequest: {"objects": Class.CLUSTER, "stop": Class.WORKLOAD},
    NodeUpdateRequest: {"nodes": Class.NODE, "where": Class.NODE},
    backups.MoveRequest: {"node": Class.NODE, "workload": Class.WORKLOAD},
    backups.BackupRequest: {"folder": Class.BACKUP, "node": Class.NODE},
    backups.FetchRequest: {"folder": Class.BACKUP, "node": Class.NODE},
    backups.FolderRestoreRequest: {
        "folder": Class.BACKUP,
        "node": Class.NODE,
        "to": Class.NODE,
        "only": Class.BACKUP,
        "name": Class.APPLICATION,
    },
    backups.RestoreOptions: {"to": Class.NODE, "only": Class.BACKUP, "name": Class.APPLICATION},
    backups.RecoverRequest: {"to": Class.NODE, "apps": Class.APPLICATION, "folder": Class.BACKUP},
    backups.ConfirmedRecovery: {"app": Class.APPLICATION, "to": Class.NODE, "backup": Class.BACKUP},
    offsite.OffsiteRequest: {
        "folder": Class.BACKUP,
        "also": Class.FOLDER,
        "local_only": Class.BACKUP,
        "node": Class.NODE,
        "image": Class.IMAGE,
    },
    offsite.DownloadRequest: {"app": Class.BACKUP},
    backups.ExportRequest: {"source": Class.NODE},
    backups.RestoreRequest: {
        "trees": Class.BACKUP,
        "identities": Class.BACKUP,
        "node": Class.NODE,
        "nodes": Class.NODE,
        "device": Class.NODE,
    },
    coordinators.LeadRequest: {"name": Class.CLUSTER},
    coordinators.VoteRequest: {"node": Class.NODE},
    coordinators.EnterRequest: {"name": Class.CLUSTER},
    people.DashboardRequest: {"domain": Class.DOMAIN},
    people.UserRequest: {"name": Class.CLUSTER},
}

#: The parameters of paths, each with the word before it.
PARAMETERS: Final[Mapping[str, Class]] = {
    "workloads/{ref}": Class.WORKLOAD,
    "nodes/{ref}": Class.NODE,
    "rtt/{other}": Class.NODE,
    "namespaces/{name}": Class.APPLICATION,
    # Looked up in the section, like a workload: a restricted user starts and removes only their own.
    "applications/{name}": Class.WORKLOAD,
    "fleets/{name}": Class.WORKLOAD,
    "pins/{ref}": Class.NODE,
    "uploads/{name}": Class.BACKUP,
    "content/{digest}": Class.CONTENT,
    "images/{name}": Class.IMAGE,
    "secrets/{name}": Class.SECRET,
    "backups/{ref}": Class.BACKUP,
    "backups/{name}": Class.BACKUP,
    "folders/{ref}": Class.BACKUP,
    "volumes/{workload}": Class.VOLUME_OWNER,
    "{workload}/{replica}": Class.VOLUME,
    "{replica}/{name}": Class.VOLUME,
    "transfers/{name}": Class.CLUSTER,
    "coordinators/{name}": Class.CLUSTER,
    "credentials/{id}": Class.CLUSTER,
    "pairings/{ref}": Class.CLUSTER,
    "problems/{id}": Class.CLUSTER,
    "receivers/{name}": Class.CLUSTER,
    "tokens/{jti}": Class.CLUSTER,
    "users/{name}": Class.CLUSTER,
}

#: The parameters of queries that name something.
QUERIES: Final[Mapping[str, Class]] = {
    "about": Class.CLUSTER,
    "where": Class.NODE,
    "node": Class.NODE,
    "app": Class.WORKLOAD,
    "watch": Class.WORKLOAD,
    "by": Class.CLUSTER,
}


def parameters_of(path: str) -> list[tuple[str, str]]:
    """Return the parameters of a route's path, each as its key in :data:`PARAMETERS` and its name."""
    return re.findall(r"/(?=([^/]+/\{(\w+)\}))", path)


def in_request(
    path: str, params: Mapping[str, str], query: Mapping[str, str], body: object
) -> Iterator[Reference]:
    """Yield the names in a request, without those of its workloads, which get their names later."""
    yield from (Reference(PARAMETERS[key], params[name]) for key, name in parameters_of(path))
    yield from (Reference(QUERIES[key], text) for key, text in query.items() if key in QUERIES)
    yield from _in_value(body, None)


def in_spec(workload: WorkloadSpec) -> Iterator[Reference]:
    """Yield the names in a workload."""
    return _in_value(workload, workload)


def _in_value(value: object, workload: WorkloadSpec | None) -> Iterator[Reference]:
    if isinstance(value, tuple):
        for item in value:
            yield from _in_value(item, workload)
    elif isinstance(value, msgspec.Struct) and not isinstance(value, SubmitRequest):
        classes = FIELDS.get(type(value), {})
        for field in value.__struct_fields__:
            part = getattr(value, field)
            if part and field in classes:
                yield from (Reference(classes[field], name, workload) for name in _names(part, field))
            yield from _in_value(part, workload)


def _names(part: object, field: str) -> list[str]:
    if isinstance(part, dict):
        part = tuple(part if field in {"after", "labels", "external_names"} else part.values())
    return [str(item) for item in part] if isinstance(part, tuple) else [str(part)]
