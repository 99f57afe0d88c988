"""Applies the patches of kubectl: JSON merge patch, JSON patch and strategic merge patch. Pure.

No function changes its arguments; a result may share parts with them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

import jsonpatch
import msgspec
from jsonpointer import JsonPointerException, resolve_pointer

#: Most levels of an object or a patch, and most values in it.
MOST_DEPTH: Final = 40
MOST_VALUES: Final = 50_000
#: Most operations of a JSON patch.
MOST_OPERATIONS: Final = 200
#: Most bytes that the operations of a JSON patch copy, and most characters of a field's name.
MOST_COPIED: Final = 1 << 20
MOST_NAME: Final = 1024

#: The field that identifies an item, for the lists that are merged; all other lists are replaced.
_MERGE_KEYS: Final = {
    **dict.fromkeys(("containers", "initContainers", "ephemeralContainers", "env", "volumes"), "name"),
    **dict.fromkeys(("imagePullSecrets", "resourceClaims", "schedulingGates"), "name"),
    "volumeMounts": "mountPath",
    "volumeDevices": "devicePath",
    "hostAliases": "ip",
    "topologySpreadConstraints": "topologyKey",
    "ownerReferences": "uid",
    "conditions": "type",
}
#: The fields of each operation of a JSON patch that name a place.
_POINTERS: Final = dict.fromkeys(("add", "remove", "replace", "test"), ("path",)) | dict.fromkeys(
    ("move", "copy"), ("from", "path")
)
#: What the library raises for a place that the object does not have.
_MISFITS: Final = (
    jsonpatch.JsonPatchException, JsonPointerException, LookupError, TypeError, ValueError, RecursionError,
)  # fmt: skip
_ORDER: Final = "$setElementOrder/"
_WITHOUT: Final = "$deleteFromPrimitiveList/"


class PatchError(ValueError):
    """A patch cannot be applied; the text says why."""


def check_size(value: object) -> tuple[int, int]:
    """Return the number of parts of a value, and the characters of its texts and names.

    Raises:
        PatchError: It has too many levels or parts, or too long a name.
    """
    level, count, size = [value], 0, 0
    for _ in range(MOST_DEPTH):
        following: list[object] = []
        for item in level:
            if isinstance(item, str):
                size += len(item)
            elif isinstance(item, list):
                following += item
            elif isinstance(item, dict):
                following += item.values()
                size += sum(map(len, item))
                if max(map(len, item), default=0) > MOST_NAME:
                    raise PatchError(f"it has a name of more than {MOST_NAME} characters")
            if count + len(following) > MOST_VALUES:
                raise PatchError(f"it has more than {MOST_VALUES} values")
        if not following:
            return count, size
        level, count = following, count + len(following)
    raise PatchError(f"it has more than {MOST_DEPTH} levels")


def merge_key(parent: str, field: str) -> str | None:
    """Return the field that identifies the items of the list ``field`` in ``parent``, if it is merged."""
    if field == "ports":
        return "port" if parent == "spec" else "containerPort"
    return _MERGE_KEYS.get(field)


# ---- JSON merge patch (RFC 7386)


def merge_patch(target: Any, patch: Any) -> Any:
    """Return ``target`` with the fields of ``patch``; null removes a field, and lists are replaced."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = merge_patch(merged.get(name), value)
    return merged


def difference(before: Any, after: Any) -> Any:
    """Return the merge patch that leads from one value to another."""
    if not (isinstance(before, dict) and isinstance(after, dict)):
        return after
    changed = (name for name in before | after if before.get(name) != after.get(name))
    return {name: difference(before.get(name), after.get(name)) for name in changed}


# ---- JSON patch (RFC 6902)


def json_patch(target: Any, operations: Any) -> Any:
    """Return ``target`` after a list of operations.

    Raises:
        PatchError: An operation is malformed, names a place that does not exist, or is a test that fails.
    """
    if not isinstance(operations, list) or len(operations) > MOST_OPERATIONS:
        raise PatchError(f"a JSON patch must be a list of at most {MOST_OPERATIONS} operations")
    target, values, size = msgspec.to_builtins(target), 0, 0  # a copy, which the operations change
    for operation in operations:
        _check_form(operation)
        # The library's own messages quote the object, which may have values that the sender must not see.
        try:
            if operation["op"] == "copy":
                parts, characters = check_size(resolve_pointer(target, operation["from"]))
                values, size = values + parts, size + characters
                _check_copied(values, size)
            target = jsonpatch.apply_patch(target, [msgspec.to_builtins(operation)], in_place=True)
        except jsonpatch.JsonPatchTestFailed:
            raise PatchError(f"the test of {operation['path'][:200]} failed") from None
        except PatchError:
            raise
        except _MISFITS:
            places = " or ".join(repr(operation[name][:200]) for name in _POINTERS[operation["op"]])
            raise PatchError(f"the object has no {places}") from None
    check_size(target)
    return target


def _check_copied(values: int, size: int) -> None:
    if values > MOST_VALUES or size > MOST_COPIED:
        raise PatchError(f"it copies more than {MOST_VALUES} values or {MOST_COPIED >> 20} MiB")


def _check_form(operation: object) -> None:
    if not isinstance(operation, dict):
        raise PatchError("each operation of a JSON patch must be an object with  op  and  path")
    verb = operation.get("op")
    if not isinstance(verb, str) or verb not in _POINTERS:
        raise PatchError("op  must be add, remove, replace, move, copy or test")
    if verb in {"add", "replace", "test"} and "value" not in operation:
        raise PatchError(f"the operation {verb} needs a  value")
    for pointer in map(operation.get, _POINTERS[verb]):
        if not isinstance(pointer, str) or pointer[:1] not in {"", "/"}:
            raise PatchError("a path in a JSON patch must begin with /")
        if pointer.count("/") > MOST_DEPTH:
            raise PatchError(f"a path has more than {MOST_DEPTH} levels")


# ---- strategic merge patch


def strategic_patch(target: Any, patch: Any, field: str = "") -> Any:
    """Return ``target``, the value of ``field``, after a merge patch that also merges lists by their keys.

    Raises:
        PatchError: A directive is malformed, or an item of a merged list lacks its key.
    """
    if not isinstance(patch, dict):
        return patch
    directive = patch.get("$patch", "merge")
    if directive not in ("merge", "replace", "delete"):
        raise PatchError("$patch  must be merge, replace or delete")
    merged = dict(target) if isinstance(target, dict) and directive == "merge" else {}
    if "$retainKeys" in patch:
        retained = {name for name in _list(patch, "$retainKeys") if isinstance(name, str)}
        merged = {name: value for name, value in merged.items() if name in retained}
    for name, value in patch.items():
        if name.startswith((_ORDER, _WITHOUT)) or name in {"$patch", "$retainKeys"}:
            continue
        if value is None or (isinstance(value, dict) and value.get("$patch") == "delete"):
            merged.pop(name, None)
        elif isinstance(value, list):
            merged[name] = _merged_list(merged.get(name), value, field, name)
        else:
            merged[name] = strategic_patch(merged.get(name), value, name)
    return merged | dict(_directed_lists(merged, patch, field))


def _list(patch: dict[str, Any], name: str) -> list[Any]:
    value = patch[name]
    if not isinstance(value, list):
        raise PatchError(f"{name[:80]}  must be a list")
    return value


def _merged_list(target: Any, patch: list[Any], parent: str, field: str) -> list[Any]:
    key, items = merge_key(parent, field), list(target) if isinstance(target, list) else []
    if {"$patch": "replace"} in patch:
        items, patch = [], [item for item in patch if item != {"$patch": "replace"}]
    if field == "finalizers":
        return list({repr(item): item for item in (*items, *patch)}.values())
    if key is None:
        return patch
    if not all(isinstance(item, dict) and key in item for item in patch):
        raise PatchError(f"each item of {field} must have the field {key}")
    deleted = {_identity(item, key) for item in patch if item.get("$patch") == "delete"}
    items = [item for item in items if _identity(item, key) not in deleted]
    unmatched: dict[str, list[int]] = {}
    for index, item in enumerate(items):
        unmatched.setdefault(_identity(item, key), []).append(index)
    for change in (item for item in patch if item.get("$patch") != "delete"):
        # One number may be a port of TCP and one of UDP.
        indexes = unmatched.get(_identity(change, key), [])
        if indexes:
            protocol = change.get("protocol", "TCP")
            index = next((at for at in indexes[:2] if _protocol(items[at]) == protocol), indexes[0])
            indexes.remove(index)
            items[index] = strategic_patch(items[index], change, field)
        else:
            items.append(strategic_patch(None, change, field))
    return items


def _protocol(item: Any) -> Any:
    return item.get("protocol", "TCP") if isinstance(item, dict) else None


def _identity(item: Any, key: str | None) -> str:
    return repr(item.get(key) if key and isinstance(item, dict) else item)


def _directed_lists(merged: dict[str, Any], patch: dict[str, Any], parent: str) -> Iterator[tuple[str, Any]]:
    """Yield the lists from which the patch removes plain values, or whose order it sets."""
    for name, items in merged.items():
        if not isinstance(items, list) or not {_ORDER + name, _WITHOUT + name} & patch.keys():
            continue
        key = merge_key(parent, name)
        removed = set(map(repr, _list(patch, _WITHOUT + name))) if _WITHOUT + name in patch else set()
        order = _list(patch, _ORDER + name) if _ORDER + name in patch else []
        yield name, in_order([item for item in items if repr(item) not in removed], order, key)


def in_order(items: list[Any], order: list[Any], key: str | None) -> list[Any]:
    """Return items with those that ``order`` names in that order; the others keep their places."""
    ranks = {_identity(item, key): rank for rank, item in enumerate(order)}
    named = (item for item in items if _identity(item, key) in ranks)
    ordered = iter(sorted(named, key=lambda item: ranks[_identity(item, key)]))
    return [next(ordered) if _identity(item, key) in ranks else item for item in items]
