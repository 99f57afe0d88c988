"""Which versions of a program a data directory has kept, and which one is tried. Pure.

The installed program reads this state for as long as a device lives, whatever version wrote it: fields may be
added with defaults, and none may change its meaning.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec
from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.releases import Release, Version, is_higher
from swarmlet.model.updates import FailedUpdate


class Trial(msgspec.Struct, frozen=True):
    """A version that is to be tried at the next start, or that has ``begun`` its trial."""

    version: Version
    attempt: str
    limit_s: int
    begun: bool = False


class State(msgspec.Struct, frozen=True, omit_defaults=True):
    """The versions that passed their trial, newest first; the pending trial; the last one that failed."""

    kept: tuple[Version, ...] = ()
    trial: Trial | None = None
    failed: FailedUpdate | None = None


def passed(state: State, trial: Trial) -> State:
    """Return the state after a trial that went well: the version before it stays too."""
    return State(kept=(trial.version, *(version for version in state.kept if version != trial.version))[:2])


def failed(state: State, trial: Trial, reason: str, *, interrupted: bool = False) -> State:
    """Return the state after a trial from which the program goes back."""
    return replace(state, trial=None, failed=FailedUpdate(trial.version, trial.attempt, reason, interrupted))


def needed(state: State) -> frozenset[str]:
    """Return the versions whose files have to stay."""
    return frozenset(state.kept) | ({state.trial.version} if state.trial else frozenset())


def refusal(release: Release, own: tuple[str, str, str], keys: Collection[str]) -> SwarmletError | None:
    """Return why a program does not take a release whose signature is right, if it does not.

    Args:
        release: What is offered.
        own: The name, the version and the processor of the program.
        keys: The keys that it trusts.
    """
    program, version, processor = own
    if release.key not in keys:
        setting = "SWARM_UPDATE_KEYS" if program == "swarmlet" else "STRATOSWARM_UPDATE_KEYS"
        detail = "the release is signed with a key that this machine does not trust"
        hint = (
            "sign the release with the same key as earlier versions,"
            f" or set {setting}={release.key} on that machine"
        )
    elif (release.program, release.processor) != (program, processor):
        detail = (
            f"the file is {release.program} for {release.processor},"
            f" but the machine's architecture is {processor}"
        )
        hint = f"use the file {program}-{processor}"
    elif not is_higher(release.version, version):
        detail, hint = (
            f"version {version} is running, and only newer versions are accepted",
            "use a newer version",
        )
    else:
        return None
    return error(Code.UPDATE_REFUSED, program=program, version=release.version, detail=detail, hint=hint)
