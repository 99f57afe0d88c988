"""When a machine with an ephemeral token gives up its identity."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from swarmlet.identity.store import Birth
from swarmlet.identity.succession import why_anew
from swarmlet.model.ephemeral import ephemeral_jti

GROUP = Birth(ephemeral_jti(bytes(16)), "boot", "board", ("address:a", "machine:m"))
ORDINARY = replace(GROUP, jti=bytes(16))
BOOTED = replace(GROUP, boot_id="later")
OTHER_BOARD = replace(BOOTED, fingerprint="other")
OTHER_ADDRESS = replace(BOOTED, marks=("address:b", "machine:m"))
OTHER_TOKEN = replace(GROUP, jti=ephemeral_jti(b"x" * 16))


@pytest.mark.parametrize(
    ("birth", "now", "facts", "why"),
    [
        (GROUP, GROUP, "", ""),
        (GROUP, replace(GROUP, fingerprint="a new adapter"), "", ""),
        (GROUP, GROUP, "removed", "has left or was removed"),
        (GROUP, GROUP, "removed volumes", "has left or was removed"),
        (GROUP, BOOTED, "", "is from an earlier boot"),
        (GROUP, BOOTED, "volumes", ""),
        (GROUP, OTHER_BOARD, "volumes", "belongs to another machine"),
        (GROUP, OTHER_TOKEN, "", "was created with another token"),
        (GROUP, OTHER_TOKEN, "volumes", ""),
        (ORDINARY, BOOTED, "", ""),
        (ORDINARY, BOOTED, "removed", ""),
        (ORDINARY, OTHER_BOARD, "", "belongs to another machine"),
        (ORDINARY, OTHER_ADDRESS, "", "belongs to another machine"),
    ],
)
def test_an_identity_gives_way_only_when_it_is_spent(birth: Birth, now: Birth, facts: str, why: str) -> None:
    assert why_anew(birth, now, was_removed="removed" in facts, has_volumes="volumes" in facts) == why
