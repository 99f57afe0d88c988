"""Converts the values of a deploy file to workloads, and lists the file's faults. Pure.

What a field takes stands in ``model/workload.py``, and what cannot be true together is judged by
``manifests/validation.py``: a file has no rules of its own but for how values are written. A field that
ends in ``_s`` or ``_mb`` there takes a number here; without the ending it takes ``30s`` or ``256m``.
"""

from __future__ import annotations

import difflib
import enum
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple, get_args, get_origin

import msgspec

from swarmlet import decoding
from swarmlet.config.parse import SIZES, in_units
from swarmlet.errors import SwarmletError
from swarmlet.manifests import body, pasted_text, shell_words
from swarmlet.manifests.backup_conflicts import list_backup_conflicts
from swarmlet.manifests.budget import (
    MOST_ENTRIES,
    MOST_FAULTS,
    MOST_OF_WORKLOAD,
    VALUES_OF_ENTRY,
    Budget,
    TooLargeError,
)
from swarmlet.manifests.deploy_file import backups
from swarmlet.manifests.deploy_file.daemon_order import find_order_faults
from swarmlet.manifests.deploy_file.domains import with_domains
from swarmlet.manifests.document import Fault, Value, spend_on
from swarmlet.manifests.domains import with_domain_ports
from swarmlet.manifests.shared_volumes import sharing_faults
from swarmlet.manifests.short_forms import RESTARTS, folder_of, published, volume_of
from swarmlet.manifests.validation import refusals, workload_spec
from swarmlet.manifests.values import TRUTH, parts_of
from swarmlet.model.fleets import FleetSettings
from swarmlet.model.network_spec import Domain
from swarmlet.model.spec import Folder, Port, Volume
from swarmlet.model.workload_requests import MOST_WORKLOADS, NOT_IN_FILES, SubmitRequest
from swarmlet.tokens.durations import length_of_time

_ID: Final = "0" * 16
_TOP_FIELDS: Final = ("app", "together", "workloads", "backup", "fleet", "logs")
_WHOLE: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,17})\Z")
_NUMBER: Final = re.compile(
    r"-?(?:0|[1-9][0-9]{0,17})?(?:\.[0-9]{1,18})?(?<=[0-9])(?:[eE][-+]?[0-9]{1,2})?\Z"
)
_THOUSANDTHS: Final = re.compile(r"([0-9]{1,9})ms\Z")
_MEGABYTES: Final = {name: size / 10**6 for name, size in SIZES.items() if name[0] in "mgt"}
#: An option of ``run``, which the coordinator's sentences name beside a field.
_OPTION: Final = re.compile(r" \((?:--[a-z-]+|after --|IMAGE)\)")

#: Fields that are planned: what cannot be done yet, and what can be done instead.
LATER: Final[Mapping[str, str]] = {
    "disk": "reserving disk space is not supported yet: remove this field",
    "stop_after": (
        "this field is not supported yet; on_partition: stop stops the workload when its node loses contact "
        "with the cluster"
    ),
    "replace_after": "this field is not supported yet; the cluster replaces lost replicas automatically",
}
#: Fields that only a file has: what they name is brought before the cluster is asked for anything.
BROUGHT: Final = ("source", "requirements", "python_version")
#: What the same is called elsewhere.
_MEANT: Final[Mapping[str, str]] = {
    "args": "command",
    "check": "health",
    "cmd": "command",
    "cpu": "resources: {cpu: 1}",
    "dependencies": "requirements",
    "entrypoint": "container: {entrypoint: [./start.sh]}",
    "environment": "env",
    "healthcheck": "health",
    "hostname": "container: {hostname: mail.example.com}",
    "initContainers": "before",
    "instances": "replicas",
    "interval": "every",
    "limits": "resources",
    "memory": "resources: {memory: 256m}",
    "on": "where",
    "packages": "requirements",
    "parallelism": "max_unavailable",
    "path": "http",
    "scale": "replicas",
    "strategy": "order",
    "timeout": "deadline",
    "tmpfs": "scratch",
    "type": "mode",
    "variables": "env",
    "workdir": "container: {directory: /app}",
    "working_dir": "container: {directory: /app}",
}


class FileRequests(NamedTuple):
    """The requests in a file."""

    app: str
    workloads: tuple[SubmitRequest, ...]
    fleet: FleetSettings | None = None


def parse_workloads(root: Value) -> tuple[FileRequests, list[Fault]]:
    """Return the workloads of a file, and its faults."""
    if not isinstance(root.content, dict):
        return FileRequests("", ()), [root.fault("the file must begin with  workloads:  or  app:")]
    faults = [entry.fault(_no_top_field(name)) for name, entry in root.content.items() if _is_unknown(name)]
    app = _text(root.content["app"], faults) if "app" in root.content else ""
    workloads = root.content.get("workloads")
    if workloads is None or not isinstance(workloads.content, dict) or not workloads.content:
        place = root if workloads is None else workloads
        if not faults or workloads is not None:
            is_map = workloads is None or isinstance(workloads.content, dict)
            problem = "no workload is defined" if is_map else "the value must be a mapping of names"
            # Compose's own key, if the file is one of Compose: then the names are often not indented.
            key = "services" if place.path == "services" else "workloads"
            faults.append(
                place.fault(f"{problem}: write  {key}: {{NAME: {{image: ...}}}}, or NAME indented below")
            )
        return FileRequests(app, ()), faults
    if problem := too_many(len(workloads.content)):
        return FileRequests(app, ()), [*faults, workloads.fault(problem)]
    together = root.content.get("together")
    if together is not None and _READERS[bool][0](_text(together, faults)) is not True:
        faults.extend(
            [] if _lowered(together) == "false" else [together.fault("the value must be true or false")]
        )
        together = None
    backup, fleet = backups.for_all(root.content.get("backup"), faults), _read_fleet(root, faults)
    together = root.content.get("fleet", together)
    defaults = {"together": together and together._replace(content={}), "logs": root.content.get("logs")}
    entries = {
        name: backups.with_backup(_with_defaults(entry, defaults), backup)
        for name, entry in workloads.content.items()
    }
    count_workloads(entries.values(), Budget())
    read = [_workload(name, entry, app, faults) for name, entry in entries.items()]
    requests = tuple(entry for entry in read if entry is not None)
    if len(requests) == len(read):
        for fault in sharing_faults(requests, app):
            place = _at(workloads.content[fault.workload], ("volumes", fault.position))
            faults.append(place.fault(fault.detail))
        for name, awaited, detail in find_order_faults(requests):
            faults.append(_at(entries[name], ("after", awaited)).fault(detail))
    faults.extend(_published_twice(requests, workloads.content))
    for name, field, detail in list_backup_conflicts(requests if app else ()):
        faults.append(_at(entries[name], ("backup", field)).fault(detail))
    return FileRequests(app, requests, fleet), list(dict.fromkeys(faults))


def _published_twice(requests: Iterable[SubmitRequest], workloads: Mapping[str, Value]) -> Iterator[Fault]:
    """Yield a fault for each port of the coordinator that two workloads publish."""
    holders: dict[tuple[int, bool], tuple[str, Value]] = {}
    for request in requests:
        for position, port in enumerate(request.ports):
            if not port.publish:
                continue
            place = _at(workloads[request.name], ("ports", position))
            name, first = holders.setdefault((port.publish, port.is_udp), (request.name, place))
            if name != request.name:
                detail = (
                    f"port {port.publish} is already published for {name} in line {first.line}: choose "
                    "another port"
                )
                yield place.fault(detail)


def _with_defaults(workload: Value, defaults: Mapping[str, Value | None]) -> Value:
    """Return a workload with the fields that the top of its file sets for all, unless it has its own."""
    if not isinstance(workload.content, dict):
        return workload
    lacking = {name: one for name, one in defaults.items() if one and name not in workload.content}
    return workload._replace(content={**workload.content, **lacking})


def _read_fleet(root: Value, faults: list[Fault]) -> FleetSettings | None:
    """Return what makes an app a fleet; ``None`` without that, or after adding its faults to ``faults``."""
    if (value := parts_of(root).get("fleet")) is None:
        return None
    found: list[Fault] = []
    decoded = _struct(body.limited(FleetSettings), value, found)
    found = found or [*_beyond_limits(FleetSettings, decoded, value)]
    if "app" not in parts_of(root):
        found.append(value.fault("a fleet needs a name: write  app: NAME  at the top of the file"))
    faults += found
    return None if found else decoding.convert(decoded, FleetSettings)


def _is_unknown(name: str) -> bool:
    return name not in _TOP_FIELDS and (name == "x-fleet" or not name.startswith("x-"))


def _no_top_field(name: str) -> str:
    if name in {"apiVersion", "kind", "metadata", "spec"}:
        return (
            "this is a Kubernetes manifest; a deploy file for  stratoswarm deploy  has the keys app and "
            "workloads"
        )
    return _unknown(name, _TOP_FIELDS)


def _workload(name: str, value: Value, app: str, faults: list[Fault]) -> SubmitRequest | None:
    """Return the request for one workload, or ``None`` after adding its faults to ``faults``."""
    if not isinstance(value.content, dict):
        faults.append(value.fault("the value must be a mapping, such as {image: ...}"))
        return None
    found: list[Fault] = []
    value = value._replace(content=with_domains(value.content, found))
    fields = _with_replicas(dict(parts_of(value)), found)
    decoded = _struct(body.limited(SubmitRequest), value._replace(content=fields), found)
    decoded.setdefault("mode", "cron" if "schedule" in fields else "service")
    if "kind" not in fields:
        decoded["kind"] = "container" if "image" in fields else "process"
    faulty_paths = {fault.path for fault in found}
    found += (
        fault for fault in _beyond_limits(SubmitRequest, decoded, value) if fault.path not in faulty_paths
    )
    if not found and not {"image", "command"} & fields.keys():
        found.append(value.fault("the workload must have an image, a command or a source"))
    valid = decoded if not found else _without_faulty(decoded, value, found)
    request = with_domain_ports(decoding.convert({"kind": "process", **valid, "name": name}, SubmitRequest))
    # A workload with faulty fields gets only those contradictions that concern its other fields.
    reported = {value.path, *(fault.path for fault in found)} if found else set()
    found += [fault for fault in contradictions(request, value, app) if fault.path not in reported]
    faults.extend(found)
    return None if found else request


def _with_replicas(fields: dict[str, Value], faults: list[Fault]) -> dict[str, Value]:
    """Return the fields with ``count`` of a batch as ``replicas``."""
    if "count" in fields and "replicas" not in fields:
        if _lowered(fields.get("mode")) == "batch":
            fields["replicas"] = fields.pop("count")
        else:
            faults.append(
                fields.pop("count").fault("this field is only for mode: batch; use replicas instead")
            )
    return fields


def _without_faulty(decoded: dict[str, Any], value: Value, faults: Iterable[Fault]) -> dict[str, Any]:
    """Return the decoded fields that have no fault."""
    below = (fault.path.removeprefix(f"{value.path}.") for fault in faults)
    faulty = {_written(re.split(r"[.[]", path)[0].removeprefix("x-")) for path in below}
    # The key of a Compose file may have another name than its field.
    return {
        field: content
        for field, content in decoded.items()
        if _written(field) not in faulty
        and not any(body.faults(SubmitRequest, {"kind": "process", field: content}))
    }


def contradictions(request: SubmitRequest, value: Value, app: str) -> Iterator[Fault]:
    """Yield what cannot be true together, or is refused for another reason, each where it stands.

    Args:
        request: A workload whose fields are each well.
        value: Where it stands.
        app: Its application.
    """
    try:
        workload_spec(request, _ID, app)
    except SwarmletError as refusal:
        faults = [
            _at(value, fault.field.split(".")).fault(_OPTION.sub("", fault.detail))
            for fault in refusals(request)
        ]
        yield from faults or [value.fault(refusal.fields["detail"])]


def _beyond_limits(kind: type[msgspec.Struct], decoded: dict[str, Any], value: Value) -> Iterator[Fault]:
    """Yield the faults of the fields ``decoded``, each at its place below ``value``."""
    for fault in body.faults(kind, decoded):
        missing = f"{_written(str(fault.path[-1]))} is missing: " if fault.is_missing else ""
        yield _at(value, fault.path).fault(f"{missing}the value must be {fault.takes}")


def _at(value: Value, path: Iterable[str | int]) -> Value:
    """Return the value at ``path`` of a request, or the innermost part of ``path`` that the file has."""
    for name in path:
        if isinstance(value.content, list) and isinstance(name, int):
            value = value.content[name]
            continue
        if isinstance(value.content, list) and str(name).isdecimal():
            value = value.content[int(name)]
            continue
        children = value.content if isinstance(value.content, dict) else {}
        written = next((key for key in children if _written(key) == _written(str(name))), None)
        if written is None:
            break
        value = children[written]
    return value


# ---- by the types of a request


def _struct(kind: type[msgspec.Struct], value: Value, faults: list[Fault]) -> dict[str, Any]:
    """Return the fields of a map as a request has them; what is wrong is added to ``faults``."""
    known = {name: field.type for name, field in body.list_fields(kind).items()}
    also_known: tuple[str, ...] = ()
    if kind is body.limited(SubmitRequest):
        known = {name: hint for name, hint in known.items() if name not in NOT_IN_FILES}
        also_known = (*BROUGHT, "domain")
    elif kind is body.limited(Domain):
        del known["implied"]
    decoded: dict[str, Any] = {}
    if not isinstance(value.content, dict):
        faults.append(
            value.fault(f"the value must be a mapping with the fields {', '.join(map(_written, known))}")
        )
        return decoded
    for name, entry in value.content.items():
        field = next((name + end for end in ("", "_s", "_mb") if name + end in known), None)
        if field is None and len(faults) >= MOST_FAULTS:
            faults.append(entry.fault("unknown field"))
        elif field is None:
            later = LATER.get(_written(name))
            faults.append(entry.fault(later or _unknown(name, (*map(_written, known), *also_known))))
        elif field in decoded:
            faults.append(entry.fault(f"{_written(field)} and {field} mean the same: remove one of them"))
        else:
            read = _as_written(field) if field != name else None
            decoded[field] = _field(known[field], entry, faults, read)
    return decoded


def count_workloads(workloads: Iterable[Value], budget: Budget, lists: Iterable[str] = ()) -> None:
    """Count workloads or services before any is read; ``lists`` are keys whose entries take much work.

    Raises:
        TooLargeError: One is too large, or all are together.
    """
    for workload in workloads:
        if spend_on(workload, budget) > MOST_OF_WORKLOAD:
            text = f"the workload has more than {MOST_OF_WORKLOAD} values: put large data into a file"
            raise TooLargeError(text, workload.line, workload.path)
        for value in filter(None, map(parts_of(workload).get, lists)):
            entries = len(value.content) if isinstance(value.content, list | dict) else 1
            budget.spend(values=VALUES_OF_ENTRY * min(entries, MOST_ENTRIES))
            if entries > MOST_ENTRIES:
                text = (
                    f"the workload has more than {MOST_ENTRIES} file entries: list folders instead of "
                    "single files, or split the workload"
                )
                raise TooLargeError(text, value.line, value.path)


def too_many(count: int) -> str:
    """Return why one file cannot have that many workloads; empty if it can."""
    problem = f"the file has {count} workloads, but the limit is {MOST_WORKLOADS}: split it into several apps"
    return problem if count > MOST_WORKLOADS else ""


def _written(field: str) -> str:
    """Return the name of a field whose values have a unit."""
    return re.sub(r"_(s|mb)\Z", "", field)


def _unknown(name: str, known: tuple[str, ...]) -> str:
    near = _MEANT.get(name, "")
    if not near or (near.isidentifier() and near not in known):
        near = next(iter(difflib.get_close_matches(name[:60], known, n=1, cutoff=0.6)), "")
    meant = f"did you mean {near}?" if near else f"the valid fields are {', '.join(known)}"
    return f"unknown field; {meant}"


def _field(
    hint: Any, value: Value, faults: list[Fault], read: Callable[[str], float | None] | None = None
) -> Any:
    """Return a value as a request has it, its limits not yet checked."""
    kind, _ = body.core_of(hint)
    if get_origin(kind) is tuple:
        return _list(get_args(kind)[0], value, faults)
    if get_origin(kind) is dict:
        return _map(get_args(kind)[1], value, faults)
    if issubclass(kind, msgspec.Struct):
        short = SHORT.get(kind) if isinstance(value.content, str) else None
        return _struct(kind, value, faults) if short is None else _in_short(short, value, faults)
    text = _text(value, faults)
    if kind is str or value.content is None:
        return text
    if issubclass(kind, enum.Enum):
        return _choice(kind, value, text, faults)
    reader, example = (read, "") if read else _READERS[kind]
    decoded = reader(text)
    if decoded is None:
        faults.append(value.fault(example.format(text[:40]) or _no_unit(value, text)))
    if kind is int and isinstance(decoded, float) and decoded.is_integer():
        decoded = int(decoded)
    return decoded


def _in_short(short: Callable[[str], msgspec.Struct], value: Value, faults: list[Fault]) -> dict[str, Any]:
    """Return what is written as Docker has it, such as ``8080:80``."""
    try:
        fields = msgspec.structs.asdict(short(str(value.content)))
    except ValueError as why:
        faults.append(value.fault(str(why)))
        return {}
    return {name: content for name, content in fields.items() if content is not msgspec.UNSET}


def _text(value: Value, faults: list[Fault]) -> str:
    if isinstance(value.content, str):
        return value.content
    if value.content is None:
        faults.append(value.fault('the value is missing; for an empty string, write ""'))
    else:
        faults.append(value.fault("expected a single value, but found a " + _shape(value)))
    return ""


def _shape(value: Value) -> str:
    return "list" if isinstance(value.content, list) else "map" if isinstance(value.content, dict) else "text"


def _list(item: Any, value: Value, faults: list[Fault]) -> list[Any]:
    """Return a list; of a command that is one text the words, as a shell would split them."""
    if isinstance(value.content, str):
        is_command = value.path.endswith(("command", "entrypoint"))
        return _words(value.content, value, faults) if is_command else [value.content]
    if not isinstance(value.content, list):
        faults.append(value.fault("the value must be a list, such as [a, b]"))
        return []
    return [_field(item, entry, faults) for entry in value.content]


def _words(command: str, value: Value, faults: list[Fault]) -> list[str]:
    command = pasted_text.restored_command(command)
    if option := pasted_text.dashed_option(command):
        dash = pasted_text.look_alike_in(option)
        detail = f"{option} begins with {dash}: type - or --, or put it in quotation marks"
        faults.append(value.fault(detail))
    if escape := pasted_text.web_escape(command):
        faults.append(
            value.fault(f"{escape} is an HTML escape: replace it with the character that it stands for")
        )
    try:
        return shell_words.split(command)
    except ValueError as wrong:
        faults.append(value.fault(str(wrong)))
        return []


def _map(item: Any, value: Value, faults: list[Fault]) -> dict[str, Any]:
    if not isinstance(value.content, dict):
        faults.append(value.fault("the value must be a mapping, such as {NAME: value}"))
        return {}
    return {name: _field(item, entry, faults) for name, entry in value.content.items()}


def _choice(kind: type[enum.Enum], value: Value, text: str, faults: list[Fault]) -> str:
    known = [str(member.value) for member in kind]
    name = text.lower()
    name = RESTARTS[name] if RESTARTS.get(name) in known else name
    if name in known:
        return name
    near = difflib.get_close_matches(name[:60], known, n=1)
    meant = f"did you mean {near[0]}?" if near else f"the valid values are {', '.join(known)}"
    faults.append(value.fault(f"unknown value {text[:40]!r}; {meant}"))
    return ""


# ---- how values are written


def _as_written(field: str) -> Callable[[str], float | None]:
    return seconds if field.endswith("_s") else megabytes


def seconds(text: str) -> float | None:
    """Return a length of time such as ``30s``, ``1h30m`` or ``500ms`` in seconds."""
    thousandths = _THOUSANDTHS.match(text)
    if thousandths:
        return int(thousandths[1]) / 1000
    try:
        return float(length_of_time(text))
    except SwarmletError:
        return None


def megabytes(text: str) -> int | None:
    """Return a size such as ``256m``, ``1.5g`` or ``1Gi`` in megabytes."""
    size = in_units(text, _MEGABYTES)
    return None if size is None else int(size)


def _no_unit(value: Value, text: str) -> str:
    name = value.path.rpartition(".")[2]
    if name in {"memory", "disk", "size"}:
        return f"{text[:40]!r} is not a size: write {text if text.isdigit() else 256}m or 1g"
    number = text if text.isdigit() else "30"
    return f"{text[:40]!r} is not a duration: write {number}s, 5m or 1h"


def _whole(text: str) -> int | None:
    if _WHOLE.match(text):
        return int(text)
    number = _number(text)  # programs write 2.0 for 2
    return int(number) if number is not None and number.is_integer() and abs(number) < 2**53 else None


def _number(text: str) -> float | None:
    return float(text) if text and _NUMBER.match(text) else None


def _lowered(value: Value | None) -> str:
    return value.content.lower() if value is not None and isinstance(value.content, str) else ""


#: What may be written as one text.
SHORT: Final[Mapping[type, Callable[[str], msgspec.Struct]]] = {
    body.limited(Port): published,
    body.limited(Volume): volume_of,
    body.limited(Folder): folder_of,
}
_READERS: Final[Mapping[type, tuple[Callable[[str], Any], str]]] = {
    int: (_whole, "{!r} is not a whole number such as 3"),
    float: (_number, "{!r} is not a number such as 0.5"),
    bool: (lambda text: TRUTH.get(text.lower()), "{!r} is neither true nor false"),
}
