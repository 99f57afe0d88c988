"""What a file asks for, and every fault of it with its line and path."""

from __future__ import annotations

import re
from pathlib import Path

import msgspec
import pytest

from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.manifests.body import limited
from swarmlet.manifests.deploy_file.scripts import prepared
from swarmlet.manifests.deploy_file.sources import resolved
from swarmlet.manifests.deploy_file.workloads import LATER, FileRequests, megabytes, parse_workloads, seconds
from swarmlet.manifests.document import read
from swarmlet.manifests.uploads import UploadList
from swarmlet.model.spec import HealthCheck, LogsPolicy, Mode
from swarmlet.model.workload import Kind, RestartPolicy
from swarmlet.model.workload_requests import SubmitRequest, UpdateRequest

ROOT = Path(__file__).parents[3]
EXAMPLES = sorted((ROOT / "deploy/examples").glob("*.yaml"))


def asked(text: str) -> FileRequests:
    root, faults = read(text.encode())
    found, more = parse_workloads(root)
    assert not faults + more
    return found


def told(text: str) -> list[str]:
    root, faults = read(text.encode())
    return [f"{one.line} {one.path}: {one.text}" for one in sorted(faults + parse_workloads(root)[1])]


SHOP = """\
app: shop
x-common: &common {LEVEL: info}
workloads:
  web:
    image: shop:2.1
    replicas: 3
    env: {<<: *common, COUNTRY: NO}
    health: {http: /healthz, port: 8000, every: 5s, timeout: 500ms}
    update: {max_unavailable: 0, healthy_for: 15s}
    logs: {keep: 7d}
    resources: {cpu: 0.5, memory: 128m}
  thumbs:
    mode: batch
    command: sh -c 'echo "$SWARM_INDEX"'
    count: 200
    deadline: 1h
    stop_grace_s: 2.5
  load: {mode: daemon, command: [load, 1], restart: unless-stopped}
"""


def test_a_file_asks_for_what_run_and_the_api_can() -> None:
    app, (web, thumbs, load), _ = asked(SHOP)
    assert app == "shop"
    assert (web.kind, web.mode, web.replicas) == (Kind.CONTAINER, Mode.SERVICE, 3)
    assert web.env == {"LEVEL": "info", "COUNTRY": "NO"}
    assert web.health is not None
    assert (web.health.every_s, web.health.timeout_s, web.update.healthy_for_s) == (5, 0.5, 15)
    assert web.logs == LogsPolicy(keep_s=7 * 86_400)
    assert (web.resources.cpu, web.resources.memory_mb) == (0.5, 128)
    assert (thumbs.kind, thumbs.replicas, thumbs.deadline_s) == (Kind.PROCESS, 200, 3600)
    assert (thumbs.command, thumbs.stop_grace_s) == (("sh", "-c", 'echo "$SWARM_INDEX"'), 2.5)
    assert (load.command, load.restart) == (("load", "1"), RestartPolicy.ALWAYS)


def test_every_fault_is_told_at_once_where_it_is() -> None:
    text = """\
workloads:
  web:
    helth: {http: /}
    image: web
    replicas: 010
    health: {http: healthz, every: 5, port: 99999}
    env: {A: , B: [1]}
    resources: {memory: 128}
    deadline: 1h
  Load_1: {mode: daemon, command: x, replicas: 3, constraints: zone}
  none: {port: 80}
"""
    assert told(text) == [
        "3 workloads.web.helth: unknown field; did you mean health?",
        "5 workloads.web.replicas: '010' is not a whole number such as 3",
        "6 workloads.web.health.every: '5' is not a duration: write 5s, 5m or 1h",
        "6 workloads.web.health.http: the value must be a path that begins with /, at most 1024 characters",
        "6 workloads.web.health.port: the value must be a whole number from 1 to 65535",
        '7 workloads.web.env.A: the value is missing; for an empty string, write ""',
        "7 workloads.web.env.B: expected a single value, but found a list",
        "8 workloads.web.resources.memory: '128' is not a size: write 128m or 1g",
        "9 workloads.web.deadline: deadline_s applies only to tasks, but a service keeps running",
        (
            "10 workloads.Load_1: name is 'Load_1': it must be lowercase letters and digits, with hyphens "
            "between them"
        ),
        "10 workloads.Load_1.constraints: the constraint 'zone' is not KEY==VALUE or KEY!=VALUE",
        (
            "10 workloads.Load_1.replicas: replicas is 3, but a daemon always has one replica on every "
            "matching node"
        ),
        "11 workloads.none: the workload must have an image, a command or a source",
    ]


@pytest.mark.parametrize("name", LATER)
def test_what_is_planned_is_refused_by_name_with_the_reason(name: str) -> None:
    """Or is there by now: then its row can go."""
    inner = {"gpus": "resources: {gpus: 1}", "disk": "resources: {disk: 1g}"}
    field = inner.get(name, name if ":" in name else f"{name}: [x]")
    (fault,) = told(f"workloads:\n  web:\n    command: x\n    {field}\n")
    assert fault.startswith("4 workloads.web.")
    assert fault.endswith(LATER[name])


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("- a\n", "must begin with  workloads:"),
        ("apiVersion: v1\nkind: Pod\n", "a Kubernetes manifest"),
        ("workloads: {}\n", "no workload is defined"),
        ("wrokloads: {}\n", "did you mean workloads?"),
        ("workloads: {a: [b]}\n", "the value must be a mapping"),
        ("workloads: {a: {command: x, environment: {}}}\n", "did you mean env?"),
        ("workloads: {a: {command: x, memory: 1g}}\n", "did you mean resources: {memory: 256m}?"),
        ("workloads: {a: {command: x, count: 3}}\n", "use replicas instead"),
        ('workloads: {a: {command: "it\'s"}}\n', "quotation mark"),
        ("workloads: {a: {command: x, stop_grace: 1s, stop_grace_s: 1}}\n", "mean the same"),
        ("workloads: {a: {command: x, restart: mabye}}\n", "the valid values are never, on-failure, always"),
        ("workloads: {a: {command: x, logs: {}}}\n", "logs: keep is missing: the value must be 1m to 365d"),
        (
            "workloads: {a: {command: x, secrets: [Key]}}\n",
            "secrets[0]: the value must be a name of lowercase letters",
        ),
        ("workloads: {a: {image: x, resources: {memory: 3m}}}\n", "a container needs at least 7 megabytes"),
    ],
)
def test_what_was_meant_is_told(text: str, said: str) -> None:
    (fault, *_) = told(text)
    assert said in fault


def test_a_fault_is_told_once_at_its_field_whatever_is_written_there() -> None:
    volume = "{name: data, path: '/a/../b; mode'}"
    (fault,) = told(f"workloads:\n  web:\n    image: x\n    mode: service\n    volumes: [{volume}]\n")
    assert fault.startswith("5 workloads.web.volumes: the volume data has the invalid path '/a/../b; mode'")


def test_lengths_and_sizes_are_read_as_people_write_them() -> None:
    assert [seconds(text) for text in ("1h30m", "90 s", "250ms", "5", "soon")] == [5400, 90, 0.25, None, None]
    sizes = ("256m", "1.5g", "1Gi", "512MB", "256", "m")
    assert [megabytes(text) for text in sizes] == [256, 1500, 1073, 512, None, None]


@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: path.stem)
def test_every_example_is_taken_and_says_how(path: Path) -> None:
    text = path.read_text()
    around = LocalFolder(str(path.parent))
    root, _, unfit = prepared(read(text.encode())[0], around)
    root, faults = resolved(root, UploadList(around))
    found, more = parse_workloads(root)
    assert not unfit + faults + more
    assert found.workloads
    assert f"stratoswarm deploy deploy/examples/{path.name}" in text


def test_the_manual_names_every_field_and_none_that_there_is_not() -> None:
    manual = (ROOT / "docs/reference/deploying.md").read_text()
    table, *parts = re.split(r"^## ", manual.partition("\n## The file\n")[2], flags=re.MULTILINE)
    named = set(re.findall(r"^\| `([a-z_]+)`", table, re.MULTILINE))
    in_no_file = {"name", "packages", "lease", "one_per_core", "pod", "proxy"}
    assert named == written(limited(SubmitRequest)) - in_no_file - {"domains"} | {
        "domain",
        "count",
        "source",
        "requirements",
        "python_version",
    }
    assert written(HealthCheck) | written(UpdateRequest) <= set(re.findall(r"`([a-z_]+)", "".join(parts)))


def written(kind: type[msgspec.Struct]) -> set[str]:
    """Return the names of fields as a file has them."""
    return {re.sub(r"_(s|mb)\Z", "", one.encode_name) for one in msgspec.structs.fields(kind)}


def test_too_many_workloads_are_one_fault_before_any_of_them_is_read() -> None:
    def file(count: int, fields: str) -> str:
        return "workloads:\n" + "".join(f"  w{number}: {fields}\n" for number in range(count))

    assert len(asked(file(200, "{image: a}")).workloads) == 200
    (fault,) = told(file(201, "{unknown: 1}"))
    assert "workloads: the file has 201 workloads, but the limit is 200" in fault
