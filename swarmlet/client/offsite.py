"""Turns the off-site copies of backups on, shows their state, and brings a backup back from them."""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import subprocess
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.recovery_sheet import Keys, keys_in, sheet_of
from swarmlet.client.reporter import Reporter
from swarmlet.client.workload import Workload
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model.backups import BACKUP_NAME
from swarmlet.model.offsite import (
    NO_SUCH_BACKUP,
    PASSWORD,
    REPOSITORY,
    WRONG_PASSWORD,
    DownloadRequest,
    OffsiteRequest,
    OffsiteView,
    without_password,
)
from swarmlet.model.offsite_workload import CONTENT, FILES, HOST_KEY, KNOWN_HOSTS, SSH_KEY, lacks_host_key
from swarmlet.model.text import printable
from swarmlet.model.views import WorkloadView
from swarmlet.model.warning_classes import Harmless

_REMOTE: Final = re.compile(r"(s3|sftp|rest|b2|azure|gs|swift|rclone):\S+")
_MOST_FILE, _MOST_SHEET = 32 * 1024, 1024 * 1024
#: The first lines of restic's output that an error shows, and the last ones that the status searches.
_SHOWN, _SEARCHED = 2, 50


class Place(NamedTuple):
    """The address of a repository, restic's variables for it, and the path of the recovery sheet."""

    repository: str
    variables: Mapping[str, str]
    sheet: Path


def turn_on(
    api: Api,
    place: Place,
    settings: OffsiteRequest,
    reporter: Reporter,
    ask_password: Callable[[], str] = str,
) -> OffsiteView:
    """Open or create a repository, write the recovery sheet, and let the cluster copy its backups there.

    Args:
        api: The cluster.
        place: The repository. An earlier sheet for it gives its passwords and variables.
        settings: All of the request but its variables and its passphrase.
        reporter: Takes progress and warnings.
        ask_password: Returns the password of a repository that exists; nothing if nobody can be asked.

    Raises:
        SwarmletError: ``SWL-400``: an option is wrong; ``SWL-566``: restic cannot use the repository.
    """
    _refuse_copied_sheet(api, place.sheet, {settings.folder, *settings.also})
    earlier, cluster = _earlier_keys(place), api.cluster.get()
    keys = _keys(place, earlier)
    shared = api.deployments.folders().items
    nodes = (
        {settings.node}
        if settings.node
        else {node for one in shared if one.name == settings.folder for node in one.nodes}
    )
    paths = {one.name: one.path for one in shared if not nodes.isdisjoint(one.nodes)}

    def opened(keys: Keys) -> OffsiteRequest:
        request = replace(settings, variables=dict(keys.variables), passphrase=keys.passphrase)
        text = sheet_of(keys, cluster.name, cluster.cluster_id, settings, paths)
        if earlier is None:  # first, so that no repository ever has a password that nobody knows
            _write(place.sheet, text)
        try:
            task = api.offsite.prepare(request)
            reporter.say(
                f"opening {without_password(place.repository)} and downloading the backups that are missing "
                "from the folder"
            )
            lines = _output_of(api, task).splitlines()
            for name in filter(BACKUP_NAME.fullmatch, lines):
                reporter.say(f"downloaded {name}")
        except SwarmletError as failure:
            if earlier is None and failure.code in {Code.OFFSITE_FAILED, Code.REQUEST_REFUSED}:
                place.sheet.unlink(missing_ok=True)
            raise
        keys = _pin_host_key(keys, lines, reporter)
        _write(place.sheet, sheet_of(keys, cluster.name, cluster.cluster_id, settings, paths))
        return replace(request, variables=dict(keys.variables))

    try:
        request = opened(keys)
    except SwarmletError as failure:
        if failure.fields.get("exit_code") != str(WRONG_PASSWORD) or not (password := ask_password()):
            raise
        request = opened(keys._replace(variables={**keys.variables, PASSWORD: password}))
    before = api.offsite.get()
    for name in [name for name in before.folders if name not in {settings.folder, *settings.also}]:
        reporter.warn(
            Harmless.AS_WRITTEN.note(f"{name} is no longer copied; to keep copying it, add  --also {name}")
        )
    if earlier is None and before.repository == without_password(place.repository):
        reporter.warn(
            Harmless.ADVICE.note(
                "keep the earlier recovery sheet too: the copies made so far need its passphrase"
            )
        )
    return api.offsite.turn_on(request)


def _pin_host_key(keys: Keys, lines: Iterable[str], reporter: Reporter) -> Keys:
    """Return the keys with that of a new SFTP server, which the task that opened it has printed."""
    known = [line.removeprefix(HOST_KEY) for line in lines if line.startswith(HOST_KEY)]
    if not (known and lacks_host_key(keys.variables)):
        return keys
    reporter.say("stored the server's host key; the copies will refuse any other")
    return keys._replace(variables={**keys.variables, KNOWN_HOSTS + CONTENT: "\n".join(known)})


def status(api: Api) -> OffsiteView:
    """Return the state of the copies, with the figures that the last good run has printed."""
    view = api.offsite.get()
    with contextlib.suppress(SwarmletError):
        output = (
            b"".join(api.workloads.logs(view.workload_id, tail=str(_SEARCHED))) if view.copied_ms else b""
        )
        for line in output.splitlines():
            with contextlib.suppress(msgspec.MsgspecError, UnicodeDecodeError):
                said = msgspec.json.decode(line, type=_Figures)
                view = replace(view, checked_ms=said.checked * 1000) if said.checked else view
                view = view if said.data_added_packed is None else replace(view, added=said.data_added_packed)
    return view


class _Figures(msgspec.Struct):
    """The summary of ``restic backup --json``, or the last line of a run."""

    data_added_packed: int | None = None
    checked: int = 0


def download(api: Api, request: DownloadRequest) -> str:
    """Bring a backup back into its folder, and return its name.

    Raises:
        SwarmletError: ``SWL-566``: there is none, or restic cannot read it.
    """
    return _output_of(api, api.offsite.download(request)).split()[-1]


def _output_of(api: Api, task: WorkloadView) -> str:
    """Wait for a task that runs restic, remove it, and return what it has printed."""
    try:
        return Workload(api, task).output()
    except subprocess.CalledProcessError as failure:
        raise _failure_of(failure.returncode, failure.stderr) from None
    finally:
        with contextlib.suppress(SwarmletError):
            api.deployments.remove(task.spec.name)


def _failure_of(code: int, output: str) -> SwarmletError:
    lines = dict.fromkeys(printable(line.strip(), 300) for line in output.splitlines() if line.strip())
    if "Host key verification failed" in output:
        detail = "the SFTP server has another host key than the stored one"
        hint = "if you have replaced the server, give its new key:  --ssh-known-hosts FILE"
        return error(Code.OFFSITE_FAILED, detail=detail, hint=hint, exit_code=str(code))
    detail, hint = {
        WRONG_PASSWORD: (
            "the repository already exists, and has a different password",
            f"specify its recovery sheet with  --sheet FILE,  or add {PASSWORD} to  --env-file",
        ),
        NO_SUCH_BACKUP: ("the off-site copies have no such backup", "check the name, or choose a later time"),
    }.get(
        code,
        (
            f"restic failed: {' | '.join([*lines][:_SHOWN])}",
            "check the repository's address and credentials",
        ),
    )
    return error(Code.OFFSITE_FAILED, detail=detail, hint=hint, exit_code=str(code))


def _keys(place: Place, earlier: Keys | None) -> Keys:
    if not _REMOTE.fullmatch(place.repository):
        shown = printable(without_password(place.repository), 80)
        detail = f"{shown!r} is not the address of a remote repository"
        raise usage_error(detail, "s3:https://s3.example.com/BUCKET  or  sftp:USER@HOST:/PATH")
    given = dict(place.variables)
    for name in ("RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND", "RESTIC_REPOSITORY_FILE"):
        if name in given:
            raise usage_error(
                f"{name} is not supported, because restic runs on the node and not on this machine",
                f"use {PASSWORD} and the URL instead",
            )
    for name in given.keys() & set(FILES):
        given[name + CONTENT] = _content_of(given.pop(name))
    known = earlier or Keys({PASSWORD: secrets.token_urlsafe(32)}, secrets.token_urlsafe(32))
    variables = {**known.variables, **given, REPOSITORY: place.repository}
    if place.repository.startswith("sftp:") and SSH_KEY + CONTENT not in variables:
        raise usage_error("SFTP needs a private key without a passphrase", "--ssh-key FILE")
    return Keys(variables, known.passphrase)


def _content_of(path: str) -> str:
    try:
        with Path(path).expanduser().open("rb") as file:
            data = file.read(_MOST_FILE + 1)
        if len(data) <= _MOST_FILE and b"\0" not in data:
            return data.decode().replace("\r\n", "\n").strip()
        problem = "is not a text file of at most 32 KiB"
    except (OSError, UnicodeDecodeError) as failure:
        problem = f"cannot be read: {(getattr(failure, 'strerror', '') or 'it is not text').lower()}"
    raise usage_error(f"the file {path} {problem}", "specify a key or certificate file on this machine")


def _earlier_keys(place: Place) -> Keys | None:
    """Return the keys of the sheet that is there; refuse to overwrite any other file."""
    if not os.path.lexists(place.sheet):
        return None
    keys = None
    with contextlib.suppress(OSError), place.sheet.open(encoding="utf-8", errors="replace") as file:
        keys = keys_in(file.read(_MOST_SHEET))
    if keys is None or without_password(keys.variables.get(REPOSITORY, "")) != without_password(
        place.repository
    ):
        what = (
            "is not a readable recovery sheet"
            if keys is None
            else "is the recovery sheet of another repository"
        )
        raise usage_error(f"{place.sheet} {what}, and was not changed", "choose a new file:  --sheet FILE")
    return keys


def _refuse_copied_sheet(api: Api, sheet: Path, folders: set[str]) -> None:
    for folder in api.deployments.folders().items:
        if folder.name in folders and sheet.resolve().is_relative_to(folder.path):
            detail = (
                f"{sheet} would be inside the host folder {folder.name}, so it would be copied along with "
                "the backups that it unlocks"
            )
            raise usage_error(detail, "write it elsewhere:  --sheet ~/recovery.txt")


def _write(sheet: Path, text: str) -> None:
    """Replace a file by one that only its owner may read, also across a power cut."""
    new = sheet.with_name(f".{sheet.name}.new")
    try:
        new.unlink(missing_ok=True)
        with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(text.encode())
            file.flush()
            os.fsync(file.fileno())
        new.replace(sheet)
    except OSError as failure:
        detail = f"{sheet} cannot be written: {(failure.strerror or str(failure)).lower()}"
        raise usage_error(detail, "choose another file:  --sheet FILE") from None
