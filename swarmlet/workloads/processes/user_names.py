"""Gives the users of processes names, which ssh, git and ``whoami`` ask for. Blocks on a disk in memory.

The agent leaves ``/etc/passwd`` alone. A process gets a copy with its user in place of that file, where the
agent may make mounts. The agent also writes user records for systemd's source of accounts (nss-systemd(8)),
which a boot removes: for processes without such a copy, and for ``ps`` and ``top``. They cost more than a
short task, so a process with a copy gets one only once it has run for a while.
Nobody can log in as such a user.
"""

from __future__ import annotations

import contextlib
import functools
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.clock import SystemClock
from swarmlet.config.load import foreign_variable

boot = SystemClock().boot

RECORDS: Final = Path("/run/userdb")
PREFIX: Final = "swarmlet-"
_MEMORY: Final = "/dev/shm"  # noqa: S108 - files there get random names
#: Exists where systemd runs, or at least is installed.
_SYSTEMD: Final = Path("/usr/lib/systemd")


@functools.cache
def own_name() -> str:
    """Return the name of the agent's user, for processes that have none of their own."""
    import pwd  # noqa: PLC0415 - only with the first process

    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # a static program does not ask systemd, which names a unit's user in the environment
        return foreign_variable("USER") or f"{PREFIX}{os.geteuid()}"


@contextlib.contextmanager
def account_files(uid: int | None, home: str) -> Iterator[list[tuple[str, str]]]:
    """Yield copies of the files of accounts with a process's own user, each with the path that it covers.

    The copies are removed afterwards: a mount keeps its file.
    """
    name, covers = f"{PREFIX}{uid}", list[tuple[str, str]]()
    home = "/" if {*home} & {*":\n"} else home
    lines = {"/etc/passwd": f"{name}:x:{uid}:{uid}::{home}:/bin/sh", "/etc/group": f"{name}:x:{uid}:"}
    beginning, made = f"{_MEMORY}/{name}-{os.urandom(8).hex()}", list[str]()
    try:
        for path, line in lines.items() if uid is not None else ():
            with contextlib.suppress(OSError):
                text = _accounts(path, int(boot())) + os.fsencode(f"{line}\n")
                copy = f"{beginning}-{len(made)}"
                file = os.open(copy, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o644)
                try:
                    made.append(copy)
                    os.fchmod(file, 0o644)
                    if os.write(file, text) == len(text):
                        covers.append((copy, path))
                finally:
                    os.close(file)
        yield covers
    finally:
        for copy in made:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(copy)  # noqa: PTH108 - text is cheaper, and this is done for each process


@functools.lru_cache(maxsize=2)
def _accounts(path: str, _second: int) -> bytes:
    """Return the lines of a file of accounts; starts within one second share them."""
    return b"".join(line + b"\n" for line in Path(path).read_bytes().splitlines())


class UserNames:
    """The records of the users of one agent's processes; its methods never raise errors of the system."""

    def __init__(self, records: Path = RECORDS) -> None:
        self._records = records
        #: The user id behind each directory that has a record.
        self._uids: dict[str, int] = {}

    def prepare(self) -> bool:
        """Create the directory of the records where systemd is installed; return whether it exists."""
        if self._records.is_dir():
            return True
        if _SYSTEMD.is_dir():
            with contextlib.suppress(OSError):
                self._records.mkdir()
                self._records.chmod(0o755)
        return self._records.is_dir()

    def add(self, uid: int, home: str) -> None:
        """Record the user of the process that works in ``home``."""
        name = f"{PREFIX}{uid}"
        if self._uids.get(home) == uid or not _SYSTEMD.is_dir():
            return
        self._uids[home] = uid
        common = {"gid": uid, "disposition": "system"}
        user = {"userName": name, "uid": uid, "homeDirectory": home, "shell": "/bin/false", "locked": True}
        with contextlib.suppress(OSError, UnicodeEncodeError):
            self.prepare()
            for kind, fields in (("user", user), ("group", {"groupName": name})):
                record = self._records / f"{name}.{kind}"
                record.write_bytes(msgspec.json.encode(fields | common))
                record.chmod(0o644)
                with contextlib.suppress(FileExistsError):
                    (self._records / f"{uid}.{kind}").symlink_to(record.name)

    def remove(self, home: str) -> None:
        """Remove the record of the process that worked in ``home``, unless another agent has replaced it."""
        uid = self._uids.pop(home, None)
        if uid is not None and self._home_of(uid) == home:
            self._unlink(uid)

    def sweep(self, work: Path) -> None:
        """Remove the records of all directories in ``work``, and those whose directory is gone."""
        self._uids.clear()
        for record in self._records.glob(f"{PREFIX}*.user"):
            number = record.stem.removeprefix(PREFIX)
            home = number.isdecimal() and self._home_of(int(number))
            if home and (Path(home).parent == work or not os.path.lexists(home)):
                self._unlink(int(number))

    def _home_of(self, uid: int) -> str:
        try:
            record = (self._records / f"{PREFIX}{uid}.user").read_bytes()
            return str(msgspec.json.decode(record, type=dict[str, object]).get("homeDirectory", ""))
        except (OSError, ValueError, msgspec.MsgspecError):
            return ""

    def _unlink(self, uid: int) -> None:
        for name in (f"{uid}.user", f"{uid}.group", f"{PREFIX}{uid}.group", f"{PREFIX}{uid}.user"):
            with contextlib.suppress(OSError):
                (self._records / name).unlink()
