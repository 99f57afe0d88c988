"""The fields of a workload that one service of a Compose file fills, and what is lost or refused. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple

from swarmlet.config.parse import in_units
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.interpolation import Missing, fill
from swarmlet.manifests.compose.service_keys import unkept
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.short_forms import DOCKER_BYTES
from swarmlet.manifests.values import items_of, parts_of, text_of

_DURATION: Final = re.compile(r"([0-9]+(?:\.[0-9]+)?)(us|ms|s|m|h|d)")
_SECONDS: Final = {"us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400}


class ProjectContext(NamedTuple):
    """What the services of a file share.

    Attributes:
        variables: What ``${NAME}`` stands for.
        load: Returns the variables of an ``env_file``, raw or not; raises ``ValueError`` with what is wrong.
        lost: Gets what is not kept.
        faults: Gets what cannot be.
        configs, secrets: The files and secrets that services may name.
        missing: Gets the variables that are not set.
        networks: The networks that services may name.
        budget: Counts what the services grow to.
        privileged: Whether services get the access to their host that they ask for.
        without: The keys whose refused values are left out.
        privileged_too: The services that are privileged for the host's network or devices alone.
    """

    variables: Mapping[str, str]
    load: Callable[[str, bool], Mapping[str, str]]
    lost: list[Loss]
    faults: list[Fault]
    configs: Mapping[str, Value]
    secrets: Mapping[str, Value]
    missing: Missing
    networks: Mapping[str, Value]
    budget: Budget
    privileged: bool = False
    without: Collection[str] = ()
    privileged_too: Collection[str] = ()


class Ask(NamedTuple):
    """What the owner of a device has to allow: the capability of the node, and where it is asked for."""

    right: str
    fault: Fault


class Fields:
    """Collects the fields of one workload."""

    def __init__(self, service: Value, context: ProjectContext, *, ends: bool) -> None:
        """Begin with nothing; ``ends`` says that another service waits for its end."""
        self._where, self._ends = service, ends
        self._variables, self._load, self._lost, self._faults, self._configs, self._secrets = context[:6]
        self._missing, self._networks, self._budget = context.missing, context.networks, context.budget
        self._fields: dict[str, Value] = {"mode": service._replace(content="batch")} if ends else {}
        #: What the owner of a device has to allow.
        self.asks: list[Ask] = []

    def _filled(self, value: Value) -> Value:
        """Return a value with its variables filled in."""
        return fill(value, self._variables, self._missing, self._budget)

    def _lose(self, value: Value, row: Difference | None = None) -> None:
        """Warn of a value with a row of the table; by default with that of its key."""
        if warning := row.at(value) if row else unkept(value):
            self._lost.append(warning)

    def _ask(self, value: Value, right: str, what: str) -> None:
        """Record that the owner of a device has to allow something."""
        text = (
            f"the service {what}, which needs permission. To grant it, an administrator runs  stratoswarm "
            f"nodes grant NODE --allow {right}"
        )
        self.asks.append(Ask(right, value.fault(text)))

    def _refuse(self, value: Value, why: str) -> None:
        self._faults.append(value.fault(why))

    def _part(self, name: str, value: Value, **fields: Value | str | None) -> None:
        """Add to a field of ours that has parts."""
        part = self._fields.setdefault(name, value._replace(content={}))
        new = {
            key: item if isinstance(item, Value) else value._replace(content=item, quoted=True)
            for key, item in fields.items()
            if item is not None
        }
        self._fields[name] = part._replace(content={**parts_of(part), **new})

    def _constrain(self, value: Value, text: str) -> None:
        before = self._fields.get("constraints", value._replace(content=[]))
        self._fields["constraints"] = before._replace(
            content=[*items_of(before), value._replace(content=text)]
        )

    def _time(self, value: Value) -> Value:
        text = text_of(value)
        parts = _DURATION.findall(text)
        if not parts or "".join(number + unit for number, unit in parts) != text:
            self._refuse(value, f"{text[:40]!r} is not a duration such as 1m30s")
            return value._replace(content="1")
        seconds = sum(float(number) * _SECONDS[unit] for number, unit in parts)
        return value._replace(content=f"{seconds:.3f}".rstrip("0").rstrip("."), quoted=True)

    def _bytes(self, value: Value) -> float | None:
        size = in_units(text_of(value), DOCKER_BYTES)
        if size is None:
            self._refuse(value, f"{text_of(value)[:40]!r} is not a size such as 256m")
        return size

    def _megabytes(self, value: Value) -> Value | None:
        size = self._bytes(value)
        return None if size is None else value._replace(content=str(math.ceil(size / 1e6)))
