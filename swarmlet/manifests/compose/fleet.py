"""Reads ``x-fleet``, and keeps its variables in the services' environment for devices to fill in. Pure.

While a project is converted, each such variable has a mark as its value (``variables.defer``). So it gets
wherever Compose would take it: through ``.env``, ``env_file``, included files and names without values.
"""

from __future__ import annotations

import difflib
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose.global_services import is_global
from swarmlet.manifests.compose.interpolation import describe_misplaced
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import items_of, parts_of, text_of, truth_of
from swarmlet.manifests.variables import LATER, list_mentioned

KEY: Final = "x-fleet"
#: How like that a key at the top has to be to be taken for it.
_LIKE: Final = 0.8


def list_variables(root: Value) -> list[str]:
    """Return the variables that each device of a project fills in."""
    return [text_of(one) for one in items_of(parts_of(parts_of(root).get(KEY)).get("variables"))]


def list_faults(top: Mapping[str, Value], workloads: Mapping[str, Value]) -> Iterator[Fault]:
    """Yield what contradicts a fleet, or a misspelt key with which the app would run only once."""
    if KEY not in top:
        for name in difflib.get_close_matches(KEY, [name[:60] for name in top], 1, _LIKE):
            if name == "fleet" or parts_of(top[name]).keys() & {"where", "variables"}:
                yield top[name].fault(f"unknown key; did you mean {KEY}?")
        return
    if "x-together" in top and truth_of(top["x-together"]) is False:
        yield top["x-together"].fault("each device of a fleet runs all services: remove this setting")
    for workload in filter(is_global, workloads.values()):
        yield parts_of(workload)["mode"].fault("each device of a fleet runs every service: remove this line")


def with_templates(workload: Value, variables: Collection[str], faults: list[Fault]) -> Value:
    """Return a workload whose environment is written for devices to fill in; no other field may need that."""
    fields = dict(parts_of(workload))
    if env := fields.pop("env", None):
        env = env._replace(content={name: _write(one, variables) for name, one in parts_of(env).items()})
    faults += (fault for value in fields.values() for fault in _list_misplaced(value))
    return workload._replace(content={**fields, "env": env}) if env else workload


def _write(value: Value, variables: Collection[str]) -> Value:
    text = text_of(value)
    template = text.replace("$", "$$").replace(LATER, "$")
    return value._replace(content=template) if any(list_mentioned(template, variables)) else value


def _list_misplaced(value: Value) -> Iterator[Fault]:
    if isinstance(value.content, str) and LATER in value.content:
        yield value.fault(describe_misplaced(value.content))
    for inner in value.content if isinstance(value.content, list) else parts_of(value).values():
        yield from _list_misplaced(inner)
