"""Writes a workload as a deploy file. Pure."""

from __future__ import annotations

from typing import Any, Final

import msgspec
import yaml
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.manifests import document
from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.model.spec import Mode, Privileges, Schedule, Secret
from swarmlet.model.workload import WorkloadSpec, ends_by_itself, files_of, name_privileges
from swarmlet.model.workload_requests import SubmitRequest

#: The endings of fields whose values have a unit in a file.
_UNITS: Final = {"_s": "s", "_mb": "m"}


def deploy_file_of(spec: WorkloadSpec) -> str | None:
    """Return a file that is read as this very workload; ``None`` if it has files, or what no file says."""
    if spec.together or spec.pod or spec.packages or files_of(spec):
        return None
    wanted = replace(  # without what the cluster has added
        spec,
        mode=spec.mode or (Mode.BATCH if ends_by_itself(spec) else Mode.SERVICE),
        pushed=None,
        pulled=UNSET,
        guarded=UNSET,
        restricted=UNSET,
        secrets=tuple(Secret(secret.name) for secret in spec.secrets),
        schedule=spec.schedule and Schedule(spec.schedule.at, spec.schedule.timezone, spec.schedule.overlap),
    )
    text = _text(wanted, _fields(wanted))
    return text if _is_read_as(text, wanted) else None


def _fields(spec: WorkloadSpec) -> dict[str, Any]:
    """Return the fields in which a workload differs from one that a file only names."""
    usual = SubmitRequest(kind=spec.kind, mode=spec.mode).spec(spec.name, spec.app)
    fields: dict[str, Any] = _written(replace(spec, secrets=(), schedule=None), usual)
    fields.pop("service", None)
    if name_privileges(spec) is Privileges.REDUCED:
        fields["privileges"] = str(Privileges.REDUCED)
    if spec.secrets:
        fields["secrets"] = [secret.name for secret in spec.secrets]
    if spec.schedule:
        fields |= {
            "schedule": spec.schedule.at,
            "timezone": spec.schedule.timezone,
            "overlap": str(spec.schedule.overlap),
        }
    return fields if spec.mode is Mode.SERVICE else {"mode": str(spec.mode), **fields}


def _written(value: Any, usual: Any = None) -> Any:
    """Return a value in plain types, without the fields that ``usual`` or their defaults have."""
    if isinstance(value, tuple):
        return [_written(item) for item in value]
    if not isinstance(value, msgspec.Struct):
        return msgspec.to_builtins(value)
    fields = {}
    for field in msgspec.structs.fields(value):
        given, default = getattr(value, field.name), getattr(usual, field.name, field.default)
        if given != default and given is not UNSET:
            ending = next((ending for ending in _UNITS if field.name.endswith(ending)), "")
            fields[field.encode_name.removesuffix(ending)] = (
                _with_unit(given, ending) if ending else _written(given, default)
            )
    return fields


def _with_unit(number: float, ending: str) -> str:
    """Return a size in megabytes, or a time in seconds or, with a fraction, in milliseconds."""
    return f"{number:.0f}{_UNITS[ending]}" if number == int(number) else f"{1000 * number:.0f}ms"


def _text(spec: WorkloadSpec, fields: dict[str, Any]) -> str:
    content = ({"app": spec.app} if spec.app else {}) | {"workloads": {spec.own_name: fields}}
    return yaml.safe_dump(content, sort_keys=False, allow_unicode=True, width=1 << 20)


def _is_read_as(text: str, spec: WorkloadSpec) -> bool:
    try:
        root, faults = document.read(text.encode(), "")
    except document.FaultyError:
        return False
    read, invalid = parse_workloads(root)
    if faults or invalid:
        return False
    again = read.workloads[0].spec(spec.name, spec.app)
    return replace(again, service=spec.service, guarded=UNSET) == spec
