"""The loader knows what it is given, and nothing of the machine that it runs on."""

from __future__ import annotations

import ast
import errno
import hashlib
import posixpath
from pathlib import Path
from types import SimpleNamespace

import pytest

from swarmlet import manifests
from swarmlet.manifests.bundle import Bundle, Format
from swarmlet.manifests.compose.storage.mounts import NoPaths
from swarmlet.manifests.files import Files
from swarmlet.manifests.loader import load
from swarmlet.manifests.options import LoadOptions
from swarmlet.manifests.pasted_file import translate
from swarmlet.model.pasted_file import PastedFile
from swarmlet.model.spec import File

WEB = "services: {web: {image: web, %s}}\n"


class Texts(NoPaths):
    """A folder of texts in memory."""

    typed, current = "", "/shop"

    def __init__(self, texts: dict[str, str]) -> None:
        self._texts = {self.absolute(name): text.encode() for name, text in texts.items()}

    def absolute(self, path: str) -> str:
        return posixpath.normpath(posixpath.join(self.current, path))

    def relative(self, path: str) -> str:
        return path

    def has(self, path: str) -> bool:
        return self.absolute(path) in self._texts

    is_file = has

    def read(self, path: str, most: int) -> bytes:
        if not self.has(path):
            raise FileNotFoundError(errno.ENOENT, "Not pasted")
        return self._texts[self.absolute(path)][:most]

    def measure(self, path: str, target: str) -> File:
        if not self.has(path):
            raise ValueError(f"{path}: not pasted")
        data = self._texts[self.absolute(path)]
        return File(path=target, digest=hashlib.sha256(data).hexdigest(), size=len(data))


class EmptyCluster:
    nodes = workloads = running = all_workloads = volumes = folders = secrets = ()
    can_build = False
    version = ""

    def removed(self, app: str) -> tuple[()]:
        return ()

    def objects(self, namespace: str, *, prune: bool) -> list[dict[str, object]]:
        return []


def loaded(text: str, others: dict[str, str] | None = None, **environment: str) -> Bundle:
    files = Files(["compose.yaml"], {"compose.yaml": text.encode()}, Texts(others or {}))
    return load(files, environment, EmptyCluster(), LoadOptions())


@pytest.fixture(autouse=True)
def _on_a_machine_with_secrets(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    Path(".env").write_text("KEY=private")
    Path("compose.override.yaml").write_text(WEB % "user: private")


def test_a_text_gets_no_variable_of_this_machine() -> None:
    bundle = loaded(WEB % "environment: ['A=${HOME}', 'B=${KEY}', PATH]")
    (web,) = bundle.requests[0].workloads
    assert (web.env, web.user, bundle.faults) == ({"A": "", "B": ""}, None, [])
    assert "are not set: HOME, KEY" in bundle.warnings[0].replace(" and ", ", ")


@pytest.mark.parametrize("path", ["/etc/hostname", "~/.env", ".env"])
@pytest.mark.parametrize(
    "text",
    [
        WEB % "env_file: FILE",
        WEB % "extends: {file: FILE, service: web}",
        WEB % "configs: [c]" + "configs: {c: {file: FILE}}",
        WEB % "secrets: [s]" + "secrets: {s: {file: FILE}}",
        "include: [FILE]",
        "workloads: {web: {command: [cat], files: {x: FILE}}}",
    ],
)
def test_a_text_gets_no_file_of_this_machine(text: str, path: str) -> None:
    bundle = loaded(text.replace("FILE", path))
    assert any("not pasted" in fault.text or "there is no .env" in fault.text for fault in bundle.faults)
    assert (bundle.secrets, bundle.uploads.paths) == ({}, {})


def test_a_compose_project_is_made_of_the_texts_and_variables_that_are_given() -> None:
    text = WEB % "environment: {A: $A, B: $B}, secrets: [s], configs: [c, d]" + (
        "secrets: {s: {file: key}}\nconfigs: {c: {content: hello}, d: {file: page}}"
    )
    others = {".env": "A=file\nB=file", "key": "k", "page": "p", "compose.override.yaml": WEB % "user: me"}
    bundle = loaded(text, others, B="given")
    (request,) = bundle.requests
    (web,) = request.workloads
    assert (bundle.format, request.app, web.user) == (Format.COMPOSE, "shop", "me")
    assert web.env == {"A": "file", "B": "given"}
    assert [*bundle.secrets.values(), *bundle.uploads.contents.values()] == [b"k", b"hello"]
    assert {file.digest for file in web.files} == {*bundle.uploads.contents, bundle.uploads.paths["page"]}


def test_a_build_is_refused_where_nothing_builds() -> None:
    (fault,) = loaded("services: {web: {build: .}}").faults
    assert "cannot build the image, because no container engine is available on this machine" in fault.text


def test_a_look_alike_is_named_in_a_refusal_and_in_no_warning() -> None:
    bundle = loaded(WEB % "cpuset: 0\u20131, restart: on\u2013failure")
    assert bundle.warnings == [
        (
            "compose.yaml:1 services.web.cpuset is ignored: services share all CPUs equally. To limit a "
            "service, write  cpus: 0.5"
        )
    ]
    assert bundle.faults[0].refusal().endswith("the text contains U+2013 (en dash): retype it")


def test_manifests_become_a_request_for_each_namespace() -> None:
    pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: %s}\nspec: {containers: [{image: a}]}\n"
    bundle = loaded(f"{pod % 'one'}---\n{pod % 'two'}")
    assert (bundle.format, [request.app for request in bundle.requests]) == (
        Format.KUBERNETES,
        ["one", "two"],
    )


def test_the_loader_imports_nothing_that_reaches_the_machine() -> None:
    imported = set[str]()
    for path in Path(manifests.__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Import):
                imported |= {alias.name for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                imported |= {f"{node.module}.{alias.name}" for alias in node.names}
    tops = {name.partition(".")[0] for name in imported - {"pathlib.PurePath"}}
    assert not tops & {"os", "pathlib", "io", "sys", "glob", "shutil", "socket", "subprocess", "tempfile"}


@pytest.mark.parametrize(
    ("nodes", "replicas", "options", "is_told"),
    [(2, 2, {}, True), (1, 2, {}, False), (2, 1, {}, False), (2, 2, {"spread": True}, False)],
)
def test_pods_that_are_spread_without_a_choice_get_a_warning(nodes, replicas, options, is_told) -> None:
    pod = "{metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: web}]}}"
    spec = f"{{replicas: {replicas}, selector: {{matchLabels: {{a: b}}}}, template: {pod}}}"
    text = f"{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web}}, spec: {spec}}}"
    cluster = EmptyCluster()
    cluster.nodes, cluster.version = [SimpleNamespace(version="0.4.0", state="ready")] * nodes, "0.4.0"
    bundle = load(
        Files(["a.yaml"], {"a.yaml": text.encode()}, Texts({})), {}, cluster, LoadOptions(**options)
    )
    assert ("--together" in str(bundle)) is is_told


@pytest.mark.parametrize(("keys", "mode"), [("ports: ['80:80']", "service"), ("init: true", "batch")])
def test_a_server_that_may_not_restart_is_no_task(keys, mode) -> None:
    cluster, text = EmptyCluster(), "name: shop\n" + WEB % f"restart: 'no', {keys}"
    bundle = load(
        Files(["compose.yaml"], {"compose.yaml": text.encode()}, Texts({})), {}, cluster, LoadOptions()
    )
    (web,) = bundle.requests[0].workloads
    assert (web.mode, web.restart) == (mode, "never")


def test_a_pasted_command_reads_its_env_file_as_docker_does_and_knows_that_it_has_no_home() -> None:
    text, variables = "docker run --env-file .env -v $HOME/c:/c web", 'A="q r"\nB=x # c\nC=pa$word\n'
    found = translate(PastedFile(text=text, variables=variables), EmptyCluster())
    assert found.request.workloads[0].env == {"A": '"q r"', "B": "x # c", "C": "pa$word"}
    assert not any("$word" in one for one in found.warnings)
    assert any(
        "the host folder ~/c instead, replace ~ with the absolute path" in one for one in found.warnings
    )
    assert any(
        "--env-file is ignored" in one for one in translate(PastedFile(text=text), EmptyCluster()).warnings
    )
