"""Decides what a start does to a volume that follows a deployed folder. Pure.

Each entry is treated as a single file is (``single_files.py``): it follows the deployments until a program
changes it. The note of what was deployed lies outside the volume, where no program sees it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from swarmlet.model.folder_listing import Entries, Form, Found, Listed, Rights, is_alike
from swarmlet.model.names import few
from swarmlet.model.spec import Access, Volume
from swarmlet.model.volume_paths import FILE_KEPT
from swarmlet.workloads.resources.single_files import FileState, User, access_for, compared, mapped

#: The most workloads, and the most requests to overwrite, that a note remembers.
_REMEMBERED: Final = 64
_NAMED: Final = 5


class Use(NamedTuple):
    """How a workload last started with a folder: its user as ``UID:GID``, and the digest that it brought."""

    user: str
    writes: bool
    digest: str = ""


class Note(msgspec.Struct, frozen=True, omit_defaults=True):
    """The deployed state of a folder.

    Attributes:
        entries: What deployments have brought.
        inherited: The entries that were there before the first note; no deployment removes them unasked.
        conflicts: The entries that lack their deployed state.
        is_held: Whether all changes wait for the end of those conflicts.
        uses: The workloads that have the volume, by name, the latest last.
        overwritten: The requests to overwrite that are done.
    """

    entries: Entries = msgspec.field(default_factory=dict)
    inherited: frozenset[bytes] = frozenset()
    conflicts: tuple[bytes, ...] = ()
    is_held: bool = False
    uses: dict[str, Use] = msgspec.field(default_factory=dict)
    overwritten: tuple[str, ...] = ()

    def used(self, workload: str, use: Use, overwrite: str) -> Note:
        """Return the note after a start of a workload."""
        others = [item for item in self.uses.items() if item[0] != workload][-_REMEMBERED:]
        done = tuple(dict.fromkeys(filter(None, (*self.overwritten, overwrite))))
        return replace(self, uses=dict([*others, (workload, use)]), overwritten=done[-_REMEMBERED:])


class Edit(NamedTuple):
    """The exchange of one entry of a volume; ``None`` stands for none."""

    path: bytes
    old: Listed | None
    new: Listed | None


class Merge(NamedTuple):
    """The edits of a volume in their order; the rest is as in :class:`Note`."""

    edits: tuple[Edit, ...] = ()
    conflicts: tuple[bytes, ...] = ()
    is_held: bool = False


def read_note(data: bytes) -> Note | None:
    """Return a note; ``None`` for a missing or damaged one, which lets all files count as data."""
    try:
        return msgspec.msgpack.decode(data, type=Note)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None


def restored_note(restored: bytes, present: bytes) -> bytes:
    """Return the note of a restored volume, which no request to overwrite that is done applies to again."""
    note, later = read_note(restored), read_note(present)
    if later is None or not later.overwritten:
        return restored
    note = note or Note()
    return msgspec.msgpack.encode(replace(note, overwritten=(*note.overwritten, *later.overwritten)))


def for_users(entries: Entries, uses: Iterable[Use], *, maps_root: bool) -> Entries:
    """Return entries with other owners and modes where users could not use them with those of the disk."""
    others = sorted(
        {use._replace(digest="") for use in uses if not User(use.user).is_root}, key=_writers_first
    )
    return {
        path: replace(entry, rights=entry.rights and _rights(entry.rights, entry.form, others, maps_root))
        for path, entry in entries.items()
    }


def _writers_first(use: Use) -> tuple[bool, str]:
    return not use.writes, use.user


def _rights(rights: Rights, form: Form, uses: list[Use], maps_root: bool) -> Rights:
    access = mapped(Access(*rights), maps_root=maps_root)
    for use in uses:
        user = User(use.user)
        uid, gid = user.ids or (None, None)
        needed = access.mode >> 6 & (0o7 if use.writes else 0o5)
        granted = access.mode >> (6 if uid == access.uid else 3 if gid == access.gid else 0)
        if form is Form.LINK or not needed & ~granted:
            continue
        if use is uses[0] and user.ids:
            access = access_for(user, access)
        else:
            access = replace(access, mode=access.mode | needed * 0o011)
    return access.mode, access.uid, access.gid


def changed_paths(note: Note, wanted: Entries, *, overwrites: bool) -> list[bytes]:
    """Return the paths that a merge has to know: those that the owner changed, and the folders above them."""
    paths = {
        path
        for path in note.entries.keys() | wanted.keys()
        if _differs(note.entries.get(path), wanted.get(path))
    }
    paths.update(note.conflicts if overwrites else ())
    return sorted(paths.union(*map(_above, paths)))


def _differs(before: Listed | None, after: Listed | None) -> bool:
    return not is_alike(before, after) or _has_new_rights(before, after)


def _has_new_rights(before: Listed | None, after: Listed | None) -> bool:
    return bool(before and after and before.rights and after.rights and before.rights != after.rights)


def _above(path: bytes) -> Iterator[bytes]:
    while path := path.rpartition(b"/")[0]:
        yield path


def is_old_copy(wanted: Entries, found: Mapping[bytes, Found]) -> bool:
    """Return whether a volume without a note has files of its folder, so that nobody knows which is newer."""
    return any(entry.form is Form.FILE and found[path].entry for path, entry in wanted.items())


def inherited(note: Note, wanted: Entries, found: Mapping[bytes, Found]) -> Note:
    """Return the first note of a volume that stays as it is."""
    conflicts = (path for path in sorted(wanted) if not is_alike(wanted[path], found[path].entry))
    return replace(note, entries=wanted, inherited=frozenset(wanted), conflicts=tuple(conflicts))


def merge(note: Note, wanted: Entries, found: Mapping[bytes, Found], *, overwrites: bool) -> Merge:
    """Return the edits that bring the owner's changes; ``found`` has the volume's :func:`changed_paths`.

    A conflict in a file that is no text holds all edits back: the files of a database belong together.
    """
    edits, conflicts = dict[bytes, Edit](), list[bytes]()
    forced = frozenset(note.conflicts if overwrites else ())
    if overwrites:  # a file or a link may stand where their folders were
        forced |= {above for path in found.keys() & wanted.keys() for above in _above(path)}
    for path in sorted(found):
        before, after, there = note.entries.get(path), wanted.get(path), found[path].entry
        if any(above in edits and not _is_folder(edits[above].old) for above in _above(path)):
            there = None  # its folder is new
        if is_alike(before, after) and path not in forced:
            if after and there and there.form is after.form and _has_new_rights(before, after):
                edits[path] = Edit(path, there, replace(there, rights=after.rights))
            continue
        is_data = after is None and path in note.inherited
        state = compared(
            is_deployed=is_alike(there, after),
            is_untouched=overwrites or there is None or (is_alike(there, before) and not is_data),
        )
        if state is None or (state is FileState.CURRENT and _has_new_rights(before, after)):
            edits[path] = Edit(path, there, _successor(before, after, there))
        elif state is FileState.WRITTEN and (after or not _is_folder(there)):
            conflicts.append(path)
    if any(
        found[path].is_binary and not is_alike(found[path].entry, note.entries.get(path))
        for path in conflicts
    ):
        return Merge((), tuple(conflicts), is_held=True)
    return Merge(_in_order(edits, wanted, found), tuple(conflicts))


def _is_folder(entry: Listed | None) -> bool:
    return entry is not None and entry.form is Form.FOLDER


def _successor(before: Listed | None, after: Listed | None, there: Listed | None) -> Listed | None:
    """Return a new entry; it keeps the owner and the mode of the old one, unless others were deployed."""
    if after and there and there.form is after.form and not _has_new_rights(before, after):
        return replace(after, rights=there.rights)
    return after


def _in_order(edits: dict[bytes, Edit], wanted: Entries, found: Mapping[bytes, Found]) -> tuple[Edit, ...]:
    """Return removals from the deepest on, then the rest, with the folders that programs have removed."""
    needed = {above for edit in edits.values() if edit.new for above in _above(edit.path)}
    folders = {path: Edit(path, None, wanted.get(path)) for path in needed if found[path].entry is None}
    ordered = [edit for _, edit in sorted((folders | edits).items())]
    return (*(edit for edit in reversed(ordered) if not edit.new), *(edit for edit in ordered if edit.new))


def merged(note: Note, wanted: Entries, done: Merge, failed: Collection[Edit]) -> Note:
    """Return the note after a merge. An edit in conflict is tried again; a file that stays becomes data."""
    conflicts = {*done.conflicts, *(edit.path for edit in failed if edit.new or not _is_folder(edit.old))}
    waiting = wanted.keys() if done.is_held else conflicts
    entries = {
        path: entry for path in wanted if (entry := (note.entries if path in waiting else wanted).get(path))
    }
    return replace(
        note,
        entries=entries,
        inherited=note.inherited.intersection(entries),
        conflicts=tuple(sorted(conflicts)),
        is_held=done.is_held,
    )


def warning_of(note: Note, volume: Volume) -> str:
    """Return which files of a volume lack their deployed state, and how they get it; else nothing."""
    if not note.conflicts:
        return ""
    names = few([repr(path[-80:].decode(errors="replace"))[1:-1] for path in note.conflicts], _NAMED)
    rest = (
        ", and no other deployed changes are applied to this folder,"
        " because those files may be part of a database"
        if note.is_held
        else ""
    )
    return (
        f"{volume.path} {FILE_KEPT}: the program's own changes to {names} are kept{rest}. To discard them:"
        f"  stratoswarm deploy --overwrite {volume.name}  (with your other arguments)"
    )
