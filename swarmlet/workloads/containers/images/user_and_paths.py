"""Decides which user a container runs as and which paths it may write, by the files of its image. Pure.

Many images start as root, give directories to a user of their own and continue as that user. A container that
may not start as root runs as that user from its start. Directories of its image without a file are meant to
be written: the user gets them, in memory if the root file system is read-only.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from swarmlet.model.spec import ContainerOptions, Isolation, is_root
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_rights import begins_as_root
from swarmlet.workloads.containers.identity import LABEL_BASE, LABEL_FILES

#: The user of a container that may not begin as root, if its image has no volume of another user.
NOBODY = 65534
#: Directories that are read of an image. Where ``/run`` is in memory, its directories are created again.
LOOKED_AT = ("/run", "/var")
#: Most directories in memory of one container.
MOST = 32

#: Directories of every Linux system that no service writes to; ``empty`` has to stay empty.
_SYSTEM = frozenset({
    "apk", "apt", "backups", "cron", "debconf", "dnf", "dpkg", "empty", "ldconfig", "local", "mail", "misc",
    "opt", "pam", "rpm", "systemd", "yum",
})  # fmt: skip
#: Programs that have to be process 1, or are an init already.
_INITS = frozenset({"catatonit", "docker-init", "dumb-init", "init", "s6-svscan", "tini", "tini-static"})


class Image(NamedTuple):
    """Properties of an image: its user, the signal that stops it, and so on."""

    user: str
    stop_signal: str
    made_for: str = ""
    identity: str = ""
    volumes: tuple[str, ...] = ()
    directory: str = ""
    wants_init: bool = True
    #: The id of the image that this one adds a workload's files to.
    filled_from: str = ""
    #: The parts of its configuration that describe its health check.
    health: Mapping[str, Any] = {}
    #: The tag under which it was found, if the engine does not know it by its digest.
    alias: str = ""


def read_image(inspected: Mapping[str, Any], name: str) -> Image:
    """Return an image from the engine's inspection of ``name``."""
    config = inspected.get("Config") or {}
    labels = config.get("Labels") or {}
    parent = inspected.get("Parent") if LABEL_FILES in labels else None  # 83b5fb21 wrote no base
    return Image(
        user=str(config.get("User") or ""),
        stop_signal=str(config.get("StopSignal") or "SIGTERM"),
        made_for=str(inspected.get("Architecture") or ""),
        identity=str(inspected.get("Id") or name),
        volumes=tuple(config.get("Volumes") or ()),
        directory=str(config.get("WorkingDir") or ""),
        wants_init=not _is_init(config.get("Entrypoint") or ()),
        filled_from=str(labels.get(LABEL_BASE) or parent or ""),
        health={name: config[name] for name in ("Healthcheck", "Shell") if config.get(name)},
    )


def as_asked(image: Image, spec: WorkloadSpec) -> Image:
    """Return an image with what a specification has in place of its user, signal, directory and program."""
    options = spec.container or ContainerOptions()
    is_replaced = options.entrypoint or options.no_entrypoint
    wants_init = not _is_init(options.entrypoint) if is_replaced else image.wants_init
    return image._replace(
        user=spec.user or image.user,
        stop_signal=spec.stop_signal or image.stop_signal,
        directory=options.directory or image.directory,
        wants_init=wants_init if options.init is None else options.init,
    )


def _is_init(entrypoint: Sequence[str]) -> bool:
    return bool(entrypoint) and str(entrypoint[0]).rpartition("/")[2] in _INITS


class ImageFile(NamedTuple):
    """A file of an image; ``path`` is absolute."""

    path: str
    is_directory: bool
    uid: int = 0
    gid: int = 0
    mode: int = 0


class Folder(NamedTuple):
    """A directory on a container's own disk, with the mode that it gets."""

    path: str
    mode: int


#: Root by numbers.
_ROOT = "0:0"
#: The mode of directories for temporary files.
_SHARED_MODE = 0o1777


class Places(NamedTuple):
    """The user of a container, and the directories that it may write to.

    Attributes:
        user: The user, for the engine.
        owner: The same user by numbers, if they are known.
        memory: The directories in memory beside ``/tmp`` and ``/run``, if the root file system is read-only.
        run: Those of them that stay in memory if the root file system can be written to: ``/run`` and below.
        given: The directories that the user gets there, because the image leaves them to root.
        wants_root: Whether the image expects to begin as root: it names no user, or root.
    """

    user: str = f"{NOBODY}:{NOBODY}"
    owner: str = f"{NOBODY}:{NOBODY}"
    memory: tuple[str, ...] = ()
    run: tuple[str, ...] = ("/run",)
    given: tuple[Folder, ...] = ()
    wants_root: bool = False

    @property
    def is_root(self) -> bool:
        """Whether the container begins as root."""
        return self.owner == _ROOT


def unseen(image_user: str) -> Places:
    """Return the places of an image whose files could not be read."""
    return Places(wants_root=True) if is_root(image_user) else Places(image_user, image_user)


def with_root(spec: WorkloadSpec, image: Image, places: Places, *, allowed: bool, held: bool) -> Places:
    """Return the places of a container, which begins as root if it has to and may.

    ``wants_root`` stays set if the container has to and may not.

    Args:
        spec: The workload.
        image: Its image, with what the workload asks for.
        places: The places of the image.
        allowed: Whether containers of this node may begin as root.
        held: Whether its volumes belong to the user that it had without root.
    """
    by_image = places.wants_root and not (spec.container or ContainerOptions()).never_root
    if spec.isolation is Isolation.STRICT or not (begins_as_root(spec) or by_image):
        return places._replace(wants_root=False)
    if allowed and (begins_as_root(spec) or not held):
        return _as_root(places, image.user)
    return places._replace(wants_root=not allowed)


def _as_root(places: Places, image_user: str) -> Places:
    """Return the places of a container that begins as root, and may write to all directories.

    Its ``/run`` is the image's own: sshd, for one, refuses directories there that all may write to.
    """
    _, _, group = image_user.strip().partition(":")
    # By number: an image may have no list of users.
    user = f"0:{0 if group == 'root' else group}" if group else "0"
    shared = tuple(folder for folder in places.given if folder.path == "/tmp")  # noqa: S108 - of the image
    return places._replace(user=user, owner=_ROOT, run=(), given=shared, wants_root=False)


def keep_run_of_image(places: Places) -> Places:
    """Return places whose ``/run`` is on the container's disk, with what the image has there.

    A user that can become root by ``sudo`` may start sshd, which refuses directories that are not root's.
    """
    others = (folder for folder in places.given if not _is_below(f"{folder.path}/", "/run"))
    return places._replace(run=(), given=tuple(others))


def places(
    image_user: str,
    volumes: Mapping[str, ImageFile | None],
    entries: Sequence[ImageFile],
    users: Mapping[str, tuple[int, int]],
    shared: ImageFile | None = None,
) -> Places:
    """Return the user of a container and the paths that it may write.

    Args:
        image_user: ``Config.User`` of the image.
        volumes: The volumes that the image declares; ``None`` for a volume whose owner is unknown.
        entries: All entries below :data:`LOOKED_AT` and in the image's working directory.
        users: User and group of each name in the image.
        shared: The image's ``/tmp``, if it has one.
    """
    uid, gid = _numbers(image_user, users)
    root = is_root(image_user) or uid == 0
    if root:
        uid, gid = _owner(volumes.values(), users)
    owner = f"{uid}:{gid}" if uid >= 0 else image_user
    closed = [
        path for path, entry in volumes.items() if entry is not None and not _may_write(entry, uid, gid)
    ]
    memory = tuple((closed + _unused(entries, volumes, None if root else (uid, gid)))[:MOST])
    # An image with files in ``/run`` keeps them.
    has_run_files = any(_is_below(entry.path, "/run") and not entry.is_directory for entry in entries)
    run = () if has_run_files else ("/run", *(path for path in memory if _is_below(path, "/run")))
    known = {entry.path: entry for entry in entries} | {
        path: entry for path, entry in volumes.items() if entry is not None
    }
    given = [
        Folder(path, known[path].mode | 0o700)
        for path in memory
        if path not in run and uid >= 0 and not _may_write(known[path], uid, gid)
    ]
    open_to_all = [] if shared is not None and shared.mode & 0o002 else ["/tmp"]  # noqa: S108 - of the image
    open_to_all += ["/run"] if has_run_files else []
    given += [Folder(path, _SHARED_MODE) for path in open_to_all]
    return Places(owner if root else image_user, owner, memory, run, tuple(given), wants_root=root)


def _is_below(path: str, folder: str) -> bool:
    return path.startswith(f"{folder}/")


def _owner(volumes: Iterable[ImageFile | None], users: Mapping[str, tuple[int, int]]) -> tuple[int, int]:
    """Return the owner of the image's volumes: an image that starts as root continues as this user."""
    uid, gid = next(
        ((entry.uid, entry.gid) for entry in volumes if entry is not None and entry.uid), (NOBODY, NOBODY)
    )
    return uid, next((group for user, group in users.values() if user == uid and group), gid or NOBODY)


def _numbers(user: str, users: Mapping[str, tuple[int, int]]) -> tuple[int, int]:
    """Return the user id and group id of an image's user; -1 for an unknown one."""
    name, _, group = user.strip().partition(":")
    known = users.get(name) or next((ids for ids in users.values() if name == str(ids[0])), (-1, -1))
    uid = int(name) if name.isdecimal() else known[0]
    return uid, int(group) if group.isdecimal() else known[1]


def _may_write(entry: ImageFile, uid: int, gid: int) -> bool:
    return entry.uid == uid or bool(entry.mode & 0o002) or (entry.gid == gid and bool(entry.mode & 0o020))


def _unused(
    entries: Sequence[ImageFile], volumes: Mapping[str, object], user: tuple[int, int] | None
) -> list[str]:
    """Return the directories without a file in them that ``user`` may write to; ``None`` may write to all.

    Directories within such a directory are created again in memory too.
    """
    used = {parent for entry in entries if not entry.is_directory for parent in _parents(entry.path)}
    excluded = {*LOOKED_AT, *volumes, *used}
    unused = {"/run"}
    for entry in sorted(entries):
        parents = _parents(entry.path)
        if not entry.is_directory or entry.path in excluded or not volumes.keys().isdisjoint(parents):
            continue
        of_system = entry.path.startswith("/var/") and not _SYSTEM.isdisjoint(entry.path.split("/"))
        meant = not of_system and (user is None or _may_write(entry, *user))
        if meant or not unused.isdisjoint(parents):
            unused.add(entry.path)
    return sorted(unused - {"/run"})


def _parents(path: str) -> list[str]:
    parts = path.split("/")
    return ["/".join(parts[:end]) for end in range(2, len(parts))]
