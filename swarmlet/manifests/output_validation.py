"""Finds outputs that no node could keep, before their task has run. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from swarmlet.manifests.contradictions import FieldFault
from swarmlet.model.outputs import overlap, place_of
from swarmlet.model.paths import is_in
from swarmlet.model.spec import Isolation, Mode
from swarmlet.model.steps import disk_scratch
from swarmlet.model.workload import RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest

#: Directories of every container that end with its program.
_IN_MEMORY: Final = ("/dev", "/proc", "/run", "/sys")


def output_faults(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield a refusal for each fault of ``outputs`` and ``outputs_keep_s``."""
    if not request.outputs:
        if request.outputs_keep_s:
            detail = "outputs_keep (--outputs-keep) is for outputs, and there are none"
            yield FieldFault("outputs_keep_s", detail, "name the files in  outputs  (--outputs PATH)")
        return
    if request.mode not in {None, Mode.BATCH} or request.restart is RestartPolicy.ALWAYS:
        detail = "outputs (--outputs) is for tasks that end, and this continues"
        yield FieldFault("outputs", detail, "mode: batch; other workloads keep their files in volumes")
    for number, path in enumerate(request.outputs):
        other = next((one for one in request.outputs[:number] if overlap(place_of(one), place_of(path))), "")
        repeated = (f"which overlaps {other[:80]!r}", "name each file or folder once") if other else None
        if fault := _wrong_form(path, request) or _wrong_place(path, request) or repeated:
            yield FieldFault(
                f"outputs.{number}", f"outputs (--outputs) has {path[:80]!r}, {fault[0]}", fault[1]
            )


def _wrong_form(path: str, request: SubmitRequest) -> tuple[str, str] | None:
    """Return why a text is no path of an output, with advice."""
    if place_of(path) == "/" or ".." in path.split("/") or any(ord(letter) < 32 for letter in path):
        return (
            "which is not a file or folder below the task's directory",
            "write model.pt, or out for a folder",
        )
    if "*" in path or "?" in path:
        return "and patterns are not expanded", "write the files into one folder, and name that"
    if path.startswith("~/") or (path.startswith("/") and not request.kind.needs_engine):
        return "which is not relative to the task's directory", "write model.pt, or out for a folder"
    return None


def _wrong_place(path: str, request: SubmitRequest) -> tuple[str, str] | None:
    """Return why an output would not be there at the end of its task, with advice."""
    place, volumes = place_of(path), [place_of(volume.path) for volume in request.volumes]
    if not request.kind.needs_engine:
        is_shared = any(overlap(place, volume) for volume in volumes)
        return ("which overlaps a volume", "write it beside the volume") if is_shared else None
    on_disk = [*volumes, *map(place_of, disk_scratch(request))]
    is_read_only = request.isolation is Isolation.STRICT or (
        request.container and request.container.read_only
    )
    advice = "write it into a directory of  scratch  that  container: {scratch_on_disk: [...]}  names too"
    if not path.startswith("/"):  # the image has the working directory
        return (
            ("and the container may write only to memory", advice) if is_read_only and not on_disk else None
        )
    if any(overlap(place, place_of(folder.path)) for folder in request.folders or ()):
        return "which overlaps a folder of the node", "write it beside the folder"
    in_memory = is_read_only or any(is_in(place, place_of(one)) for one in (*_IN_MEMORY, *request.scratch))
    if in_memory and not any(is_in(place, folder) for folder in on_disk):
        return "which is not on disk, and ends with the container", advice
    return None
