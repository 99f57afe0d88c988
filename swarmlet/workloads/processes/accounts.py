"""Finds out which user ids belong to accounts of this machine.

Looking up one id costs as much as listing all accounts, and each workload needs it. So the list is read once
a minute. Directory services list no accounts: where there is one, each id is looked up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from swarmlet.clock import SystemClock
from swarmlet.workloads.processes.user_names import PREFIX

if TYPE_CHECKING:
    from pwd import struct_passwd

boot = SystemClock().boot

#: Seconds until the accounts are listed again.
LOOK_S = 60.0
#: The file that names glibc's sources of accounts (nsswitch.conf(5)); other libraries have one fixed source.
_SOURCES = Path("/etc/nsswitch.conf")
#: Sources that list all their accounts.
_LISTED = frozenset({"files", "compat", "db", "altfiles", "extrausers", "systemd"})


class Accounts:
    """The accounts of this machine. Used by one thread at a time."""

    def __init__(self, now: Callable[[], float] = boot, sources: Path = _SOURCES) -> None:
        self._now = now
        self._sources = sources
        self._until = 0.0
        self._ids: frozenset[int] = frozenset()
        self._are_all = False

    def has(self, uid: int) -> bool:
        """Return whether an account has this id; the users of workloads do not count."""
        import pwd  # noqa: PLC0415 - only an agent that is root needs it

        if self._now() >= self._until:
            accounts = (account for account in pwd.getpwall() if not _is_of_workload(account))
            self._ids = frozenset(account.pw_uid for account in accounts)
            self._are_all = lists_all(_read(self._sources))
            self._until = self._now() + LOOK_S
        if uid in self._ids or self._are_all:
            return uid in self._ids
        try:
            return not _is_of_workload(pwd.getpwuid(uid))
        except KeyError:
            return False


def _is_of_workload(account: struct_passwd) -> bool:
    return account.pw_name == f"{PREFIX}{account.pw_uid}"


def lists_all(sources: Iterable[str]) -> bool:
    """Return whether all accounts can be listed, by the lines of ``nsswitch.conf``."""
    for line in sources:
        database, _, rest = line.partition("#")[0].partition(":")
        if database.strip() == "passwd":
            # Words in brackets say when to continue with the next source.
            return {name for name in rest.split() if name[0] != "[" and name[-1] != "]"} <= _LISTED
    return True


def _read(path: Path) -> list[str]:
    try:
        return path.read_text(errors="replace").splitlines()
    except OSError:
        return []
