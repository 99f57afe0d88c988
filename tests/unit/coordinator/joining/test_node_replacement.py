"""What a token inherits from the node that it replaces."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.joining.admission_rules import Ceiling
from swarmlet.coordinator.joining.node_replacement import inheriting
from swarmlet.coordinator.joining.token_claims import Mint, build_claims
from swarmlet.model.requests import MintRequest
from tests.fakes.records import node

MINT = Mint("c" * 32, "test", bytes(8), (bytes(32),), ("10.0.0.1:7946",), bytes(16), 1)


@pytest.mark.parametrize(
    ("token", "readmitted", "asked", "allowed"),
    [
        ("", "", "", ""),
        ("gpu", "device", "", "device gpu"),
        ("docker", "", "", "docker"),
        ("docker root", "", "gpu", "docker gpu root"),
        ("docker root", "", "no-root", "docker"),
        ("", "", "docker", "docker root"),
        ("offered-docker", "", "", "offered-docker"),
        ("offered-docker", "docker root", "", "docker root"),
        ("offered-docker", "docker", "", "docker"),
    ],
)
def test_the_new_device_may_do_what_the_old_one_could(
    token: str, readmitted: str, asked: str, allowed: str
) -> None:
    request = MintRequest(public_key=bytes(32), allow=tuple(asked.split()))
    old = node(capabilities=tuple(readmitted.split()))
    claims = build_claims(inheriting(request, old, Ceiling(("iot",), tuple(token.split()))), MINT)
    assert (sorted(claims.allow), claims.node_classes) == (allowed.split(), ("iot",))
