"""Finds what a service asks of its host, for a deployment that is privileged. Pure."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.compose.devices import device_of, is_read_only
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.storage.host_paths import is_of_host, is_socket
from swarmlet.manifests.compose.storage.mounts import Mount, mount_of
from swarmlet.manifests.document import Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import items_of, text_of
from swarmlet.model.spec import (
    ENGINE_CAPABILITIES,
    ENGINE_SOCKET,
    NETWORK_CAPABILITIES,
    HostNamespace,
    capability_name,
)

#: The keys that can make a service privileged.
KEYS: Final = frozenset(
    {
        "cap_add",
        "device_cgroup_rules",
        "post_start",
        "pre_stop",
        "privileged",
        "security_opt",
        "volumes",
        *HostNamespace,
    }
)
#: It would replace the containers of the cluster behind the back of their agent.
_WATCHTOWER: Final = r"(\A|/)watchtower([:@]|\Z)"
_SECCOMP_FILE: Final = r"seccomp[:=](?!(unconfined|builtin)\Z)"
#: Options of ``security_opt`` that say what holds anyway.
_USUAL: Final = r"no-new-privileges|seccomp[:=]builtin\Z|apparmor[:=]docker-default\Z"
_PROPAGATION: Final = r"r?(shared|slave|private)"


class Asked(NamedTuple):
    """The keys of a service without those for its host, the field ``container.host``, and what is lost.

    ``read_only`` has the devices in ``host`` to which it may not write.
    """

    rest: dict[str, Value]
    host: dict[str, Value]
    lost: list[Loss]
    read_only: list[str]

    @property
    def socket(self) -> Value | None:
        """The entry that mounts the engine's socket, if there is one."""
        mounts = items_of(self.host.get("mounts"))
        return next((one for one in mounts if mount_of(one).source == ENGINE_SOCKET), None)


def is_seccomp_file(option: Value) -> bool:
    """Return whether an entry of ``security_opt`` names a file with a seccomp profile."""
    return re.match(_SECCOMP_FILE, text_of(option)) is not None


def may_loosen(option: Value) -> bool:
    """Return whether an entry of ``security_opt`` may give more: a profile or a label can allow anything."""
    return re.match(_USUAL, text_of(option)) is None


def asked_of_host(keys: Mapping[str, Value], *, always: bool = False) -> Asked | None:
    """Split the keys of a service, whose variables are filled in; ``None`` if it needs no privilege.

    With ``always`` it is privileged in any case, and gets the devices that it names by their paths.
    """
    rest, lost = dict(keys), list[Loss]()
    mounts = [mount_of(entry) for entry in items_of(keys.get("volumes"))]
    of_host = [mount for mount in mounts if mount.is_path and is_of_host(mount.source)]
    shared = [
        rest.pop(name)._replace(content=name.value)
        for name in HostNamespace
        if text_of(keys.get(name)) == "host"
    ]
    options = items_of(rest.pop("security_opt", None))
    lost += (Difference.SECCOMP_FILE.at(one) for one in options if is_seccomp_file(one))
    options = [
        one
        for one in options
        if not is_seccomp_file(one) and (may_loosen(one) or text_of(one).startswith("no-"))
    ]
    added = _capabilities(rest.pop("cap_add", None))
    needs_privileges = (
        always
        or of_host
        or shared
        or keys.keys() & {"privileged", "device_cgroup_rules"}
        or any(map(may_loosen, options))
        or {*map(text_of, added)} - {*ENGINE_CAPABILITIES, *NETWORK_CAPABILITIES}
    )
    if not needs_privileges or re.search(_WATCHTOWER, text_of(keys.get("image"))):
        return None
    lists = {
        "mounts": [*map(_host_mount, of_host)],
        "namespaces": shared,
        "security_opt": options,
        "cap_add": added,
        "cap_drop": _capabilities(rest.pop("cap_drop", None)),
        "device_cgroup_rules": items_of(rest.pop("device_cgroup_rules", None)),
        "group_add": items_of(rest.pop("group_add", None)),
        "devices": _devices(rest, has_all="privileged" in keys) if always or "privileged" in keys else [],
    }
    host = {name: entries[0]._replace(content=entries) for name, entries in lists.items() if entries}
    if privileged := rest.pop("privileged", None):
        host["privileged"] = privileged
    if of_host:
        rest["volumes"] = keys["volumes"]._replace(
            content=[one.where for one in mounts if one not in of_host]
        )
    if network := [one for one in added if text_of(one) in NETWORK_CAPABILITIES]:
        rest["cap_add"] = keys["cap_add"]._replace(content=network)  # it may change its routes
    read_only = {device_of(one) for one in items_of(keys.get("devices")) if is_read_only(one)}
    own = [text_of(one) for one in lists["devices"] if text_of(one) in read_only]
    return Asked(rest, host, lost, own) if host or always else None


def _capabilities(value: Value | None) -> list[Value]:
    return [entry._replace(content=capability_name(text_of(entry))) for entry in items_of(value)]


def _devices(keys: dict[str, Value], *, has_all: bool) -> list[Value]:
    """Take the paths out of ``devices``, and return them; only renamed ones if the container has all."""
    entries = [(entry, device_of(entry) or "") for entry in items_of(keys.get("devices"))]
    if others := [entry for entry, device in entries if not device.startswith("/")]:
        keys["devices"] = keys["devices"]._replace(content=others)
    else:
        keys.pop("devices", None)
    return [
        entry._replace(content=one)
        for entry, one in entries
        if one.startswith("/") and (":/" in one or not has_all) and one.count(":") == one.count(":/")
    ]


def _host_mount(mount: Mount) -> Value:
    options = (*",".join(text_of(mount.where).split(":")[2:]).split(","), mount.option("bind", "propagation"))
    fields = {
        "source": ENGINE_SOCKET if is_socket(mount.source) else mount.source,
        "path": posixpath.normpath(mount.target),
        "read_only": str(mount.read_only).lower(),
        "propagation": next((one for one in options if re.fullmatch(_PROPAGATION, one)), ""),
    }
    return mount.where._replace(
        content={name: mount.where._replace(content=text, quoted=True) for name, text in fields.items()}
    )
