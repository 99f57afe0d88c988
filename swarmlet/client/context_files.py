"""The clusters to which a user logged in, as files in the user's home.

::

    ~/.config/stratoswarm/        on Windows in %APPDATA%
        chosen                    the name of the context that commands use
        contexts/NAME/            0700; appears whole or not at all
            context.json          addresses of the cluster, its name, the user's name there
            ca.pem                checks its certificate; empty for one that the system trusts
            token                 0600
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from swarmlet import decoding
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.names import is_node_name
from swarmlet.system import portable

if TYPE_CHECKING:
    from pathlib import Path

#: The context of this machine's own cluster.
LOCAL: Final = "local"
_FACTS, _AUTHORITY, _TOKEN, _CHOSEN = "context.json", "ca.pem", "token", "chosen"
_FOLDER: Final = "stratoswarm"
_LONGEST: Final = 64 * 1024


class ContextInfo(msgspec.Struct, frozen=True):
    """The stored facts of a context; ``expires_ms`` is 0 for a token whose end is not known here."""

    endpoints: tuple[str, ...]
    cluster: str
    user: str
    expires_ms: int


class Context(NamedTuple):
    """A cluster on another machine, with the user's access to it."""

    name: str
    facts: ContextInfo
    authority: str
    token: str


def directory() -> Path:
    """Return the directory of the files.

    Raises:
        SwarmletError: ``SWL-711``: the user's home is unknown.
    """
    from pathlib import Path  # noqa: PLC0415 - commands for this machine's cluster do without

    base = Path(portable.config_home())
    if not base.is_absolute():
        hint = "set HOME or XDG_CONFIG_HOME to a directory that you own"
        raise error(
            Code.CONTEXT_UNUSABLE,
            name="of this user",
            detail="your home directory cannot be determined",
            hint=hint,
        )
    return base / _FOLDER


def names() -> tuple[str, ...]:
    """Return the names of all contexts."""
    with contextlib.suppress(OSError, SwarmletError):
        return tuple(
            sorted(entry.name for entry in (directory() / "contexts").iterdir() if is_node_name(entry.name))
        )
    return ()


def usable() -> tuple[str, ...]:
    """Return the names of all contexts, and first that of this machine's cluster if it can have one."""
    return (LOCAL, *names()) if portable.IS_LINUX else names()


def chosen() -> str:
    """Return the context of commands that name none."""
    path = f"{portable.config_home()}/{_FOLDER}/{_CHOSEN}"
    if os.path.isabs(path):  # noqa: PTH117 - pathlib costs milliseconds at every start
        with contextlib.suppress(OSError, UnicodeDecodeError), open(path, encoding="utf-8") as file:  # noqa: PTH123
            return file.read().strip()[:_LONGEST] or LOCAL
    return LOCAL


def choose(name: str) -> None:
    """Store the context that commands use from now on."""
    with _writing(name):
        base = directory()
        base.mkdir(mode=0o700, parents=True, exist_ok=True)
        draft = base / f".{_CHOSEN}.{os.getpid()}"
        draft.unlink(missing_ok=True)
        _write(draft, name + "\n")
        draft.replace(base / _CHOSEN)


def authority_of(name: str) -> str:
    """Return the certificate that checks a context's cluster; empty when it cannot be read."""
    with contextlib.suppress(OSError, SwarmletError, UnicodeDecodeError):
        return (directory() / "contexts" / name / _AUTHORITY).read_text("ascii")
    return ""


def read(name: str) -> Context:
    """Return a context.

    Raises:
        SwarmletError: ``SWL-711``: there is none, others can read its token, or it is damaged.
    """
    known = ", ".join(usable())
    if name not in names():
        hint = f"choose one of these: {known}" if known else "stratoswarm login INVITATION"
        raise error(Code.CONTEXT_UNUSABLE, name=name, detail="no context has that name", hint=hint)
    folder = directory() / "contexts" / name
    try:
        _refuse_open(name, folder)
        return Context(
            name,
            decoding.from_json((folder / _FACTS).read_bytes(), ContextInfo),
            (folder / _AUTHORITY).read_text("ascii"),
            (folder / _TOKEN).read_text("ascii").strip(),
        )
    except (OSError, ValueError) as failure:
        detail = failure.strerror if isinstance(failure, OSError) else "the context's files are damaged"
        hint = f"stratoswarm context rm {name}, then log in with a new invitation"
        raise error(Code.CONTEXT_UNUSABLE, name=name, detail=str(detail).lower(), hint=hint) from None


def _refuse_open(name: str, folder: Path) -> None:
    """Refuse a token that others may have read or changed; Windows keeps others out of a user's profile."""
    if not portable.HAS_MODES:
        return
    for path in (folder, folder / _TOKEN, folder / _FACTS, folder / _AUTHORITY):
        status = path.stat()
        if status.st_uid not in {os.geteuid(), 0} or stat.S_IMODE(status.st_mode) & 0o077:
            detail = f"other users of this machine have access to {path}"
            hint = (
                f"chmod -R go= {folder}; if the files were exposed for long, log in again with a new "
                "invitation"
            )
            raise error(Code.CONTEXT_UNUSABLE, name=name, detail=detail, hint=hint)


#: Bytes that a draft holds for the facts, which are known only when the invitation is used up.
_FACTS_ROOM = 8192


@contextlib.contextmanager
def drafted(authority: str, token: str) -> Iterator[Path]:
    """Yield a directory with the secrets of a context; it is gone after the block unless it was kept.

    Raises:
        SwarmletError: ``SWL-711``: nothing can be written there, or others could read it.
    """
    from swarmlet.system.permissions import lost  # noqa: PLC0415 - commands that only read a context do without

    with _writing("new"):
        contexts = directory() / "contexts"
        contexts.mkdir(mode=0o700, parents=True, exist_ok=True)
        draft = contexts / f".new-{os.getpid()}"
        _remove(draft)  # left by a killed process
        draft.mkdir(mode=0o700)
    try:
        with _writing("new"):
            _write(draft / _AUTHORITY, authority)
            _write(draft / _TOKEN, token + "\n")
            _write(draft / _FACTS, " " * _FACTS_ROOM)
            if portable.HAS_MODES and (refusal := lost(str(draft / _TOKEN))):
                detail = f"{contexts} is on {refusal.fields['system']}, where {refusal.fields['detail']}"
                raise error(
                    Code.CONTEXT_UNUSABLE,
                    name="new",
                    detail=detail,
                    hint="set XDG_CONFIG_HOME to a directory on another disk",
                )
        yield draft
    finally:
        _remove(draft)


def keep(draft: Path, name: str, facts: ContextInfo) -> None:
    """Complete a draft and store it as the context ``name``, in place of an earlier one."""
    with _writing(name):
        (draft / _FACTS).unlink(missing_ok=True)
        _write(draft / _FACTS, msgspec.json.encode(facts).decode() + "\n")
        folder, old = draft.parent / name, draft.with_name(f".old-{os.getpid()}")
        with contextlib.suppress(FileNotFoundError):
            folder.rename(old)
        draft.rename(folder)
        _remove(old)


def move(context: Context, endpoints: tuple[str, ...]) -> None:
    """Store the new addresses of a context's cluster; ignore a disk that cannot store them."""
    facts = msgspec.structs.replace(context.facts, endpoints=endpoints)
    with contextlib.suppress(OSError, SwarmletError):
        folder = directory() / "contexts" / context.name
        draft = folder / f".{_FACTS}.{os.getpid()}"
        try:
            _write(draft, msgspec.json.encode(facts).decode() + "\n")
            draft.replace(folder / _FACTS)
        finally:
            draft.unlink(missing_ok=True)


def _remove(folder: Path, *, is_sure: bool = False) -> None:
    """Remove a directory; only with ``is_sure`` raise an error for files that stay."""
    import shutil  # noqa: PLC0415 - commands that only read a context do without

    shutil.rmtree(folder, ignore_errors=not is_sure)


def _write(path: Path, text: str) -> None:
    handle = os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600)
    with open(handle, "w", encoding="utf-8") as file:  # noqa: PTH123 - a descriptor
        file.write(text)
        file.flush()
        os.fsync(handle)


def forget(name: str) -> None:
    """Remove a context's files."""
    if name not in names():
        raise error(
            Code.CONTEXT_UNUSABLE, name=name, detail="no context has that name", hint="stratoswarm context ls"
        )
    with _writing(name):
        _remove(directory() / "contexts" / name, is_sure=True)


@contextlib.contextmanager
def _writing(name: str) -> Iterator[None]:
    try:
        yield
    except OSError as failure:
        detail = f"{failure.filename or directory()}: {(failure.strerror or '?').lower()}"
        hint = (
            "free some disk space, make the directory writable, or set XDG_CONFIG_HOME to another directory"
        )
        raise error(Code.CONTEXT_UNUSABLE, name=name, detail=detail, hint=hint) from None
