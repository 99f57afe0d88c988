"""Grants replicas secrets of the cluster: as variables, or files in memory that are removed with them.

::

    /run/swarmlet-UID-NODE/ASSIGNMENT.RANDOM/secrets/NAME
         0711              0700, the replica's user  0444

A process reads its secrets at that path. A container has ``secrets`` mounted, so no other user may pass the
outer directory. Because of the random part, an engine that does not see this memory finds nothing to mount.
A container that starts again mounts the path of its first start, which is then a link to the new directory.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import logging
import os
import pwd
import stat
import threading
from collections.abc import Mapping
from pathlib import Path

import msgspec

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.mounts import mount_of, parse_mounts
from swarmlet.model.spec import REGISTRY, Secret
from swarmlet.model.steps import login_of
from swarmlet.model.workload import secret_files_of
from swarmlet.system.runtime_directory import runtime_directory
from swarmlet.workloads.driver_protocol import Job, Node, NotYetError, is_safe_name
from swarmlet.workloads.persistence.sealed_secrets import Sealed
from swarmlet.workloads.resources.grants import Grant, HostPath

logger = logging.getLogger("swarmlet.workloads.secrets")

#: The directory of secrets inside containers, as with other engines.
INSIDE = "/run/secrets"
VARIABLE = "SWARM_SECRETS"
#: The label with the name of the outer directory that a container mounts.
_LABEL = "stratoswarm.secrets"
_SHARED = "/dev/shm"  # noqa: S108 - a directory of our own in it
#: In memory, open to all users on Debian and its like, and not emptied at a logout.
_LASTING = "/run/lock"
#: Free bytes that a place needs: those of the largest secret, and more.
_ROOM = 1 << 16
#: The most bytes of all variables with secrets: Linux starts no program with twice as much, by default.
MOST_VARIABLE_BYTES = 1 << 20
_IN_MEMORY = frozenset({"tmpfs", "ramfs"})
_REGULAR_USERS = range(1000, 60_001)
#: Seconds between two checks that the files of a replica's secrets are still there.
LOOK_S = 5.0
_KEEP = "to keep them:  sudo loginctl enable-linger"
LOST = f"the workload's secrets were removed from memory, which happens at a logout; {_KEEP} USER"


class Secrets:
    """Provides secrets (:class:`~swarmlet.workloads.resources.grants.ResourceProvider`)."""

    def __init__(self, sealed: Sealed, node: Node) -> None:
        """Decrypt the secrets in ``sealed`` for ``node``."""
        self._sealed = sealed
        self._node = node
        #: Held while the directory of this node is created or removed.
        self._directory_lock = threading.Lock()
        self._name = f"swarmlet-{os.geteuid()}-{node.node_uid[:8]}"
        self._has_warned = False
        #: The files that this agent wrote for each assignment.
        self._written: dict[str, list[Path]] = {}

    async def grant(self, job: Job) -> Grant:
        """Return the directory with a replica's secrets, and the variables that have secrets.

        Raises:
            SwarmletError: ``SWL-508`` this node has no memory for secrets, ``SWL-542`` a value cannot be a
                variable; as :meth:`Sealed.get`.
            NotYetError: The secrets have to be fetched, and cannot be fetched now.
        """
        wanted = [secret for secret in job.assignment.spec.secrets if secret.version]
        if not wanted:
            return Grant()
        sealed = {secret: await self._get(secret) for secret in wanted}
        spec = job.assignment.spec
        variables = await asyncio.to_thread(self._variables, job, sealed) if spec.secret_env else {}
        files = secret_files_of(spec)
        if not files:
            return Grant(secret_env=variables)
        path = await asyncio.to_thread(self._open, job, sealed)
        if not (self._has_warned or path.startswith(_LASTING)) and (user := _logout_risk()):
            self._has_warned = True
            logger.warning("a logout of %s removes the secrets of workloads; %s %s", user, _KEEP, user)
        places = [
            HostPath(f"{path}/{_name_of(file)}", file.removeprefix("./")) for file in files if "/" in file
        ]
        inside = INSIDE if spec.kind.needs_engine else ""
        labels = {_LABEL: Path(path).parent.name} if spec.kind.needs_engine else {}
        whole = HostPath(path, inside, relabel=spec.kind.needs_engine)
        return Grant({VARIABLE: inside or path}, (whole, *places), labels=labels, secret_env=variables)

    async def login(self, job: Job) -> str | None:
        """Return the login for the registry of a container's image, as engines accept it; it is not stored.

        Raises:
            SwarmletError: As :meth:`grant`, also when the secret is not ``USER:PASSWORD``.
            NotYetError: As :meth:`grant`.
        """
        secret = login_of(job.assignment.spec)
        if secret is None:
            return None
        return await asyncio.to_thread(self._login, job, secret, await self._get(secret))

    async def values(self, job: Job) -> list[str]:
        """Return the secrets of a replica as text, to keep them out of reports; raises as :meth:`grant`."""
        sealed = {secret: await self._get(secret) for secret in job.assignment.spec.secrets if secret.version}
        return await asyncio.to_thread(
            lambda: [self._read(job, *item).decode(errors="replace") for item in sealed.items()]
        )

    async def _get(self, secret: Secret) -> bytes:
        try:
            return await self._sealed.get(secret)
        except SwarmletError as failure:
            raise (NotYetError(failure) if failure.code == Code.SECRET_UNSENT else failure) from failure

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Do nothing: a container keeps its directory, which is found by its name."""

    async def take_back(self, assignment_id: str) -> None:
        """Remove the secrets of a replica, and those that a killed agent left."""
        if self._sealed.is_used:
            # Listed first, so that the directory of a replica that begins meanwhile stays.
            present = {name for name, _ in await asyncio.to_thread(self._directories)}
            await asyncio.to_thread(self._remove, (present - await self._sealed.tidy()) | {assignment_id})

    async def until_lost(self, assignment_id: str) -> bool:
        """Return once somebody has removed a file of a replica's secrets; False at once when it has none.

        New files would not help: the sandbox of a process and the mounts of a container hold the old ones.
        """
        files = self._written.get(assignment_id) or await asyncio.to_thread(self._files, assignment_id)
        while files and all(map(os.path.lexists, files)):  # noqa: ASYNC110 - nothing announces it
            await asyncio.sleep(LOOK_S)
        return bool(files)

    # ---- on a thread

    def _files(self, assignment_id: str) -> list[Path]:
        own = (path for name, path in self._directories() if name == assignment_id and not path.is_symlink())
        return [file for path in own for file in path.glob("secrets/**/*")]

    def _open(self, job: Job, sealed: Mapping[Secret, bytes]) -> str:
        assignment_id = job.assignment.assignment_id
        self._remove({assignment_id})
        outer = self._make(job)
        inner = outer / "secrets"
        inner.mkdir()
        inner.chmod(0o755)
        for secret, value in sealed.items():
            if not is_safe_name(secret.name):
                why, hint = "the secret's name is not a valid file name", "set the secret under another name"
                raise self._refusal(secret.name, why, hint)
            for file, name in secret_files_of(job.assignment.spec).items():
                if name == secret.name:
                    self._unseal_into(secret, value, _with_folders(inner, _name_of(file)))
        if job.uid is not None:
            os.chown(outer, job.uid, job.uid)
        self._written[assignment_id] = self._files(assignment_id)
        if is_safe_name(mounted := job.earlier.get(_LABEL, "")):
            link = outer.with_name(mounted)
            with self._directory_lock:
                _remove_tree(link)
                link.unlink(missing_ok=True)
                link.symlink_to(outer.name)
            return str(link / inner.name)
        return str(inner)

    def _make(self, job: Job) -> Path:
        """Create a directory in memory that only the agent may open."""
        import tempfile  # noqa: PLC0415 - only for replicas with secrets

        with self._directory_lock:
            return Path(tempfile.mkdtemp(prefix=f"{job.assignment.assignment_id}.", dir=self._home(job)))

    def _read(self, job: Job, secret: Secret, value: bytes) -> bytes:
        """Return the value of a secret; no file stays."""
        directory = self._make(job)
        try:
            self._unseal_into(secret, value, directory / "value")
            return (directory / "value").read_bytes()
        finally:
            _remove_tree(directory)

    def _variables(self, job: Job, sealed: Mapping[Secret, bytes]) -> dict[str, str]:
        variables, size = {}, 0
        by_name = {secret.name: secret for secret in sealed}
        for variable, name in (job.assignment.spec.secret_env or {}).items():
            value = self._read(job, by_name[name], sealed[by_name[name]])
            size += len(value)
            variables[variable] = text = value.decode(errors="replace")
            faults = {
                "the secret contains a NUL byte": "\0" in text,
                "the secret is not UTF-8 text": text.encode() != value,
                "the secret brings the total size of secrets in variables above 1 MiB": size
                > MOST_VARIABLE_BYTES,
            }
            for why in filter(faults.get, faults):
                detail = f"{why}, so it cannot be used as the variable {variable}"
                raise self._refusal(name, detail, f"mount the secret as a file:  secrets: [{name}]")
        return variables

    def _login(self, job: Job, secret: Secret, value: bytes) -> str:
        line = self._read(job, secret, value).decode(errors="replace").rstrip("\r\n")
        user, colon, password = line.partition(":")
        if not colon:
            hint = f"stratoswarm secret set {secret.name}"
            raise self._refusal(secret.name, "the value must have the form  USER:PASSWORD", hint)
        host = secret.name.removeprefix(REGISTRY)
        credentials = {"username": user, "password": password, "serveraddress": host}
        return base64.urlsafe_b64encode(msgspec.json.encode(credentials)).decode()

    def _unseal_into(self, secret: Secret, value: bytes, target: Path) -> None:
        try:
            self._sealed.key().open_into(secret.about(self._node.node_uid), value, str(target))
        except _native.NativeError as fault:
            kind, detail = fault.args
            if kind == "secret-closed":  # this node has a new key since
                self._sealed.forget(secret)
                raise NotYetError(error(Code.SECRET_UNSENT, name=secret.name, detail=detail)) from None
            raise self._homeless(secret.name, detail) from None

    def _home(self, job: Job) -> Path:
        """Return the directory of this node in memory.

        Workloads have a ``/dev/shm`` of their own, unless they need a file in the shared one: so secrets of
        processes lie elsewhere if possible. An engine may see only ``/dev/shm`` of an agent in a container.
        """
        places = _places()
        if job.assignment.spec.kind.needs_engine:
            places = places[::-1]
        elif kept := runtime_directory():  # if the agent is root, its processes' users may not enter it
            places = (kept, *places) if os.geteuid() else places[:-1]
        if _logout_risk():
            places = (_LASTING, *places)
        mounts = parse_mounts(Path("/proc/self/mountinfo").read_text(errors="replace"))
        for place in places:
            mount = mount_of(mounts, os.path.realpath(place))
            if mount is not None and mount.kind in _IN_MEMORY and _has_room(place):
                home = Path(place, self._name)
                home.mkdir(mode=0o711, exist_ok=True)
                status = home.lstat()
                if stat.S_ISDIR(status.st_mode) and status.st_uid == os.geteuid():
                    home.chmod(0o711)
                    return home
        names = ", ".join(secret.name for secret in job.assignment.spec.secrets)
        raise self._homeless(
            names, "neither /run nor /dev/shm is a tmpfs with free space that the agent can write to"
        )

    def _homeless(self, names: str, why: str) -> SwarmletError:
        """Return the error of secrets without a place in memory: a fault of this node, not of the work."""
        hint = (
            "on the node, free some space in /run or /dev/shm, or mount a tmpfs:"
            f"  mount -t tmpfs tmpfs {_SHARED}"
        )
        detail = f"secrets ({names}) are decrypted only in memory, and {why}"
        return error(Code.SPAWN_FAILED, node=self._node.name, detail=detail, instead=hint)

    def _directories(self) -> list[tuple[str, Path]]:
        """Return the directories in memory, each with the id of its assignment."""
        homes = (Path(place, self._name) for place in (_LASTING, *_places()))
        with self._directory_lock:  # a unit may close /run/user, and pathlib raises for what is closed
            paths = [path for home in homes if os.path.isdir(home) for path in home.iterdir()]  # noqa: PTH112
            # A link belongs to the replica of its directory.
            return [(os.path.realpath(path).rpartition("/")[2].rpartition(".")[0], path) for path in paths]

    def _remove(self, assignment_ids: set[str]) -> None:
        """Remove the directories of some assignments."""
        for name in assignment_ids:
            self._written.pop(name, None)
        for name, path in self._directories():
            if name in assignment_ids:
                _remove_tree(path)
                with contextlib.suppress(OSError):  # only a link is still there
                    path.unlink()
        for place in (_LASTING, *_places()):
            with self._directory_lock, contextlib.suppress(OSError):  # it is not empty, or does not exist
                Path(place, self._name).rmdir()

    def _refusal(self, name: str, detail: str, hint: str) -> SwarmletError:
        return error(Code.SECRET_UNGIVEN, node=self._node.name, name=name, detail=detail, hint=hint)


def _name_of(file: str) -> str:
    """Return the path of a file in the directory of secrets: a hidden name, if its own path is elsewhere.

    A container cannot add to that directory, so the files that it mounts inside have to be there.
    """
    inner = file.removeprefix("/var").removeprefix(f"{INSIDE}/")
    if inner != file.removeprefix("/var") and not {"", ".", ".."} & {*inner.split("/")}:
        return inner
    return f".{sha256_hex(file.encode())[:16]}" if "/" in file else file


def _with_folders(directory: Path, name: str) -> Path:
    """Create the folders of a file below a directory, open to all; return the path of the file."""
    for folder in name.split("/")[:-1]:
        directory /= folder
        directory.mkdir(exist_ok=True)
        directory.chmod(0o755)
    return directory / name.rpartition("/")[2]


def _places() -> tuple[str, ...]:
    """Return the directories that may lie in memory."""
    return "/run", f"/run/user/{os.geteuid()}", _SHARED, *filter(None, [runtime_directory()])


def _has_room(place: str) -> bool:
    """Return whether this user can write a secret to a directory; one without a limit reports no blocks."""
    if not os.access(place, os.W_OK | os.X_OK):
        return False
    disk = os.statvfs(place)
    return not disk.f_blocks or disk.f_bavail * disk.f_frsize >= _ROOM


def _logout_risk() -> str | None:
    """Return the name of this user if logind removes the user's files from memory at a logout."""
    if os.geteuid() not in _REGULAR_USERS or not Path("/run/systemd/seats").exists():
        return None
    from swarmlet.boot.systemd import lingers  # noqa: PLC0415 - only for regular users

    with contextlib.suppress(KeyError):
        name = pwd.getpwuid(os.geteuid()).pw_name
        return None if lingers(name) else name
    return None


def _remove_tree(directory: Path) -> None:
    import shutil  # noqa: PLC0415 - only for replicas with secrets

    shutil.rmtree(directory, ignore_errors=True)
