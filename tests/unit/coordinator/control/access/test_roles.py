"""Who is refused is told the command that would allow it, and that takes nothing else away."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.control.access.roles import Access, Role


@pytest.mark.parametrize(
    ("access", "needed", "command"),
    [
        (Access("ana", "ana", Role.VIEWER), Role.OPERATOR, "ana operator"),
        (Access("ana", "ana", Role.VIEWER, exec=True), Role.ADMIN, "ana admin --exec"),
        (Access("ana", "ana", Role.VIEWER, scope="room=lab"), Role.OPERATOR, "ana operator"),
        (Access("ana", "ana", Role.VIEWER, scope="room=lab"), Role.ADMIN, "ana admin --on all"),
    ],
)
def test_the_command_that_would_allow_it_keeps_other_rights(
    access: Access, needed: Role, command: str
) -> None:
    refused = access.refusal(needed, part=True)
    assert refused is not None
    assert refused.next.endswith(f"stratoswarm users grant {command}")
