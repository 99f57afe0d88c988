"""Decides which files of a release a coordinator takes. The command asks this before it uploads them."""

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.coordinator_updates import PROGRAM, ProgramStatus
from swarmlet.model.releases import Release
from swarmlet.updates import files, state


def chosen(releases: Sequence[Release], status: ProgramStatus) -> tuple[Release, list[Release]]:
    """Return the file that a coordinator takes of a request, and the agents that it hands out then.

    Raises:
        SwarmletError: ``SWL-321``: it takes none.
    """
    processor = status.updates.processor

    def refusal(detail: str, hint: str = "give the command the whole archive of a release") -> SwarmletError:
        return error(
            Code.UPDATE_REFUSED, program=PROGRAM, version=releases[0].version, detail=detail, hint=hint
        )

    if status.updates.refusal:
        raise refusal(
            status.updates.refusal, "solve that, or update it on its machine; then run the command again"
        )
    if not all(map(files.is_signed, releases)):
        raise refusal("a signature is wrong")
    own = next((one for one in releases if (one.program, one.processor) == (PROGRAM, processor)), None)
    if own is None:
        hint = f"give the command a folder that has {PROGRAM}-{processor} too"
        raise refusal(f"there is no {PROGRAM} for {processor}", hint)
    if refused := state.refusal(own, (PROGRAM, status.version, processor), status.keys):
        raise refused
    # New nodes learn to trust the key of these agents.
    agents = [release for release in releases if release.program != PROGRAM]
    if not agents or any(agent.key not in status.keys or agent.version != own.version for agent in agents):
        raise refusal("it comes without agents of its version that a trusted key signed")
    return own, agents
