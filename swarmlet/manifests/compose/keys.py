"""Which keys Compose knows, so that a misspelt one is told instead of left out. Pure.

The keys are those of the Compose Specification and of its earlier forms. One that is like none of them may be
of a newer form: it is left out with a warning, as others without a counterpart are.
"""

from __future__ import annotations

import difflib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Final

from swarmlet.config.parse import near_miss
from swarmlet.manifests.budget import MOST_FAULTS
from swarmlet.manifests.compose.service_keys import KEYS
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import parts_of, text_of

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
            inner: Value | None = service
            for name in place.split("."):
                inner = parts_of(inner).get(name)
            yield from _judged(inner, names)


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
    return "external" in parts and text_of(parts["external"]) != "false"
