"""From the volumes of a Compose file, folders and files among them, to volumes and files of ours. Pure."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import asdict

from swarmlet.manifests.compose.built_values import add_host_access, build_value
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.storage import host_paths
from swarmlet.manifests.compose.storage.in_place import obstacles
from swarmlet.manifests.compose.storage.mounts import LentPath, Mount, Paths, mount_of
from swarmlet.manifests.compose.storage.nested import PlacedPath, add_inner_mounts, list_apart
from swarmlet.manifests.compose.storage.shared_later import shared_later
from swarmlet.manifests.compose.storage.sources import in_one_spelling
from swarmlet.manifests.compose.storage.top_volumes import Consent, find_foreign, unshared
from swarmlet.manifests.compose.storage.volumes_from import with_volumes_from
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.files import PathKind
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import TRUTH, items_of, parts_of, text_of
from swarmlet.model.container_setup import ZONE_FILES
from swarmlet.model.folder_listing import MOST_ENTRIES
from swarmlet.model.folders import share_command, why_closed
from swarmlet.model.names import few, to_node_name
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.volume_paths import free_name, name_of, unique_name
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import Chosen, Harmless
from swarmlet.model.workload import MOST_VOLUMES

#: Endings of names that files have, and folders do not.
_FILE_NAME: Final = re.compile(
    r"\.(cer|cfg|cnf|conf|crt|css|csv|db|env|html|ini|js|json|jwk|key|lua|p12|pem|pfx|php|properties|py|sh|sql"
    r"|sqlite3?|toml|txt|xml|ya?ml)\Z"
)
#: Most folders that one notice names.
_NAMED: Final = 5
#: Notices about one volume, and about several.
_IS_PARTIAL: Final = (
    "is copied without {names}. If the app needs those files, move {whole} to the app's node, share the "
    "folder there with  swarmlet share  and use its absolute path in this file"
)
_ARE_MISSING: Final = (
    "is empty: {paths} does not exist on this machine, or contains no files",
    "and other mounts are empty: {paths} do not exist on this machine, or contain no files",
)
_ARE_UNLENT: Final = (
    "starts as an empty volume that other apps cannot see. To use the host folder {paths} instead, {share}",
    (
        "and other mounts start as empty volumes that other apps cannot see. To use the host folders "
        "instead, {share}"
    ),
)
_ARE_UNSEEN: Final = (
    "is a volume, so the app does not see the files in {paths}. To use that host folder instead, {share}",
    (
        "and other mounts are volumes, so the app does not see the files in {paths}. To use these host "
        "folders, {share}"
    ),
)
_SHARE: Final = "run  {command}  on the app's node, and then deploy with  --use-shared"
_SHARE_WHOLE: Final = (
    "replace ~ with the absolute path, run  swarmlet share PATH  on the app's node, and deploy with  "
    "--use-shared"
)
_ADOPT: Final = "run it once like that with Docker Compose, and then run  stratoswarm deploy --adopt"
_IS_UNLISTED: Final = f"the folder has more than {MOST_ENTRIES} files, or a file that cannot be read"
_IS_UNFOLLOWED: Final = (
    "will not receive later changes to {path}, because {why}. To copy a changed file, run  {copy}"
)
_IS_UNMOUNTED: Final = (
    "is copied without its file owners and permissions, and root can write to the copy: {why}"
)
_IS_NOT_SHARED: Final = (
    "is copied into a volume, so the app's changes do not reach the host folder {folder}. To change that, "
    "mount the folder instead of the file"
)
#: Folders of a device whose files no service expects to find.
_TEMPORARY: Final = ("/tmp", "/var/tmp", "/var/cache", "/run", "/var/run")  # noqa: S108 - not used here


_NO_CONSENT: Final = Consent()


class Placed(NamedTuple):
    """The fields of workloads with their volumes and files; ``lost`` is not kept, ``faults`` cannot be.

    ``named`` has the first user of each volume of the whole project: of all that have a source. ``spare`` has
    the faults of entries that hold no data of a service, each with whether the entry is a part of the device.
    ``shared_later`` has the volumes whose place a shared folder would take.
    """

    workloads: dict[str, Value]
    lost: list[Loss]
    faults: list[Fault]
    named: Mapping[str, str]
    spare: Mapping[Fault, bool]
    shared_later: tuple[FolderCopy, ...]


def placed(
    workloads: Mapping[str, Value],
    volumes: Mapping[str, Value],
    paths: Paths,
    app: str = "",
    consent: Consent = _NO_CONSENT,
) -> Placed:
    """Return workloads with volumes and files of ours in place of what their services mount.

    Args:
        workloads: The fields of each workload, with the entries of Compose in ``volumes``.
        volumes: The volumes at the top of the file.
        paths: The paths of this machine.
        app: The application.
        consent: What the user allows or does without.
    """
    mounts = {
        name: [mount_of(entry) for entry in items_of(parts_of(fields).get("volumes"))]
        for name, fields in workloads.items()
    }
    lost, faults = list[Loss](), list[Fault]()
    mounts = with_volumes_from(workloads, mounts, lost, faults)
    paths = paths.with_named(name_of(one.source) for own in mounts.values() for one in own if not one.is_path)
    later = shared_later(mounts, _names(mounts, volumes, paths, app), paths, app)
    lost, faults = lost + later.notices, faults + later.faults
    mounts = in_one_spelling(mounts, volumes, paths, app, host_paths.is_of_system)
    used = {mount.source for own in mounts.values() for mount in own}
    foreign = find_foreign(
        {key: one for key, one in volumes.items() if key in used}, paths, app, consent, lost
    )
    workloads = {name: _mount_on_node(fields, mounts[name], foreign) for name, fields in workloads.items()}
    mounts = {
        name: [one for one in own if one.source not in foreign and one.source not in ZONE_FILES]
        for name, own in mounts.items()
    }
    mounts = add_inner_mounts(mounts, paths, app, _names(mounts, volumes, paths, app))
    placing = _Placing(mounts, volumes, paths, app, _plain_files(workloads, mounts))
    changed = {name: placing.workload(name, fields) for name, fields in workloads.items()}
    lost += [*placing.lost, *placing.notices(), *placing.nested()]
    lost += unshared([value for name, value in volumes.items() if name_of(name) in placing.named], paths, app)
    return Placed(
        changed,
        lost,
        faults + placing.faults,
        dict(sorted(placing.named.items())),
        placing.spare,
        later.copies,
    )


def _mount_on_node(
    workload: Value, mounts: Sequence[Mount], foreign: Mapping[str, Mapping[str, str]]
) -> Value:
    """Return a workload with what its node mounts as it is: the time zone, and the volumes in ``foreign``."""
    zone_files = {posixpath.normpath(one.target): one.source for one in mounts if one.source in ZONE_FILES}
    volumes = [
        build_value(
            one.where,
            {**foreign[one.source], "path": posixpath.normpath(one.target), "read_only": one.read_only},
        )
        for one in mounts
        if one.source in foreign
    ]
    if not (zone_files or volumes):
        return workload
    options = {
        **parts_of(parts_of(workload).get("container")),
        **({"zone_files": zone_files} if zone_files else {}),
    }
    container = build_value(workload, options)
    container = add_host_access(container, volumes=volumes) if volumes else container
    return workload._replace(content={**parts_of(workload), "container": container})


def _plain_files(workloads: Mapping[str, Value], mounts: Mapping[str, Sequence[Mount]]) -> dict[str, str]:
    """Return the sources that cannot be volumes if they are files, each with the reason."""
    reasons: dict[str, str] = {}
    for name, workload in workloads.items():
        fields = parts_of(workload)
        others = {mount.source for other, own in mounts.items() if other != name for mount in own}
        for source in (mount.source for mount in mounts[name]):
            if text_of(parts_of(fields.get("update")).get("order")) == "start-first":
                reasons[source] = (
                    f"two replicas of {name} run at the same time during an update (start-first)"
                )
            elif "together" not in fields and (
                source in others or text_of(fields.get("replicas")) not in {"", "1"}
            ):
                reasons[source] = "the containers that mount the file are spread over several nodes"
            elif len(mounts[name]) > MOST_VOLUMES:
                reasons[source] = f"{name} has more than {MOST_VOLUMES} entries in volumes"
    return reasons


class _Told(NamedTuple):
    """A volume for a notice: its entry and its path."""

    where: Value
    path: str


class _Placing:
    """Decides what becomes of each mount, by those of all services."""

    def __init__(
        self,
        mounts: Mapping[str, Sequence[Mount]],
        volumes: Mapping[str, Value],
        paths: Paths,
        app: str,
        plain: Mapping[str, str],
    ) -> None:
        self._plain = plain
        self.spare: dict[Fault, bool] = {}
        self._app = app
        self.lost: list[Loss] = []
        self.faults: list[Fault] = []
        self.named: dict[str, str] = {}
        self._mounts = mounts
        self._paths = paths
        every = [mount for of_workload in mounts.values() for mount in of_workload]
        self._names = _names(mounts, volumes, paths, app)
        self._written = {mount.source for mount in every if not mount.read_only}
        #: Volumes of which one notice tells, each with its path and what the notice has about it.
        self._missing, self._unlent, self._unseen = list[_Told](), list[_Told](), list[_Told]()
        self._service = ""
        self._folders: list[PlacedPath] = []
        #: The first service that names a volume has it, and the others use that one.
        self._owners = {
            mount.source: name
            for name, of_workload in reversed([*mounts.items()])
            for mount in of_workload
            if mount.source and not mount.of
        }
        self._obstacles = obstacles(mounts, paths) if paths.in_place else {}

    def workload(self, name: str, fields: Value) -> Value:
        """Return the fields of a workload with its volumes and files."""
        content = dict(parts_of(fields))
        self._service = name
        entries = content.pop("volumes", content.pop("volumes_from", fields))
        volumes: list[Value] = []
        files: dict[str, Value] = {}
        folders: list[Value] = []
        for mount in self._mounts[name]:
            lent = self._lent(mount)
            if not lent and mount.source in self._obstacles and self._is_in_place(mount):
                folder = self._folder(mount, LentPath(self._names[mount.source]))
                source = _map(mount.where, source=self._paths.real(mount.source))
                folders.append(folder._replace(content={**parts_of(folder), **parts_of(source)}))
                continue
            becomes = "" if lent else self._becomes(mount)
            if lent is not None:
                folders.append(self._folder(mount, lent))
            if mount.is_path and (lent or becomes):
                self._folders.append(
                    PlacedPath(name, mount, self._paths.real(mount.source), lent is not None)
                )
            match becomes:
                case "volume":
                    volumes.append(self._volume(mount, name))
                    self.lost += self._moved(mount, name)
                case "file":
                    files[posixpath.normpath(mount.target)] = self._copy(mount, name, content)
        if folders:
            content["folders"] = entries._replace(content=folders)
        if volumes:
            content["volumes"] = entries._replace(content=volumes)
        if files:
            configs = content.get("files", entries)
            content["files"] = configs._replace(content={**parts_of(content.get("files")), **files})
        return fields._replace(content=content)

    def _moved(self, mount: Mount, service: str) -> Iterator[Loss]:
        """Yield a notice if a path gets a volume from another target: a similar path may have made that."""
        before = self._paths.volumes_at(self._app, service) if mount.is_path else {}
        places = [at for at, volume in before.items() if volume == self._names[mount.source]]
        if not places or from_root(mount.target) in places:
            return
        notice = f"now holds the data that {service} previously had at {places[0]}"
        earlier = self._paths.find_host_path(self._app, service, places[0])
        if earlier in {"", self._paths.whole(mount.source)}:
            yield classify(Harmless.AS_ORIGINAL, mount.where.fault(notice))
        else:
            yield classify(Chosen.WITHOUT, mount.where.fault(f"{notice}, for the path {earlier}"), "volumes")

    def _copy(self, mount: Mount, workload: str, fields: Mapping[str, Value]) -> Value:
        """Return a file or folder that comes along with each start; with ``access`` nodes mount it."""
        copy = _map(mount.where, file=mount.source)
        if not mount.read_only:
            return copy
        parts = {**parts_of(copy), "access": _struct(mount.where, self._paths.access(mount.source))}
        if self._paths.kind(mount.source) is PathKind.FOLDER:
            written = (
                one for one in self._mounts[workload] if one.source in self._plain and not one.read_only
            )
            plain = (one.target for one in written if self._paths.kind(one.source) is PathKind.FILE)
            others = (*parts_of(fields.get("files")), *map(text_of, items_of(fields.get("scratch"))), *plain)
            inside = [path for path in others if is_in(from_root(path), from_root(mount.target))]
            listing = None if inside else self._paths.listing(mount.source)
            if listing is None:
                why = f"{inside[0]} is mounted inside the folder" if inside else _IS_UNLISTED
                self.lost.append(classify(Chosen.WITHOUT, mount.where.fault(_IS_UNMOUNTED.format(why=why))))
                return copy
            parts["listing"] = _struct(mount.where, listing)
        return copy._replace(content=parts)

    def _is_in_place(self, mount: Mount) -> bool:
        """Return whether a path is mounted where it is; one that cannot be is copied if it is only read."""
        why, is_missing = self._obstacles[mount.source], self._paths.kind(mount.source) is PathKind.MISSING
        if why and mount.source in self._written:
            self._refuse(mount, f"this path cannot be mounted in place: {why}, or deploy without --in-place")
            return True
        if why:
            self.lost.append(
                classify(Harmless.DETAIL, mount.where.fault(f"is copied instead of mounted in place: {why}"))
            )
        return not why and not (is_missing and (_FILE_NAME.search(mount.source) or self._is_missed(mount)))

    def _lent(self, mount: Mount) -> LentPath | None:
        """Return the folder of a device that a service means."""
        if not mount.is_path or mount.is_beside:
            return None
        return self._paths.lent(self._app, self._paths.whole(mount.source), self._names[mount.source])

    def _folder(self, mount: Mount, lent: LentPath) -> Value:
        if lent.read_only and not mount.read_only:
            why = (
                f"the host folder {mount.source} is shared read-only: add :ro, or to make it writable run  "
                f"{share_command(lent.path)}  there"
            )
            self.faults.append(mount.where.fault(why))
        more = {"read_only": "true" if mount.read_only else "", "host_path": lent.path}
        return _map(
            mount.where, name=lent.name, path=mount.target, **{key: one for key, one in more.items() if one}
        )

    def _becomes(self, mount: Mount) -> str:
        """Return ``volume`` or ``file``; nothing when it is left out, or refused."""
        if not mount.is_path:
            if _is_not_copied(mount):
                self.lost.append(Difference.NO_COPY.at(mount.where))
            return "volume"
        if host_paths.is_of_system(mount.source):
            self._without_system(mount)
        elif self._is_missed(mount):
            notice = (
                f"{mount.source} does not exist on this machine, and  create_host_path  is false: create "
                "the path first"
            )
            self._refuse(mount, notice)
        elif self._paths.kind(mount.source) is PathKind.FILE:
            return self._file(mount)
        elif mount.source in self._written and self._paths.was_file(self._app, self._names[mount.source]):
            self._refuse(
                mount,
                f"{mount.source} was a file at the last deployment, and is no longer one: restore the file",
            )
        else:
            return self._beside(mount) if mount.is_beside else self._elsewhere(mount)
        return ""

    def _without_system(self, mount: Mount) -> None:
        """Leave out a path of the host system, or refuse it."""
        if why := host_paths.reason(mount.source, host_paths.LEFT_OUT):
            self.lost.append(classify(Harmless.NO_EFFECT, mount.where.fault(why)))
        elif host_paths.holds_data(mount.source) and mount.source in self._written:
            volume = f"replace the entry with  NAME:{mount.target}"
            self._refuse(
                mount,
                f"this path is the data of a Docker volume, and cannot be mounted: {volume}  and, to keep "
                f"the data, {_ADOPT}",
            )
        elif why := host_paths.reason(mount.source, host_paths.CLOSED):
            self._refuse(mount, why, is_of_device=True)

    def _refuse(self, mount: Mount, why: str, *, is_of_device: bool = False) -> None:
        fault = mount.where.fault(why)
        self.faults.append(fault)
        is_no_file = self._paths.kind(mount.source) is PathKind.MISSING and _FILE_NAME.search(mount.source)
        if is_of_device or is_no_file or mount.source not in self._written:
            self.spare[fault] = is_of_device

    def _file(self, mount: Mount) -> str:
        """Return what becomes of a file: a volume, if any service may write to it."""
        why = self._plain.get(mount.source)
        if why and not mount.read_only:
            self.lost.append(Difference.PLAIN_FILE.at(mount.where, why))
        elif not (mount.read_only or mount.is_beside) and (around := self._paths.lent_around(mount.source)):
            self.lost.append(
                classify(Chosen.WITHOUT, mount.where.fault(_IS_NOT_SHARED.format(folder=around)))
            )
        return "volume" if mount.source in self._written and not why else "file"

    def _is_missed(self, mount: Mount) -> bool:
        """Return whether a path is not there although the file says that it has to be."""
        is_needed = TRUTH.get(mount.option("bind", "create_host_path").lower()) is False
        return is_needed and self._paths.kind(mount.source) is PathKind.MISSING and not self._has_data(mount)

    def _has_data(self, mount: Mount) -> bool:
        """Return whether a folder that a service writes to is a volume already, whatever is in it here."""
        return mount.source in self._written and self._paths.has_data(self._app, self._names[mount.source])

    def _has_begun(self, mount: Mount) -> bool:
        """Return whether a folder that a service writes to needs no first content."""
        is_written = mount.source in self._written
        return self._has_data(mount) or (
            is_written and self._paths.has_volume(self._app, self._names[mount.source])
        )

    def _beside(self, mount: Mount) -> str:
        """Return what becomes of a path from the folder of the Compose file."""
        path, kind = mount.source, self._paths.kind(mount.source)
        is_written = path in self._written
        if kind is PathKind.FOLDER and self._has_begun(mount):
            return "volume"
        if kind is PathKind.FOLDER and (trouble := self._paths.trouble(path)):
            self._refuse(mount, trouble)
            return ""
        if kind is PathKind.FOLDER and (names := self._paths.left_out(path)):
            whole = self._paths.whole(path)
            self.lost.append(
                classify(
                    Harmless.FAILS_OPENLY,
                    mount.where.fault(_IS_PARTIAL.format(names=few(names, _NAMED), whole=whole)),
                )
            )
        if kind is PathKind.FOLDER and not is_written:
            return "file"
        if kind is PathKind.MISSING and _FILE_NAME.search(path):
            self._refuse(mount, f"there is no file {path} next to the Compose file: create it first")
            return ""
        if not is_written:
            self._missing.append(_Told(mount.where, path))
        return "volume"

    def _elsewhere(self, mount: Mount) -> str:
        """Return what becomes of a folder of a node that the application does not get."""
        path, is_written = self._paths.whole(mount.source), mount.source in self._written
        share = f"Run  {share_command(path if is_written else f'{path}:ro')}  on the node that has the folder"
        if not is_written and (closed := why_closed(path)):
            why = host_paths.ENGINE if path.endswith(".sock") else f"no node can share {path}: {closed}"
            self._refuse(mount, why, is_of_device=True)
        elif self._paths.keeps_volume(self._app, path, self._names[mount.source]):
            return "volume"
        elif _FILE_NAME.search(path):
            self._refuse(
                mount, f"there is no file {path} on this machine: create it, and deploy will upload it"
            )
        elif self._paths.was_shared(self._app, path, mount.target):
            self._refuse(
                mount,
                f"the app previously used the host folder {path}, but no node shares that folder now. "
                f"{share}",
            )
        elif self._has_data(mount):
            if (
                self._has_files_here(mount, path) or self._paths.lent_around(path)
            ) and not self._paths.adopts:
                self._unseen.append(_Told(mount.where, path))
            return "volume"
        elif not is_written:
            self._refuse(mount, f"no node shares the host folder {path}. {share}")
        elif why := self._why_expected(mount, path):
            volume = f"{to_node_name(posixpath.basename(path)) or 'files'}:{mount.target}"
            self._refuse(mount, f"{why}. {share}; or write  {volume}  to start with an empty volume")
        else:
            self._unlent.append(_Told(mount.where, path))
            return "volume"
        return ""

    def _why_expected(self, mount: Mount, path: str) -> str:
        """Return why a new volume in place of a folder would lack data that its service expects."""
        if self._paths.has_volume(self._app, self._names[mount.source]):
            return ""
        before = self._paths.volumes_at(self._app, self._service).get(from_root(mount.target))
        if before and before not in self._names.values() and self._paths.has_volume(self._app, before):
            return f"no node shares {path}, and the app would lose access to its data in the volume {before}"
        if around := self._paths.lent_around(path):
            return f"a node shares {around}, but not {path} itself, so the app would not see the files in it"
        if others := sorted(self._paths.apps_with_volume(path) - {self._app}):
            return f"no node shares {path}, so the app would not see what {few(others, _NAMED)} wrote there"
        if self._has_files_here(mount, path):
            return f"no node shares {path}, so the app would not see the files in that folder on this machine"
        return ""

    def _has_files_here(self, mount: Mount, path: str) -> bool:
        return self._paths.kind(mount.source) is PathKind.FOLDER and path not in _TEMPORARY

    def notices(self) -> Iterator[Loss]:
        """Yield one notice for all volumes that begin otherwise than their paths let expect."""
        for row, told, alone, several in (
            (Harmless.AS_ORIGINAL, self._missing, *_ARE_MISSING),
            (Harmless.AS_ORIGINAL, self._unlent, *_ARE_UNLENT),
            (Harmless.AS_BEFORE, self._unseen, *_ARE_UNSEEN),
        ):
            paths = [*dict.fromkeys(entry.path for entry in told)]
            if told:
                text = alone if len(paths) == 1 else several
                is_whole = not any(path.startswith("~") for path in paths)  # a pasted file has no home
                share = _SHARE.format(command=share_command(*paths)) if is_whole else _SHARE_WHOLE
                notice = text.format(paths=few(paths, _NAMED), share=share)
                yield classify(row, told[0].where.fault(notice))

    def nested(self) -> Iterator[Loss]:
        """Yield a notice for each folder that does not share its files with mounted folders inside it."""
        told: set[str] = set()
        for inner, outer in list_apart(self._folders, self._mounts, self._written):
            if inner.path not in told:
                told.add(inner.path)
                yield Difference.NESTED.at(inner.mount.where, f"{outer.mount.source} of {outer.service}")

    def _volume(self, mount: Mount, workload: str) -> Value:
        # One without a name is called after its place, so that the next version finds it.
        fields = {"name": self._names.get(mount.source) or name_of(mount.target), "path": mount.target}
        owner = self._owners.get(mount.source, mount.of or workload)
        if mount.source:
            self.named[fields["name"]] = owner
        access: dict[str, Value] = {}
        if owner != workload:
            fields["of"] = owner
        if mount.is_path and self._paths.kind(mount.source) is PathKind.FILE:
            fields["initial"] = mount.source
            access["file"] = _struct(mount.where, self._paths.access(mount.source))
        elif owner == workload and mount.is_beside and mount.source in self._written:
            access = self._followed(mount, workload)
        path = self._paths.whole(mount.source) if mount.is_path and not mount.is_beside else ""
        if path.startswith("/") and "file" not in access and path not in _TEMPORARY:
            fields["host_path"] = path
        if mount.read_only:
            fields["read_only"] = "true"
        return mount.where._replace(content=parts_of(_map(mount.where, **fields)) | access)

    def _followed(self, mount: Mount, workload: str) -> dict[str, Value]:
        """Return the fields with which a volume follows its folder; a missing folder changes nothing."""
        path = mount.source
        if self._paths.adopts or self._paths.kind(path) is PathKind.MISSING:
            return {}
        initial = dict(parts_of(_map(mount.where, initial=path)))
        trouble = self._paths.trouble(path)
        if listing := None if trouble else self._paths.listing(path):
            return initial | {"listing": _struct(mount.where, listing)}
        target = f"{self._app}/{workload}:{mount.target}".lstrip("/")
        copy = shlex.join(["stratoswarm", "cp", f"{self._paths.whole(path)}/FILE", target])
        self.lost.append(
            classify(
                Harmless.AS_BEFORE,
                mount.where.fault(_IS_UNFOLLOWED.format(path=path, copy=copy, why=trouble or _IS_UNLISTED)),
            )
        )
        return {} if self._has_begun(mount) else initial


def _is_not_copied(mount: Mount) -> bool:
    """Return whether an entry, in either form, asks for a volume without the files of the image."""
    options = ",".join(text_of(mount.where).split(":")[2:]).split(",")
    return "nocopy" in options or TRUTH.get(mount.option("volume", "nocopy").lower(), False)


def _map(where: Value, **fields: str) -> Value:
    return where._replace(
        content={key: where._replace(content=text, quoted=True) for key, text in fields.items()}
    )


def _struct(where: Value, value: Struct) -> Value:
    return _map(where, **{key: str(part) for key, part in asdict(value).items()})


def _names(
    mounts: Mapping[str, Sequence[Mount]], volumes: Mapping[str, Value], paths: Paths, app: str
) -> dict[str, str]:
    """Return the volume name of each source; two sources never have the same one.

    Where paths would have the same name, each keeps the one that its service has at that place now. A new
    path with other letters than those of ASCII, which a name cannot have, gets a hash.
    """
    names = {source: name_of(source) for source in volumes}
    for service, own in mounts.items():
        of_paths = [mount for mount in own if mount.is_path]
        present = paths.volumes_at(app, service) if of_paths else {}
        for mount in of_paths:
            plain, now = name_of(mount.source) or name_of(mount.target), present.get(from_root(mount.target))
            if now in {plain, unique_name(mount.source, mount.target)} and now not in names.values():
                names.setdefault(mount.source, now)
    for mount in (mount for own in mounts.values() for mount in own):
        if mount.source and mount.source not in names:
            name = name_of(mount.source) or name_of(mount.target)
            unique = unique_name(mount.source, mount.target)
            loses_letters = not mount.source.isascii() and not paths.has_volume(app, name)
            is_unique = mount.is_path and (loses_letters or paths.has_volume(app, unique))
            names[mount.source] = unique if is_unique else free_name(name, mount.source, names.values())
    return names
