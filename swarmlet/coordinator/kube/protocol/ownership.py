"""Applies a manifest on the server's side, and records which manager owns which field. Pure.

``metadata.managedFields`` has the owners, from the first such apply on. A field that its last owner no longer
applies is removed; a field that another manager set to another value is a conflict.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from swarmlet.coordinator.kube.protocol.patches import PatchError, check_size, in_order, merge_key
from swarmlet.manifests.kubernetes.names import LAST_APPLIED

#: The steps to a field, as ``managedFields`` writes them: ``f:NAME``, or ``k:KEYS`` for an item of a list.
Path = tuple[str, ...]
#: A manager's name, and ``Apply`` or ``Update``.
Manager = tuple[str, str]
_Owners = dict[Manager, set[Path]]

#: The fields of ``metadata`` that managers own.
_OWNED: Final = ("labels", "annotations", "finalizers", "ownerReferences")
#: The value of an item of a list, whose fields have paths of their own.
_ITEM: Final = object()


class FieldConflictError(Exception):
    """Other managers own fields that an apply would change; ``conflicts`` has each manager and field."""

    def __init__(self, conflicts: list[tuple[str, str]]) -> None:
        super().__init__(conflicts)
        self.conflicts = conflicts


def applied(live: dict[str, Any], manifest: dict[str, Any], manager: str, *, force: bool) -> dict[str, Any]:
    """Return an object after ``manager`` applied a manifest to it; ``live`` is empty for a new one.

    Raises:
        FieldConflictError: Unless ``force`` takes the fields from their owners.
        PatchError: An item of a merged list lacks its key.
    """
    owners, before, wanted = _owners(live), _values(live), _values(manifest)
    earlier = owners.pop((manager, "Apply"), None)
    if earlier is None:  # kubectl continues what it applied on the client's side
        earlier = set(_values(last_applied(live))) if manager == "kubectl" else set()
    changed = {path for path, value in wanted.items() if path in before and before[path] != value}
    conflicts = sorted((name, _text(path)) for (name, _), paths in owners.items() for path in paths & changed)
    if conflicts and not force:
        raise FieldConflictError(conflicts)
    owners = {other: paths - changed for other, paths in owners.items()} | {(manager, "Apply"): set(wanted)}
    kept = {path[:end] for paths in owners.values() for path in paths for end in range(1, len(path) + 1)}
    merged = _merged(_without(live, (), earlier - kept, kept) or {}, manifest, "", "")
    if manager == "kubectl" and last_applied(live):
        annotations = merged["metadata"].get("annotations")
        last = {LAST_APPLIED: msgspec.json.encode(manifest, order="sorted").decode() + "\n"}
        merged = _with_metadata(merged, annotations={**(annotations or {}), **last})
    return _with_owners(merged, owners)


def updated(live: dict[str, Any], new: dict[str, Any], manager: str) -> dict[str, Any]:
    """Return ``new``, in which ``manager`` owns what it changed; an object without owners gets none."""
    owners = _owners(live)
    if not owners:
        return _with_owners(new, {})
    before, after = _values(live), _values(new)
    changed = {path for path, value in after.items() if path not in before or before[path] != value}
    owners = {other: (paths & after.keys()) - changed for other, paths in owners.items()}
    owners.setdefault((manager, "Update"), set()).update(changed)
    return _with_owners(new, owners)


def last_applied(live: dict[str, Any]) -> dict[str, Any]:
    """Return the manifest that kubectl applied on its side last; it is empty if there is none."""
    try:
        manifest = msgspec.json.decode(live["metadata"]["annotations"][LAST_APPLIED])
        check_size(manifest)
    except (KeyError, TypeError, ValueError, RecursionError, msgspec.DecodeError):
        return {}
    return manifest if isinstance(manifest, dict) else {}


# ---- paths


def _children(value: Any, parent: str, field: str) -> dict[str, tuple[str, str, Any]] | None:
    """Return the parts of a value by their steps, each with its parent and field; ``None`` if it is whole."""
    if isinstance(value, dict):
        return {f"f:{name}": (field, name, part) for name, part in value.items()}
    key = merge_key(parent, field)
    if not isinstance(value, list) or key is None:
        return None
    if not all(isinstance(item, dict) and key in item for item in value):
        return None
    return {_item_step(item, key, field): (parent, field, item) for item in value}


def _item_step(item: dict[str, Any], key: str, field: str) -> str:
    keys = {key: item[key]} | ({"protocol": item.get("protocol", "TCP")} if field == "ports" else {})
    return "k:" + msgspec.json.encode(keys, order="sorted").decode()


def _values(manifest: dict[str, Any]) -> dict[Path, Any]:
    """Return the fields that a manager can own, with their values."""
    metadata = manifest.get("metadata")
    owned = (
        {name: metadata[name] for name in _OWNED if name in metadata} if isinstance(metadata, dict) else {}
    )
    content = {name: part for name, part in manifest.items() if name not in {"apiVersion", "kind", "status"}}
    values = dict(_leaves(content | {"metadata": owned or None}, (), "", ""))
    values.pop(("f:metadata", "f:annotations", f"f:{LAST_APPLIED}"), None)
    return values


def _leaves(value: Any, path: Path, parent: str, field: str) -> Iterator[tuple[Path, Any]]:
    children = _children(value, parent, field)
    if path and (path[-1].startswith("k:") or children == {}):
        yield path, _ITEM
    elif children is None and value is not None:
        yield path, value
    for step, (above, name, part) in (children or {}).items():
        yield from _leaves(part, (*path, step), above, name)


def _text(path: Path) -> str:
    return "".join(f".{step[2:]}" if step.startswith("f:") else f"[{step[3:-1]}]" for step in path)


# ---- values


def _without(value: Any, path: Path, removed: set[Path], kept: set[Path]) -> Any:
    """Return a value without the removed fields; ``None`` if nothing that has an owner is left of it."""
    *_, parent, field = "", "", *(step[2:] for step in path if step.startswith("f:"))
    children = _children(value, parent, field)
    if path in removed and (not children or path[-1].startswith("k:")):
        return None
    if not children:
        return value
    parts = {step: _without(part, (*path, step), removed, kept) for step, (_, _, part) in children.items()}
    left = {step[2:]: part for step, part in parts.items() if part is not None}
    if not left and path not in kept:
        return None
    return left if isinstance(value, dict) else list(left.values())


def _merged(live: Any, wanted: Any, parent: str, field: str) -> Any:
    children, key = _children(wanted, parent, field), merge_key(parent, field)
    if children is None:
        if key and isinstance(wanted, list):
            raise PatchError(f"each item of {field} must have the field {key}")
        return wanted
    existing = _children(live, parent, field) if type(live) is type(wanted) else None
    parts = {step: part for step, (_, _, part) in (existing or {}).items()}
    for step, (above, name, part) in children.items():
        if part is not None:
            parts[step] = _merged(parts.get(step), part, above, name)
    if isinstance(wanted, dict):
        return {step[2:]: part for step, part in parts.items()}
    return in_order(list(parts.values()), wanted, key)


# ---- managedFields


def _owners(live: dict[str, Any]) -> _Owners:
    entries = live.get("metadata", {}).get("managedFields", ())
    return {(entry["manager"], entry["operation"]): set(_paths(entry["fieldsV1"], ())) for entry in entries}


def _paths(tree: Mapping[str, Any], path: Path) -> Iterator[Path]:
    if not tree or "." in tree:
        yield path
    for step, branch in tree.items():
        if step != ".":
            yield from _paths(branch, (*path, step))


def _tree(paths: Iterable[Path]) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for path in sorted(paths, reverse=True):  # a field comes after its parts
        branch = tree
        for step in path:
            branch = branch.setdefault(step, {})
        if branch:
            branch["."] = {}
    return tree


def _with_owners(manifest: dict[str, Any], owners: _Owners) -> dict[str, Any]:
    form = {"apiVersion": manifest.get("apiVersion", ""), "fieldsType": "FieldsV1"}
    entries = [
        {"manager": name, "operation": operation, **form, "fieldsV1": _tree(paths)}
        for (name, operation), paths in sorted(owners.items())
        if paths
    ]
    return _with_metadata(manifest, managedFields=entries)


def _with_metadata(manifest: dict[str, Any], **fields: Any) -> dict[str, Any]:
    metadata = manifest.get("metadata", {}) | fields
    return manifest | {
        "metadata": {name: part for name, part in metadata.items() if part or name not in fields}
    }
