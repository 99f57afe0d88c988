"""Leaves out, with a warning, refused values of the keys that ``83b5fb21`` never read. Pure.

A file that deployed with that release still deploys. These keys change how a service starts, and neither its
data nor what it can reach.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.manifests.compose.service_keys import KEYS
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import parts_of

_KEYS: Final = frozenset(name for name, key in KEYS.items() if key.lenient)
#: The ends of the paths of such values inside other keys.
_INNER: Final = (".restart_policy.delay", ".limits.pids", ".tmpfs.size")


def leave_out(root: Value, faults: Iterable[Fault]) -> tuple[Value, list[Fault]]:
    """Return a Compose file without those values, and a notice with the reason for each.

    A file that has other faults too stays as it is, so that its refusal names all of them.
    """
    reasons, notices = {(fault.line, fault.path): fault.text for fault in faults}, list[Fault]()

    def without(value: Value, key: str) -> Value | None:
        reason = reasons.get((value.line, value.path))
        if reason and (key in _KEYS or value.path.endswith(_INNER)):
            notices.append(Fault(value.line, value.path, f"is ignored: {reason}"))
            inner(value, key)  # a value in it may have a fault of its own
            return None
        return inner(value, key)

    def inner(value: Value, key: str) -> Value:
        if isinstance(value.content, dict):
            parts = ((name, without(entry, key)) for name, entry in value.content.items())
            return value._replace(content={name: entry for name, entry in parts if entry})
        if isinstance(value.content, list):
            return value._replace(content=[kept for entry in value.content if (kept := without(entry, key))])
        return value

    def service(value: Value) -> Value:
        parts = ((key, without(entry, key)) for key, entry in parts_of(value).items())
        return (
            value._replace(content={key: entry for key, entry in parts if entry})
            if parts_of(value)
            else value
        )

    top = parts_of(root)
    services = (
        {name: service(value) for name, value in parts_of(top.get("services")).items()} if reasons else {}
    )
    if not notices or reasons.keys() - {(notice.line, notice.path) for notice in notices}:
        return root, []
    return root._replace(content={**top, "services": top["services"]._replace(content=services)}), notices
