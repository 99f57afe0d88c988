"""Finds and corrects fields of a wrong type, such as ``value: 8080`` or ``name: no`` in YAML. Pure.

The conversion reads those as they are meant, but clients cannot decode them: one such object would make every
list of its kind fail. A field's name decides its type, wherever it stands.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, Final

from swarmlet.manifests.kubernetes.object_reader import Part, Remark, Remarks

_TEXT: Final = "a string: put it in quotes"
_NUMBER: Final = "a whole number, without quotes"
_FLAG: Final = "true or false, without quotes"
_LIST: Final = "a list"
_MAP: Final = "a mapping"
_PORT: Final = "a whole number or a string"
_QUANTITY: Final = "a quantity such as 500m or 64Mi"
#: The one ``port`` that is a mapping, in an Ingress.
_BACKEND_PORT: Final = (".backend.service.port", ".defaultBackend.service.port")
_AMOUNT: Final = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]{1,3})?\Z")


def _all(kind: str, names: str) -> dict[str, str]:
    return dict.fromkeys(names.split(), kind)


#: The type of the items of lists, and of the values of mappings that have any keys.
_ITEMS: Final = {
    **_all(_TEXT, "command args values accessModes finalizers hostnames add drop hosts"),
    **_all(
        _MAP,
        "containers initContainers env envFrom ports volumes volumeMounts volumeClaimTemplates items sources"
        " tolerations imagePullSecrets hostAliases matchExpressions ownerReferences httpHeaders rules"
        " paths tls",
    ),
}
_VALUES: Final = {
    **_all(_TEXT, "labels annotations matchLabels nodeSelector data stringData binaryData"),
    **dict.fromkeys(("limits", "requests"), _QUANTITY),
}
_TYPES: Final = {
    **_all(
        _TEXT,
        "name generateName value image key path mountPath subPath workingDir secretName claimName prefix type"
        " protocol schedule serviceName hostname nodeName storageClassName operator effect host pathType"
        " ingressClassName",
    ),
    **_all(
        _NUMBER,
        "replicas containerPort hostPort nodePort completions parallelism backoffLimit defaultMode runAsUser"
        " runAsGroup fsGroup failureThreshold successThreshold revisionHistoryLimit mode number",
    ),
    **_all(
        _FLAG,
        "readOnly optional suspend paused privileged runAsNonRoot readOnlyRootFilesystem hostNetwork"
        " stdin tty allowPrivilegeEscalation automountServiceAccountToken immutable enableServiceLinks"
        " hostPID hostIPC shareProcessNamespace publishNotReadyAddresses",
    ),
    **_all(_MAP, "metadata spec template jobTemplate selector resources securityContext"),
    **dict.fromkeys(("port", "targetPort", "maxUnavailable", "maxSurge"), _PORT),
    **dict.fromkeys(_ITEMS, _LIST),
    **dict.fromkeys(_VALUES, _MAP),
}
_CLASSES: Final[dict[str, tuple[type, ...]]] = {
    _TEXT: (str,), _NUMBER: (int,), _FLAG: (bool,), _LIST: (list,), _MAP: (dict,), _PORT: (int, str),
    _QUANTITY: (int, float, str),
}  # fmt: skip
_READERS: Final[dict[str, Callable[[Part], object]]] = {
    _TEXT: Part.text,
    _NUMBER: Part.whole,
    _FLAG: Part.flag,
}


def type_faults(holder: dict[str, Any], path: str = "") -> Iterator[Remark]:
    """Yield a remark for each field of an object that has a wrong type."""
    for name, value in holder.items():
        place = f"{path}.{name}" if path else name
        wanted = _MAP if place.endswith(_BACKEND_PORT) else _type_of(name)
        if not _fits(value, wanted):
            yield Remark(place, f"must be {wanted}")
        elif _has_any_keys(name, value):
            kind = _VALUES.get(name, _TEXT)
            faulty = (key for key, part in value.items() if not _fits(part, kind))
            yield from (Remark(f"{place}.{key}", f"must be {kind}") for key in faulty)
        elif isinstance(value, list):
            yield from _item_faults(value, place, _ITEMS.get(name, ""))
        elif isinstance(value, dict) and name != "fieldsV1":
            yield from type_faults(value, place)


def with_types(holder: dict[str, Any]) -> dict[str, Any]:
    """Return an object whose single values have the types of their fields, where they can be read so."""
    return {name: _with_type(name, value) for name, value in holder.items()}


def _with_type(name: str, value: Any) -> Any:
    if isinstance(value, list):
        kind = _ITEMS.get(name, "")
        return [with_types(item) if isinstance(item, dict) else _read_as(item, kind) for item in value]
    if not isinstance(value, dict):
        return _read_as(value, _type_of(name))
    if _has_any_keys(name, value):
        kind = _VALUES.get(name, _TEXT)
        # An entry without a value is an empty text, and a null would remove it.
        return {
            key: _read_as("" if part is None and kind == _TEXT else part, kind) for key, part in value.items()
        }
    return with_types(value)


def _read_as(value: Any, wanted: str) -> Any:
    """Return a value as the conversion reads it; unchanged if that refuses it."""
    part = Part(value, "", Remarks())
    if wanted not in _READERS or value is None or _fits(value, wanted):
        return value
    result = _READERS[wanted](part) if part else None
    return value if part.remarks.refusals else result


def _type_of(name: str) -> str:
    return _TYPES.get(name, _NUMBER if name.endswith("Seconds") else "")


def _has_any_keys(name: str, value: dict[str, Any]) -> bool:
    """Return whether the keys of a mapping are the user's, and no fields."""
    return name in _VALUES or (name == "selector" and not {"matchLabels", "matchExpressions"} & {*value})


def _item_faults(items: list[Any], path: str, wanted: str) -> Iterator[Remark]:
    for index, item in enumerate(items):
        if not _fits(item, wanted):
            yield Remark(f"{path}[{index}]", f"must be {wanted}")
        elif isinstance(item, dict):
            yield from type_faults(item, f"{path}[{index}]")


def _fits(value: object, wanted: str) -> bool:
    if wanted == _QUANTITY and isinstance(value, str):
        return bool(_AMOUNT.match(value))
    if wanted == _NUMBER and isinstance(value, int) and abs(value) >> 32:
        return False
    return not wanted or type(value) in _CLASSES[wanted]
