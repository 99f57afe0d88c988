"""Which keys Compose knows, so that a misspelt one is told instead of left out. Pure.

The keys are those of the Compose Specification and of its earlier forms. One that is like none of them may be
of a newer form: ``--without`` leaves it out, as it does others without a counterpart.
"""

from __future__ import annotations

import difflib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Final

from swarmlet.config.parse import near_miss
from swarmlet.manifests.budget import MOST_FAULTS
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.service_keys import KEYS
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import items_of, parts_of, truth_of

_TOP: Final = "configs include models name networks secrets services version volumes"
_SERVICE: Final = " ".join(name for name in KEYS if not name.startswith("x-"))
#: The keys of the maps in a service, by where each is.
_INSIDE: Final[Mapping[str, str]] = {
    "healthcheck": "disable interval retries start_interval start_period test timeout",
    "deploy": (
        "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config"
    ),
    "deploy.placement": "constraints max_replicas_per_node preferences",
    "deploy.resources": "limits reservations",
    "deploy.resources.limits": "cpus memory pids",
    "deploy.resources.reservations": "cpus devices generic_resources memory",
    "deploy.restart_policy": "condition delay max_attempts window",
    "deploy.update_config": "delay failure_action max_failure_ratio monitor order parallelism",
}
_GRANT: Final = "gid mode source target uid"
_HOOK: Final = "command environment privileged user working_dir"
#: The keys of further maps, whose readers look only for those that they know; ``*`` is each entry.
_LOOKED_UP: Final[Mapping[str, str]] = {
    "services.*.configs.*": _GRANT,
    "services.*.depends_on.*": "condition required restart",
    "services.*.devices.*": "permissions source target",
    "services.*.env_file.*": "format path required",
    "services.*.logging": "driver options",
    "services.*.networks.*": (
        "aliases driver_opts gw_priority interface_name ipv4_address ipv6_address link_local_ips mac_address"
        " priority"
    ),
    "services.*.ports.*": "app_protocol host_ip mode name protocol published target",
    "services.*.post_start.*": _HOOK,
    "services.*.pre_stop.*": _HOOK,
    "services.*.secrets.*": _GRANT,
    "services.*.ulimits.*": "hard soft",
    "services.*.volumes.*": "bind consistency image read_only source target tmpfs type volume",
    "services.*.volumes.*.bind": "create_host_path propagation recursive selinux",
    "services.*.volumes.*.tmpfs": "mode size",
    "services.*.volumes.*.volume": "labels nocopy subpath",
    "configs.*": "content environment external file labels name template_driver",
    "networks.*": "attachable driver driver_opts enable_ipv4 enable_ipv6 external internal ipam labels name",
    "networks.*.external": "name",
    "networks.*.ipam": "config driver options",
    "networks.*.ipam.config.*": "aux_addresses gateway ip_range subnet",
    "secrets.*": "driver driver_opts environment external file labels name template_driver",
    "volumes.*": "driver driver_opts external labels name",
    "volumes.*.external": "name",
}
#: What is called otherwise elsewhere.
_MEANT: Final[Mapping[str, str]] = {
    "args": "command",
    "cmd": "command",
    "cpu": "cpus",
    "domain": "x-domain",
    "domains": "x-domain",
    "env": "environment",
    "health": "healthcheck",
    "memory": "mem_limit",
    "replicas": "deploy: {replicas: 2}",
}
#: How like a key has to be: it is refused for that.
_LIKE: Final = 0.75


def misspelt(root: Value) -> Iterator[Fault]:
    """Yield a fault for each key that Compose does not know and that is like one that it does."""
    places: defaultdict[tuple[str, str], list[Value]] = defaultdict(list)
    for name, known, value in _unknown_keys(root):
        places[name, known].append(value)
    for (name, known), values in islice(places.items(), MOST_FAULTS):
        meant = _MEANT.get(name) if known == _SERVICE else None
        near = meant or next(iter(difflib.get_close_matches(name[:60], known.split(), 1, _LIKE)), None)
        if near is not None:
            yield from (value.fault(f"unknown Compose key; did you mean {near}?") for value in values)


def _unknown_keys(root: Value) -> Iterator[tuple[str, str, Value]]:
    """Yield each key that Compose does not know, with the keys that it knows there, and its value."""
    yield from _judged(root, _TOP)
    for service in parts_of(parts_of(root).get("services")).values():
        yield from _judged(service, _SERVICE)
        for place, names in _INSIDE.items():
            yield from (key for inner in _find_maps(service, place) for key in _judged(inner, names))
    for place in _LOOKED_UP:
        yield from _list_unknown(root, place)


def _list_unknown(root: Value, place: str) -> Iterator[tuple[str, str, Value]]:
    """Yield the unknown keys at a place of ``_LOOKED_UP``, each with the known ones and its value."""
    return (key for inner in _find_maps(root, place) for key in _judged(inner, _LOOKED_UP[place]))


def list_unread(root: Value) -> Iterator[Loss]:
    """Yield a notice for each key that no reader would look at, with its word for ``--without``."""
    if jobs := parts_of(root).get("jobs"):
        yield Difference.UNKNOWN.at(jobs, key="jobs")
    for place in _LOOKED_UP:
        word = place.removeprefix("services.*.").partition(".")[0]
        unknown = islice(_list_unknown(root, place), MOST_FAULTS)
        yield from (Difference.UNKNOWN.at(value, key=word) for _, _, value in unknown)


def _find_maps(value: Value, place: str) -> list[Value]:
    """Return the values at a place below a value; ``*`` in it is each entry of a list or a map."""
    found = [value]
    for name in place.split("."):
        if name == "*":
            found = [entry for one in found for entry in parts_of(one).values() or items_of(one)]
        else:
            found = [parts_of(one)[name] for one in found if name in parts_of(one)]
    return found


def _judged(value: Value | None, known: str) -> Iterator[tuple[str, str, Value]]:
    names = set(known.split()) if value else set()
    for name, value_of_key in parts_of(value).items():
        if name not in names and not name.startswith("x-"):
            yield name, known, value_of_key


#: The extensions of a service that mean something here.
_EXTENSIONS: Final = tuple(name for name in KEYS if name.startswith("x-"))


def misspelt_extension(name: str) -> Iterator[str]:
    """Yield the warning for a key of a service that is nearly one of our extensions."""
    if name.startswith("x-") and name not in _EXTENSIONS and (hint := near_miss(name, _EXTENSIONS, 0.85)):
        yield f"is an unknown extension, and is ignored: {hint}"


def is_external(value: Value | None) -> bool:
    """Return whether a volume or a network at the top of a file is made outside its project."""
    parts = parts_of(value)
    return "external" in parts and truth_of(parts["external"]) is not False
