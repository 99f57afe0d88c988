"""Finds the volumes of an app whose place a shared folder would take, so that no data is hidden. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.manifests.compose.storage.host_paths import is_of_system
from swarmlet.manifests.compose.storage.mounts import Mount, Paths
from swarmlet.manifests.document import Fault
from swarmlet.manifests.losses import Loss, classify
from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.volume_paths import is_shortened, name_of
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import Chosen, Harmless

_KEEPS_VOLUME: Final = (
    "still uses its volume and the data in it, although a node now shares {paths}. To copy the data into "
    "the host folder and switch to that folder, deploy with  --use-shared"
)
_WOULD_HIDE: Final = (
    "the host folder {path} would hide the data in the volume {volume}, which {service} has used. To copy "
    "the data into the folder, deploy with  --use-shared  or, to leave the data in the volume, with  "
    "--use-shared --no-copy {path}"
)
_HIDES_NESTED: Final = (
    "the host folder {path} does not contain the data of the volume {volume}, which is now mounted at {at}. "
    "To move that data before you make this change, mount the exact folder where the data belongs at {at}, "
    "share that folder too, and deploy with  --use-shared  once. To continue without that data, deploy "
    "with  --use-shared --no-copy {path}"
)
_HIDES_FILE: Final = (
    "the host folder {path} does not contain what the app has written to {at}, which is in the volume "
    "{volume}. Copy that file into the folder with  stratoswarm cp {service}:{at} FILE  and then deploy "
    "with  --use-shared --no-copy {path}  to use the folder"
)
_LACKS_NESTED: Final = (
    "does not get the data that the app had at {at}, which stays in the volume {volume}. To use that data,"
    " put the earlier entry back into the file"
)
_KEPT_BY_OTHERS: Final = (
    "does not see the files that {apps} wrote to {path}, because those files are still in a volume. To copy "
    "them into the host folder, deploy {apps} with  --use-shared"
)


class SharedLater(NamedTuple):
    """The copies that ``--use-shared`` makes, and the notices and faults without that option."""

    copies: tuple[FolderCopy, ...]
    notices: list[Loss]
    faults: list[Fault]


def shared_later(
    mounts: Mapping[str, Sequence[Mount]], names: Mapping[str, str], paths: Paths, app: str
) -> SharedLater:
    """Return what becomes of such volumes; ``names`` has the volume name of each source.

    A volume stays in use as long as the file names the path that it was made for. Another path at its place
    is refused, and so is its own path after a time without it: the folder may have newer data by then.
    """
    copies, kept, faults = list[FolderCopy](), dict[str, Mount](), list[Fault]()
    unsure = list[Fault]()
    for service, own in mounts.items():
        for mount in (one for one in own if one.is_path and not one.is_beside):
            path, name = paths.whole(mount.source), names[mount.source]
            if copy := paths.shared_later(app, path, name):
                kept.setdefault(path, mount)
                unsure += (
                    _moved(copy, mount, paths.volumes_at(app, service)) if path not in paths.no_copy else ()
                )
            elif copy := paths.replaced(app, service, mount.target, path) or paths.left_volume(
                app, path, name
            ):
                why = _WOULD_HIDE.format(path=copy.host_path, volume=copy.volume, service=service)
                faults.append(mount.where.fault(why))
            copies += [copy] if copy else []
    notice = _KEEPS_VOLUME.format(paths=few(sorted(kept), 5))
    notices = [classify(Harmless.AS_BEFORE, kept[min(kept)].where.fault(notice))] if kept else []
    if paths.uses_shared:
        notices, faults = [], unsure
    nested = _nested(mounts, names, paths, app, {copy.volume for copy in copies})
    found = tuple(dict.fromkeys((*copies, *nested.copies)))
    notices += [*nested.notices, *_kept_by_others(mounts, names, paths, app)]
    return SharedLater(found, notices, faults + nested.faults)


def _kept_by_others(
    mounts: Mapping[str, Sequence[Mount]], names: Mapping[str, str], paths: Paths, app: str
) -> Iterator[Loss]:
    """Yield a loss for each shared folder for which another app still writes to a volume."""
    sources = {one.source: one for own in mounts.values() for one in own if one.is_path and not one.is_beside}
    for source, mount in sources.items():
        path = paths.whole(source)
        if paths.lent(app, path, names[source]) and (others := sorted(paths.apps_with_volume(path) - {app})):
            yield classify(
                Harmless.STATE if paths.uses_shared else Chosen.WITHOUT,  # one of them has to move first
                mount.where.fault(_KEPT_BY_OTHERS.format(apps=few(others, 5), path=path)),
            )


def _moved(copy: FolderCopy, mount: Mount, before: Mapping[str, str]) -> list[Fault]:
    """Refuse to copy a volume that gets a new target, if its shortened name may stand for another path."""
    places = [at for at, volume in before.items() if volume == copy.volume and is_shortened(volume)]
    if not places or from_root(mount.target) in places:
        return []
    return [mount.where.fault(_HIDES_NESTED.format(path=copy.host_path, volume=copy.volume, at=places[0]))]


def _nested(
    mounts: Mapping[str, Sequence[Mount]], names: Mapping[str, str], paths: Paths, app: str, copied: set[str]
) -> SharedLater:
    """Return what becomes of volumes whose mount gives way to a wider or a narrower one.

    Under Compose the files would stay. Here nobody knows where they belong, so they are not copied: a shared
    folder is refused until ``--no-copy`` names it, and another path until ``--without volumes``.
    """
    every = [(service, mount) for service, own in mounts.items() for mount in own]
    of_paths = [(service, one) for service, one in every if one.is_path and not is_of_system(one.source)]
    found = [
        (service, one, *old) for service, one in of_paths for old in paths.overlapping(app, service, one)
    ]
    used = copied | {names.get(mount.source) or name_of(mount.target) for _, mount in every}
    used |= {
        name_of(one) for _, mount in (of_paths if found else ()) for one in paths.spellings(mount.source)
    }
    copies, notices, faults = list[FolderCopy](), list[Loss](), list[Fault]()
    for service, mount, owner, volume in (one for one in found if one[3].name not in used):
        folder = None if mount.is_beside else paths.lent(app, paths.whole(mount.source), names[mount.source])
        fields = {"volume": volume.name, "at": volume.path, "service": f"{app}/{service}"}
        if folder is None:
            notices.append(classify(Chosen.WITHOUT, mount.where.fault(_LACKS_NESTED.format(**fields))))
            continue
        copies.append(FolderCopy(owner, volume.name, folder.name, folder.path))
        if not (paths.uses_shared and folder.path in paths.no_copy):
            text = _HIDES_FILE if volume.file else _HIDES_NESTED
            faults.append(mount.where.fault(text.format(path=folder.path, **fields)))
    return SharedLater(tuple(copies), notices, faults)
