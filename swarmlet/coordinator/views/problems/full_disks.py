"""Makes one problem of a coordinator's full disk, also if a node on that machine uses the same disk. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from swarmlet.coordinator.views.problems.symptoms import Stranded, Symptom, name_ailment, of_note
from swarmlet.model.node_conditions import Ailment
from swarmlet.model.notes import Note

_EFFECT: Final = (
    "workloads keep running, and you can still back them up and stop them, but other changes may fail"
)
_STEP: Final = "free some space on that disk"


def describe_own_disk(directory: str, node_uids: Iterable[str]) -> Note:
    """Return the note of a single coordinator's full disk; ``node_uids`` are the nodes on its machine."""
    summary = f"the coordinator's disk, which holds {directory}, is full"
    return Note("disk", summary, _EFFECT, _STEP, nodes=tuple(node_uids))


def describe_member_disk(name: str, effect: str, node_uids: Iterable[str]) -> Note:
    """Return the note of the full disk of one of several coordinators, with its ``effect`` on the group."""
    return Note(f"disk:{name}", f"the disk of the coordinator {name} is full", effect, nodes=tuple(node_uids))


def add_notes(found: Sequence[Symptom | Stranded], notes: Iterable[Note]) -> Iterator[Symptom | Stranded]:
    """Yield the symptoms of nodes, and those of notes.

    The note of a full disk replaces the same symptom of the nodes on its machine. It takes over the key of
    the first, because that node usually reports the disk earlier, and receivers were told of it then.
    """
    keys = {one.key for one in found if isinstance(one, Symptom)}
    replaced = set[str]()
    for note in notes:
        same = sorted(keys & {name_ailment(Ailment.FULL, uid) for uid in note.nodes} - replaced)
        replaced.update(same)
        yield of_note(note)._replace(key=same[0]) if same else of_note(note)
    yield from (one for one in found if not (isinstance(one, Symptom) and one.key in replaced))
