"""Writes ``domain`` of a workload out: a text, a map or a list of them becomes a list of maps. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.domains import domain_of, normal_path
from swarmlet.manifests.values import items_of, parts_of, text_of, truth_of

_SHAPE: Final = (
    "the value must be a name such as shop.example.com, or a mapping such as {name: shop.local, port: 80}"
)


def with_domains(fields: Mapping[str, Value], faults: list[Fault]) -> dict[str, Value]:
    """Return the fields of a workload with ``domain`` or ``domains`` written out as ``domains``."""
    others = dict(fields)
    given = [others.pop(key) for key in ("domain", "domains") if key in others]
    if not given:
        return others
    if given[1:]:
        faults.append(given[1].fault("domain and domains mean the same: remove one of them"))
    return {**others, "domains": given[0]._replace(content=written_out(given[0], faults))}


def written_out(value: Value, faults: list[Fault]) -> list[Value]:
    """Return a map for each domain of a value; add the faulty ones to ``faults``."""
    entries = []
    for entry in value.content if isinstance(value.content, list) else [value]:
        try:
            entries.append(entry._replace(content=_fields(entry)))
        except ValueError as why:
            faults.append(entry.fault(str(why)))
    return entries


def _fields(entry: Value) -> dict[str, Value]:
    """Return the fields of one domain, with its name and path in their normal form.

    Raises:
        ValueError: The name or the path is none.
    """
    fields = dict(parts_of(entry)) or {"name": entry}
    name = fields.get("name")
    if name is None or not isinstance(name.content, str):
        raise ValueError(_SHAPE)
    exact = bool(truth_of(fields.get("exact")))
    domain = domain_of(name.content, exact=exact)
    in_name = {"port": str(domain.port or ""), "path": "" if domain.path == "/" else domain.path}
    for key, text in in_name.items():
        if text and key in fields:
            raise ValueError(
                f"the domain name already includes a {key}, and  {key}  sets another: remove one of them"
            )
        if text:
            fields[key] = name._replace(content=text)
    fields["name"] = name._replace(content=domain.name)
    if (path := fields.get("path")) and isinstance(path.content, str):
        fields["path"] = path._replace(content=normal_path(path.content, exact=exact))
    if (visitors := fields.get("from")) and visitors.content is not None:
        fields["from"] = visitors._replace(
            content=[one for text in items_of(visitors) for one in _each(text)]
        )
    return fields


def _each(visitors: Value) -> list[Value]:
    """Return each network of a text; an empty text stays a fault, or else it would let everybody in."""
    words = re.findall(r"[^\s,]+", text_of(visitors))
    return [visitors._replace(content=word) for word in words] or [visitors]
