"""Warns of differences that all services have, where a service shows that it will notice one. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.document import Value
from swarmlet.manifests.losses import Loss
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.spec import NETWORK_CAPABILITIES, capability_name

#: ``ping`` as a program, not as in ``redis-cli ping``.
_PING: Final = r"(\A|CMD |CMD-SHELL |-c |[;&|\n] ?|\b(?:do|until|while) |bin/)['\"]?f?ping6? "
_MONITORS: Final = r"(\A|/)(librenms|smokeping|upsnap|uptime-kuma|zabbix-(proxy|server)-\w+)([:@]|\Z)"


def hints(keys: Mapping[str, Value], ports: Iterable[Value]) -> Iterator[Loss]:
    """Yield the warnings for the keys of a service and the ports that it publishes."""
    yield from (Difference.MAIL.at(port) for port in ports if text_of(port).endswith((":25", ":25/tcp")))
    if any(
        capability_name(text_of(entry)) in NETWORK_CAPABILITIES for entry in items_of(keys.get("cap_add"))
    ):
        return
    if re.search(_MONITORS, text_of(keys.get("image"))):
        yield Difference.PING.at(keys["image"])
    for command in (
        keys.get("entrypoint"),
        keys.get("command"),
        parts_of(keys.get("healthcheck")).get("test"),
    ):
        if command and re.search(_PING, " ".join(map(text_of, items_of(command)))):
            yield Difference.PING.at(command)
