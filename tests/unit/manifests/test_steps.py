"""Steps, secrets as variables and at paths, and health by gRPC: in deploy files, Compose and ``run``."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from swarmlet.cli.admin.workloads.run_request import build_request
from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.spec import HealthCheck, Pushed, Secret, Step
from swarmlet.model.workload import WorkloadSpec, content_of, secret_files_of
from swarmlet.model.workload_rights import needs_root
from tests.unit.manifests.compose.test_to_deploy_file import read_all
from tests.unit.manifests.test_fields import asked, told


def file_of(fields: str) -> str:
    return f"workloads:\n  w: {{{fields}}}\n"


def spec_of(fields: str) -> WorkloadSpec:
    spec = asked(file_of(fields)).workloads[0].spec("w")
    return replace(spec, secrets=tuple(Secret(secret.name, 1) for secret in spec.secrets))


def test_secrets_are_named_once_and_are_files_only_where_that_is_asked_also_after_a_restore() -> None:
    spec = spec_of(
        "image: app, secrets: [plain, both], secret_env: {A: both, B: variable}, secret_files: {/etc/k: key},"
        " before: [{command: migrate now, image: app, secret_env: {C: admin}}]"
    )
    assert [secret.name for secret in spec.secrets] == ["plain", "both", "key", "variable", "admin"]
    assert secret_files_of(spec) == {"plain": "plain", "both": "both", "/etc/k": "key"}
    assert spec.before == (Step("1", ("migrate", "now"), secret_env={"C": "admin"}),)
    again = deployment_of([spec]).workloads[0].spec("w")
    assert {secret.name for secret in again.secrets} == {secret.name for secret in spec.secrets}
    assert replace(again, secrets=spec.secrets) == spec


@pytest.mark.parametrize(
    ("fields", "fault"),
    [
        ("command: a, before: [{name: x}]", "before[0]: step x has nothing to run"),
        (
            "command: a, before: [{command: b, image: c}]",
            "before[0].image: step 1 has image, which applies only to",
        ),
        ("image: a, before: [{command: b}, {name: '1', command: c}]", "two steps with the name 1"),
        (
            "image: a, before: [{command: b, mounts: {/in: /data}}]",
            "mounts '/data', but the workload has no",
        ),
        (
            "image: a, scratch: [/s], before: [{command: b, mounts: {/: /s}}]",
            "step 1 mounts at the invalid path '/'",
        ),
        ("image: a, isolation: strict, before: [{command: b, user: root}]", "step 1 runs as root"),
        ("image: a, before: [{command: b, env: {A=B: c}}]", "is not a valid environment variable name"),
        ("image: a, env: {A: b}, secret_env: {A: key}", "secret_env sets A, which is also set in env"),
        ("image: a, secret_files: {/etc/../key: key}", "which contains an empty component, . or .."),
        ("image: a, secret_files: {./key: key}", "a path in a container must begin with /"),
        ("image: a, secret_files: {/a: key, /a/b: key}", "'/a/b' requires that path to be a directory"),
        ("image: a, volumes: ['d:/d:ro'], secret_files: {/d/key: key}", "but files cannot be added to '/d'"),
        ("command: a, secret_files: {/etc/key: key}", "in its directory that starts with ./"),
        (
            "command: a, health: {tcp: true, service: cart}",
            "health.service applies only to a grpc health check",
        ),
        ("image: a, health: {grpc: true}", "health needs a port"),
    ],
)
def test_a_fault_is_told_where_it_stands(fields: str, fault: str) -> None:
    (sentence,) = told(file_of(fields))
    assert fault in sentence


def test_empty_fields_are_neither_stored_nor_sent() -> None:
    packed = msgspec.msgpack.encode(spec_of("command: a, health: {tcp: true}, before: [], secret_env: {}"))
    assert not [name for name in (b"before", b"secret_env", b"grpc") if name in packed]


def test_a_step_needs_root_and_its_pushed_image_as_a_workload_does() -> None:
    spec = spec_of("image: a, before: [{image: b, user: root}]")
    assert needs_root(spec)
    pushed = replace(spec, before=(replace(spec.before[0], pushed=Pushed("d", 1)),))
    assert content_of(pushed) == {"d"}
    assert deployment_of([pushed]).workloads[0].before == spec.before


def test_run_has_options_for_them() -> None:
    words = (
        "run --secret a --secret b:/etc/b --secret-env C=c --before ./up --health-grpc --health-service s app"
    )
    request = build_request(*parse(build(), words.split()))
    assert (request.secrets, request.secret_files, request.secret_env) == (
        ("a",),
        {"/etc/b": "b"},
        {"C": "c"},
    )
    assert request.before == (Step(entrypoint=("/bin/sh", "-c", "./up")),)
    assert request.health == HealthCheck(grpc=True, service="s")


def test_a_compose_file_has_them() -> None:
    workloads, lost, wrong = read_all("""
services:
  web:
    image: app
    x-secret_env: {KEY: key}
    x-health: {grpc: true, port: 9000}
    pre_start:
      - {command: ./migrate up, environment: [A=1, TAG], per_replica: true}
      - {command: [ls], image: tool, user: "1000", working_dir: /in}
""")
    assert (lost, wrong) == ([], [])
    assert workloads["web"].before == (
        Step(command=("./migrate", "up"), env={"A": "1", "TAG": "9"}),
        Step(command=("ls",), image="tool", user="1000", directory="/in"),
    )
    assert (workloads["web"].secret_env, workloads["web"].health.grpc) == ({"KEY": "key"}, True)
