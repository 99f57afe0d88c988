"""``source``, ``files`` and the ``initial`` of volumes: from what a deploy file names to what nodes are told.

The first two become one list of what is brought, so the rest of the file is read as if it had named digests.
Pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Protocol

import msgspec

from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import parts_of
from swarmlet.model.spec import File

_SHAPES: Final = "write  files: {TARGET: PATH}, or  {TARGET: {content: text}}"
_PARTS: Final = frozenset({"file", "content", "executable"})
#: Parts that a Compose file adds for what is mounted read-only; they reach the request as they are.
_MOUNTED: Final = frozenset({"access", "listing"})
#: Where a folder's content lies that is the program itself.
_ITSELF: Final = "."


class FileSource(Protocol):
    """What is around a deploy file."""

    def path(self, name: str, target: str) -> File:
        """Return what a file or folder is; with no target it keeps its name.

        Raises:
            ValueError: It cannot be read, with the reason.
        """
        ...

    def text(self, content: str, target: str) -> File:
        """Return what a file with this text is."""
        ...


def resolved(root: Value, files: FileSource) -> tuple[Value, list[Fault]]:
    """Return a file in which each workload names its files by digest, and what is wrong with them."""
    faults: list[Fault] = []
    top = root.content if isinstance(root.content, dict) else {}
    workloads = top.get("workloads")
    if workloads is None or not isinstance(workloads.content, dict):
        return root, faults
    resolved_workloads = {
        name: _workload(workload, files, faults) for name, workload in workloads.content.items()
    }
    return root._replace(content={**top, "workloads": workloads._replace(content=resolved_workloads)}), faults


def _workload(value: Value, local_files: FileSource, faults: list[Fault]) -> Value:
    fields = dict(value.content) if isinstance(value.content, dict) else {}
    if "volumes" in fields and isinstance(fields["volumes"].content, list):
        volumes = [_volume(entry, local_files, faults) for entry in fields["volumes"].content]
        fields["volumes"] = fields["volumes"]._replace(content=volumes)
        value = value._replace(content=fields)
    source, files = fields.pop("source", None), fields.get("files")
    if source is None and files is None:
        return value
    rooted, brought = "image" in fields, list[Value]()
    if source is not None:
        program = _source(source, local_files, faults, rooted=rooted)
        if program is not None:
            brought.append(_told(source, program))
            if "command" not in fields and program.executable:
                fields["command"] = source._replace(content=[source._replace(content=f"./{program.path}")])
            elif "command" not in fields:
                faults.append(source.fault("add the command to run, such as  command: [./start.sh]"))
                fields["command"] = source._replace(content="?")
        else:
            fields.setdefault("command", source._replace(content="?"))
    for entry, target in _listed(files, faults):
        try:
            request = _file(entry, target.lstrip("/") if rooted else target, local_files, faults)
        except ValueError as wrong:
            faults.append(entry.fault(str(wrong)))
            continue
        if request is not None:
            brought.append(_told(entry, request))
    place = files or source or value
    fields["files"] = place._replace(content=brought)
    return value._replace(content=fields)


def _volume(volume: Value, local_files: FileSource, faults: list[Fault]) -> Value:
    """Return a volume that names its first content by digest."""
    fields = volume.content if isinstance(volume.content, dict) else {}
    initial = fields.get("initial")
    if initial is None:
        return volume
    try:
        request = local_files.path(str(initial.content), _ITSELF)
    except ValueError as wrong:
        faults.append(initial.fault(str(wrong)))
        request = None
    if request is not None and not request.unpack and "file" not in fields:
        faults.append(initial.fault("the value must be a folder, whose content is copied into a new volume"))
    rest = {name: entry for name, entry in fields.items() if name != "initial"}
    return volume._replace(content=rest if request is None else rest | {"initial": _told(initial, request)})


def _source(source: Value, local_files: FileSource, faults: list[Fault], *, rooted: bool) -> File | None:
    """Return the program of a workload, which lies in its working directory."""
    if rooted:
        faults.append(
            source.fault("an image already contains its program: use  files  to add files to the container")
        )
    elif not isinstance(source.content, str) or not source.content:
        faults.append(source.fault("the value must be a file or a folder, such as ./app"))
    else:
        try:
            request = local_files.path(source.content, "")
        except ValueError as wrong:
            faults.append(source.fault(str(wrong)))
        else:
            return msgspec.structs.replace(request, path=_ITSELF) if request.unpack else request
    return None


def _listed(files: Value | None, faults: list[Fault]) -> list[tuple[Value, str]]:
    """Return what is named, and where each is to lie; nowhere when it keeps its name."""
    if files is None or files.content is None:
        return []
    if isinstance(files.content, dict):
        return [(entry, target) for target, entry in files.content.items()]
    if isinstance(files.content, str):
        return [_short(files)]
    entries = []
    for entry in files.content:
        if isinstance(entry.content, str):
            entries.append(_short(entry))
        else:
            faults.append(entry.fault(f"the value must be a path: {_SHAPES}"))
    return entries


def _short(entry: Value) -> tuple[Value, str]:
    """Take ``PATH:TARGET`` apart; the path may begin with a drive of Windows and a backslash."""
    text = str(entry.content)
    start = 2 if text[1:3] == ":\\" else 0
    path, _, target = text[start:].partition(":")
    return entry._replace(content=text[:start] + path), target


def _file(entry: Value, target: str, local_files: FileSource, faults: list[Fault]) -> File | None:
    """Return one file.

    Raises:
        ValueError: It cannot be read, with the reason.
    """
    if isinstance(entry.content, str) and entry.content:
        return local_files.path(entry.content, target)
    parts: Mapping[str, Value] = entry.content if isinstance(entry.content, dict) else {}
    file, content = (parts[name].content if name in parts else None for name in ("file", "content"))
    if parts.keys() - _PARTS - _MOUNTED or isinstance(file, str) == isinstance(content, str):
        faults.append(entry.fault(f"the value must be a file or a string: {_SHAPES}"))
        return None
    request = (
        local_files.path(file, target) if isinstance(file, str) else local_files.text(str(content), target)
    )
    if "executable" in parts:
        request = msgspec.structs.replace(request, executable=parts["executable"].content == "true")
    return request


def _told(where: Value, file: File) -> Value:
    """Return a file as if the deploy file had said it so."""

    def said(one: object) -> Value:
        return Value(where.line, where.path, str(one).lower() if isinstance(one, bool) else str(one))

    parts = {key: said(one) for key, one in msgspec.to_builtins(file).items()}
    return Value(
        where.line, where.path, parts | {key: one for key, one in parts_of(where).items() if key in _MOUNTED}
    )
