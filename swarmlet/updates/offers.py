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

    def refusal(detail: str, hint: str = "pass the complete release archive to the command") -> SwarmletError:
        return error(
            Code.UPDATE_REFUSED, program=PROGRAM, version=releases[0].version, detail=detail, hint=hint
        )

    if status.updates.refusal:
        raise refusal(
            status.updates.refusal,
            "fix the problem, or update the coordinator manually on its machine; then run the command again",
        )
    if not all(map(files.is_signed, releases)):
        raise refusal("a signature is invalid")
    own = next((one for one in releases if (one.program, one.processor) == (PROGRAM, processor)), None)
    if own is None:
        hint = f"pass a folder that also contains {PROGRAM}-{processor}"
        raise refusal(f"the release has no {PROGRAM} binary for {processor}", hint)
    if refused := state.refusal(own, (PROGRAM, status.version, processor), status.keys):
        raise refused
    # New nodes learn to trust the key of these agents.
    agents = [release for release in releases if release.program != PROGRAM]
    if not agents or any(agent.key not in status.keys or agent.version != own.version for agent in agents):
        raise refusal(
            "the release has no agent binaries of the same version that are signed with a trusted key"
        )
    return own, agents
