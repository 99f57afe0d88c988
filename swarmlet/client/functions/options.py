"""The options of ``map``, ``executor`` and ``each``."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from swarmlet.client.arguments import AnyPath, as_lines
from swarmlet.client.environment.places import Places, ProjectPaths, find_places, list_words, split_files
from swarmlet.client.environment.preparation import main_file
from swarmlet.client.functions.bytecode import Assigned, assigned_by
from swarmlet.client.functions.pickler import Notes
from swarmlet.client.functions.pickling import Function, function_of
from swarmlet.client.keywords import WorkerFields
from swarmlet.config.parse import near_miss
from swarmlet.errors import usage_error

#: The fields of a deploy file that workers take.
FIELDS: Final = tuple(WorkerFields.__annotations__)
#: What to write for the arguments of other libraries.
_MEANT: Final = {
    **{name: f'write  resources={{"{name}": ...}}' for name in ("cpu", "gpus", "memory")},
    "chunksize": "remove it: the chunk size adapts automatically to how long calls take",
    "initargs": "write  initializer=functools.partial(FUNCTION, ARGUMENTS)",
    "max_workers": "did you mean workers?",
}
#: The most workers of one call; each takes a thread and a connection here.
MOST_WORKERS: Final = 512


class WorkerOptions(NamedTuple):
    """What workers are started with.

    Attributes:
        workers: Their number; ``None`` for one on each core.
        initializer: What each calls first.
        requirements: Their packages; ``None`` for those of the program.
        is_json: Whether nothing that they send is unpickled.
        fields: Fields of a deploy file.
        assigned: The globals that the initializer assigns.
        places: Where the program is, with its ``files`` and ``outputs``.
        is_executor: Whether they are for an executor.
    """

    workers: int | None
    initializer: Function | None
    requirements: tuple[str, ...] | None
    is_json: bool
    fields: Mapping[str, Any]
    assigned: Assigned = Assigned()
    places: Places = Places()
    is_executor: bool = False

    def can_share(self, other: WorkerOptions) -> bool:
        """Return whether calls with other options may use the same workers."""
        return self.requirements == other.requirements and self.can_grow_to(other)

    def can_grow_to(self, other: WorkerOptions) -> bool:
        """Return whether they may, once these have further packages."""
        return self == other._replace(is_executor=self.is_executor, requirements=self.requirements)


def take_places(fields: Mapping[str, Any]) -> tuple[Places, dict[str, Any]]:
    """Return the places of this program, and the fields that are left for a request.

    Raises:
        SwarmletError: ``SWL-400``: a path in ``files`` or ``outputs`` is wrong.
    """
    named, moved = split_files(fields.get("files"))
    places = find_places(main_file(), named, list_words(fields.get("outputs")))
    places.refuse_unfit_outputs()
    left = {**fields, "files": moved, "outputs": None}
    return places, {name: value for name, value in left.items() if value is not None}


def worker_options(  # noqa: PLR0913, PLR0917 - the arguments of the methods
    method: str,
    workers: int | None,
    initializer: Callable[[], object] | None,
    requirements: AnyPath | Sequence[AnyPath] | None,
    results: str,
    fields: Mapping[str, Any],
) -> WorkerOptions:
    """Return the options for the arguments of a method.

    Raises:
        SwarmletError: ``SWL-400`` for a field that workers do not take, ``SWL-595`` for the initializer.
    """
    for name in sorted(fields.keys() - {*FIELDS}):
        own = (
            "initializer",
            "ordered",
            "progress",
            "repeat_slow",
            "requirements",
            "results",
            "retries",
            "timeout",
            "workers",
        )
        meant = "" if name in own else _MEANT.get(name) or near_miss(name, (*FIELDS, *own))
        raise usage_error(
            f"Swarm.{method} has no argument {name}", meant or f"help(Swarm.{method}) lists the arguments"
        )
    if workers is not None and workers > MOST_WORKERS:
        raise usage_error(f"{workers} workers are too many", f"use at most {MOST_WORKERS}")
    places, fields = take_places(fields)
    notes = Notes(ProjectPaths(places), assigned_by(initializer))
    first = None if initializer is None else function_of(initializer, notes, is_initializer=True)
    return WorkerOptions(
        workers,
        first,
        as_lines(requirements),
        results == "json",
        fields,
        notes.assigned,
        places,
        method == "executor",
    )
