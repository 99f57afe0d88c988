"""Every bound of a request is told in plain words: field, option, value, what it may be."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest

from swarmlet.coordinator.api.routes import ROUTES
from swarmlet.errors import SwarmletError
from swarmlet.manifests import body
from swarmlet.model.requests import LabelsRequest, MintRequest
from swarmlet.model.spec import HealthCheck
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest

KEY = "A" * 43 + "="
#: Words of a schema language, which nobody who asks need know.
SCHEMA_WORDS = ("$", "`", "Expected", "array", "str ", "int ", "regex", "null or")


def refusal(kind, asked) -> str:
    with pytest.raises(SwarmletError) as caught:
        body.read(kind, asked if isinstance(asked, bytes) else json.dumps(asked).encode())
    assert caught.value.code == "SWL-608"
    said = caught.value.fields["detail"]
    assert not [word for word in SCHEMA_WORDS if word in said], said
    assert len(said) < 1500
    return said


def mint(**asked):
    return MintRequest, {"public_key": KEY, **asked}


def submit(**asked):
    return SubmitRequest, {"kind": "process", **asked}


@pytest.mark.parametrize(
    ("request_of", "said"),
    [
        (mint(expires_s=0), "expires_s (--expires) is 0: it must be 1 to 315360000 seconds (1s to 3650d)"),
        (mint(max_uses=10**25), "max_uses (--uses) is 10000000000000000000000000: it must be a whole number"),
        (mint(cidrs=["::/0"] * 9), "cidrs (--cidr) has 9 entries: it must have at most 8 entries"),
        (mint(cidrs=["10.0.0.0/8", "x" * 70]), "cidrs, entry 2 (--cidr) is 'xxxxxxxxxx"),
        (mint(endpoints=["h:1"] * 5), "endpoints (--endpoint) has 5 entries: it must have at most 4 entries"),
        (mint(endpoints=["h" * 300]), "(300 characters): it must be HOST:PORT, at most 261 characters"),
        (mint(node_classes=["edge"] * 9), "node_classes (--node-type) has 9 entries"),
        (mint(allow=["a"] * 9), "allow (--allow) has 9 entries"),
        (mint(name_pattern="x" * 64), "name_pattern (--name) is 'xxxxx"),
        (mint(force="yes"), "force (--force) is 'yes': it must be true or false"),
        (mint(colour=1), "there is no field 'colour': the valid fields are public_key, expires_s"),
        ((MintRequest, {"public_key": "AAAA"}), "public_key is 'AAAA': it must be base64 of 32 bytes"),
        ((MintRequest, {}), "public_key is missing: it must be base64 of 32 bytes"),
        (submit(command=["true", "x" * 57345]), "command, entry 2 (after --) has 57345 characters"),
        (submit(command=["x"] * 257), "command (after --) has 257 entries: it must have at most 256 entries"),
        (submit(env={"A": "x" * 57345}), "env, the value of 'A' (--env) has 57345 characters"),
        (submit(env={"A" * 256: ""}), "env, a key (--env) is 'AAAA"),
        (submit(env={"": "x"}), "env, a key (--env) is ''"),
        (submit(replicas=0), "replicas (--replicas) is 0: it must be a whole number from 1 to 10000"),
        (submit(replicas=True), "replicas (--replicas) is true"),
        (submit(resources={"cpu": 0}),
         "resources.cpu (--cpu) is 0: it must be more than 0 and up to 4096 cores"),
        (submit(resources={"memory_mb": 0}), "resources.memory_mb (--memory) is 0: it must be 1 to 64000000"),
        (submit(resources={"disk": 1}), "there is no field 'disk': the valid fields are cpu, memory_mb"),
        (submit(resources=3), "resources is 3: it must be an object with the fields cpu, memory_mb"),
        (submit(stop_grace_s=7200), "stop_grace_s (--stop-grace) is 7200: it must be 0 to 3600 seconds"),
        (submit(restart="x"), "restart (--restart) is 'x': it must be never, on-failure, always"),
        (submit(name=None), "name (--name) is null: it must be a string of at most 63 characters"),
        (submit(constraints=["a==b"] * 33), "constraints (--constraint) has 33 entries"),
        ((SubmitRequest, [1]), (
            "the request body is a list of 1: it must be an object with the fields kind, name"
        )),
        ((SubmitRequest, b"{"), "the request body is not valid JSON"),
        ((LabelsRequest, {"labels": {}}), "labels (KEY=VALUE) has 0 entries: it must have 1 to 64 entries"),
        ((LabelsRequest, {"labels": {"a b": "x"}}), "labels, a key (KEY=VALUE) is 'a b': it must be a name"),
        ((LabelsRequest, {"labels": {"a": "\n"}}), "labels, the value of 'a' (KEY=VALUE) is '\\n'"),
    ],
)  # fmt: skip
def test_what_is_out_of_bounds_is_told_in_plain_words(request_of, said: str) -> None:
    assert said in refusal(*request_of)


def test_every_fault_is_named_and_a_flood_of_them_is_cut() -> None:
    said = refusal(*mint(expires_s=0, max_uses=0))
    assert "--expires" in said
    assert "--uses" in said
    assert refusal(*submit(command=["x" * 60_000] * 50)).endswith("; and 45 more")


def test_what_is_run_is_not_repeated_since_it_may_hold_a_secret() -> None:
    assert "hunter2" not in refusal(
        *submit(env={"PASSWORD": "hunter2" * 10_000}, command=["hunter2" * 10_000])
    )


def test_what_fits_is_read() -> None:
    kind, asked = submit(command=["true"], resources={"cpu": 1}, node_type=None, env={"A": ""})
    assert body.read(kind, json.dumps(asked).encode()).resources.cpu == 1.0


def test_a_stored_workload_beyond_the_limits_of_today_opens() -> None:
    limits_of_then = {"name": "n" * 100, "kind": "process", "replicas": 20_000, "health": {"every_s": 0}}
    spec = msgspec.convert({**limits_of_then, "orbits": 3}, WorkloadSpec)
    assert (spec.replicas, spec.health) == (20_000, HealthCheck(every_s=0))


def test_the_page_of_the_api_lists_what_every_field_takes() -> None:
    page = (Path(__file__).parents[3] / "docs/reference/api.md").read_text()
    kinds = [route.body for route in ROUTES if route.body is not None]
    rows = [
        f"| {kind.__name__} | {name} | {flag} | {takes} |"
        for kind in dict.fromkeys(kinds)
        for name, flag, takes in body.taken(kind)
    ]
    assert len(rows) > 20
    assert [row for row in page.splitlines() if row.startswith(("| MintRequest |", "| RevokeRequest |"))]
    missing = [row for row in rows if row not in page]
    assert not missing
