"""Starts the right version of a program: the one on trial, the newest that was kept, or the installed one.

The installed file never changes. It is the one that checks signatures and decides here, after it has given up
root: so a file in the data directory never runs with more rights than the user who could write it.
"""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Callable, Collection
from typing import NamedTuple, NoReturn

from msgspec.structs import replace

from swarmlet import __version__
from swarmlet.config.parse import without_tokens
from swarmlet.errors import SwarmletError
from swarmlet.model.releases import is_higher
from swarmlet.system import installation
from swarmlet.updates import state
from swarmlet.updates.parent import RESTART, Parent
from swarmlet.updates.state import State, Trial
from swarmlet.updates.store import ProgramStore

_log = logging.getLogger(__name__)


class Data(NamedTuple):
    """Guards data that a new version may make unreadable for the earlier one; each call gets the version.

    Attributes:
        keep: Called before a trial, which does not begin if it raises.
        go_back: Called when a trial has failed, before that is recorded; again after a power cut. It returns
            why there is no way back, or an empty text.
    """

    keep: Callable[[str], None] = lambda _version: None
    go_back: Callable[[str], str] = lambda _version: ""


def hand_over(store: ProgramStore, keys: Collection[str], data: Data = Data()) -> None:  # noqa: B008 - immutable
    """Become a newer version in ``store`` that one of ``keys`` signed; return if this one is to run.

    Call it before any thread, lock or socket exists.

    Args:
        store: The updates of this program.
        keys: The keys that it trusts.
        data: Guards its data during a trial.
    """
    if not _decides(store):
        return
    with store.locked() as is_locked:
        if not is_locked:  # another process tries a version, and has the data directory
            return
        current = store.load()
        if current.trial is not None:
            current = _try(store, keys, current, current.trial, data)
    start_kept(store, keys, current)


def _decides(store: ProgramStore) -> bool:
    """Return whether this is the installed program, and the updates belong to its user."""
    return installation.can_update_itself() and not installation.is_update() and store.is_own()


def start_kept(store: ProgramStore, keys: Collection[str], current: State) -> None:
    """Become the newest kept version that one of ``keys`` signed; return if this one is to run."""
    for version in current.kept if _decides(store) else ():
        if not is_higher(version, __version__):
            return
        if not (store.directory / version).exists():  # that is how a user rolls back
            continue
        try:
            path = str(store.verified(version, keys).path)
            sys.stderr.flush()
            os.execve(path, [path, *_arguments()], installation.environment_of_update(store.program))  # noqa: S606 - no shell
        except (SwarmletError, OSError) as failure:
            why = failure.what if isinstance(failure, SwarmletError) else failure
            _log.error("failed to start version %s, so an earlier version runs: %s", version, why)


def restart(program: str, parent: Parent) -> NoReturn:
    """Start the installed program in the place of this one, which has ended its work; it tries the update."""
    sys.stderr.flush()
    if parent.waits:
        os._exit(RESTART)
    installation.start_installed(program, _arguments())


def _arguments() -> list[str]:
    """Return the arguments of this process for the next one: a member needs no token."""
    return [without_tokens(word) for word in sys.argv[1:]]


def _try(store: ProgramStore, keys: Collection[str], current: State, trial: Trial, data: Data) -> State:
    """Run a trial; return only if it fails, with the state after that."""
    from swarmlet.updates.trial import Failure  # noqa: PLC0415 - once for each update

    if trial.begun:
        failure = Failure("the new version's test run was interrupted, for example by a power cut")
    else:
        try:
            failure = Failure(*_run(store, keys, current, trial, data))
        except SwarmletError as damage:
            failure = Failure(damage.what)
        except OSError as fault:
            failure = Failure(
                f"the new version could not be started: {(fault.strerror or str(fault)).lower()}"
            )
    is_interrupted = trial.begun or failure.exit_code is not None
    if lasting := data.go_back(trial.version):
        _log.error(
            "version %s failed its test run: %s; it is not rolled back, because %s",
            trial.version,
            failure.reason,
            lasting,
        )
        reason = f"{failure.reason}, and {lasting}"
        current = state.failed(state.passed(current, trial), trial, reason, interrupted=is_interrupted)
    else:
        _log.error(
            "version %s failed: %s; rolled back to the previous version", trial.version, failure.reason
        )
        current = state.failed(current, trial, failure.reason, interrupted=is_interrupted)
        if not is_interrupted:  # else the next attempt needs the file, which may have come over a slow line
            store.remove(trial.version)
    try:
        store.save(current)
    except OSError as fault:
        _log.warning("failed to save the result of the update: %s", fault)
    if failure.exit_code is not None:
        sys.exit(failure.exit_code)
    return current


def _run(
    store: ProgramStore, keys: Collection[str], current: State, trial: Trial, data: Data
) -> tuple[str, int | None]:
    """Start the version of a trial, and give way to it if it is good; else return why it is not.

    Raises:
        SwarmletError: Its file is damaged, or its data could not be kept.
        OSError: It could not be started, or the state could not be saved.
    """
    from swarmlet.updates.trial import Child  # noqa: PLC0415 - once for each update

    path = store.verified(trial.version, keys).path
    data.keep(trial.version)
    store.save(replace(current, trial=replace(trial, begun=True)))
    _log.info(
        "starting a new version on probation: it is rolled back unless it connects",
        extra={"version": trial.version, "limit_s": trial.limit_s},
    )
    child = Child(path, store.program, _arguments())
    try:
        if failure := child.judge(trial.limit_s):
            return failure
        store.save(state.passed(current, trial))
        _log.info("the new version works and is kept", extra={"version": trial.version})
        store.sweep()
        child.give_way(store.program, _arguments())
    finally:
        child.end()
        child.close()
