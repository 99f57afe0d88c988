"""Several Compose files are read as one, with the paths, variables and lines that each of them means."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import pytest

from swarmlet.manifests.budget import Budget
from swarmlet.manifests.compose.assembly import assemble
from swarmlet.manifests.compose.interpolation import Missing
from swarmlet.manifests.compose.merge import TAGS
from swarmlet.manifests.document import Fault, Value, read_further
from swarmlet.manifests.variables import variables_in


class Texts(NamedTuple):
    """Files by their path."""

    texts: Mapping[str, str]

    @property
    def budget(self) -> Budget:
        """A new counter."""
        return Budget()

    def read(self, path: str) -> tuple[Value, list[Fault]]:
        """Return what a Compose file holds."""
        return read_further(self._text(path).encode(), path, TAGS)

    def variables(self, path: str, known: Mapping[str, str]) -> Mapping[str, str]:
        """Return what a file of variables sets."""
        return variables_in(self._text(path), known)

    def has(self, path: str) -> bool:
        """Return whether there is a file."""
        return path in self.texts

    def _text(self, path: str) -> str:
        if path not in self.texts:
            raise ValueError(f"the file {path} cannot be read: no such file or directory")
        return self.texts[path]


def plain(value: Value) -> Any:
    """Return a value without its places."""
    if isinstance(value.content, dict):
        return {name: plain(one) for name, one in value.content.items()}
    return [plain(one) for one in value.content] if isinstance(value.content, list) else value.content


def read_files(
    texts: Mapping[str, str], paths: Sequence[str] = ("compose.yaml",), **variables: str
) -> tuple[dict[str, Any], list[str]]:
    """Return what files hold together, and what is missing or wrong in them."""
    faults: list[Fault] = []
    root = assemble(paths, Texts(texts), variables, Missing(faults, faults), faults)
    return plain(root), [f"{fault.line.file}:{fault.line} {fault.path} {fault.text}" for fault in faults]  # type: ignore[attr-defined]


def merged(under: str, over: str) -> dict[str, Any]:
    """Return the service ``web`` of two files, each given as its keys."""
    texts = {"a.yaml": f"services: {{web: {{{under}}}}}", "b.yaml": f"services: {{web: {{{over}}}}}"}
    root, faults = read_files(texts, ("a.yaml", "b.yaml"))
    assert not faults
    service: dict[str, Any] = root["services"]["web"]
    return service


@pytest.mark.parametrize(
    ("under", "over", "result"),
    [
        ("image: a, user: x", "image: b", {"image": "b", "user": "x"}),
        ("command: [a, b]", "command: [c]", {"command": ["c"]}),
        ("environment: {A: 1, B: 2}", "environment: [B=3, C]",
         {"environment": {"A": "1", "B": "3", "C": None}}),
        ("environment: {build: 1}", "environment: {build: 2}", {"environment": {"build": "2"}}),
        ("env_file: a.env", "env_file: [b.env]", {"env_file": ["a.env", "b.env"]}),
        ("volumes: [a:/x, b:/y]", "volumes: ['c:/x:ro']", {"volumes": ["c:/x:ro", "b:/y"]}),
        ("volumes: ['${D:-a}:/x']", "volumes: [{source: c, target: /x}]",
         {"volumes": [{"source": "c", "target": "/x"}]}),
        ("ports: ['80:80']", "ports: ['80:80', '81:80']", {"ports": ["80:80", "81:80"]}),
        ("ports: ['127.0.0.1:80:80']", "ports: ['80:80']", {"ports": ["127.0.0.1:80:80", "80:80"]}),
        ("depends_on: [a]", "depends_on: {b: {condition: c}}",
         {"depends_on": {"a": None, "b": {"condition": "c"}}}),
        ("healthcheck: {test: [CMD, a], retries: 3}", "healthcheck: {test: [CMD, b]}",
         {"healthcheck": {"test": ["CMD", "b"], "retries": "3"}}),
        ("build: ./a", "build: {args: [X=1]}", {"build": {"context": "./a", "args": ["X=1"]}}),
        ("ports: ['80:80'], image: a", "ports: !reset []", {"image": "a"}),
        ("ports: ['80:80']", "ports: !override ['81:80']", {"ports": ["81:80"]}),
        ("environment: {A: 1, B: 2}", "environment: {A: !reset null}", {"environment": {"B": "2"}}),
        ("image: a", "image: ", {"image": "a"}),
    ],
)  # fmt: skip
def test_a_file_lies_over_another_by_the_rules_of_compose(
    under: str, over: str, result: dict[str, Any]
) -> None:
    assert merged(under, over) == result


def test_a_service_extends_one_of_another_file_whose_paths_begin_there() -> None:
    texts = {
        "compose.yaml": """
services:
  sum:
    extends: {file: common/base.yaml, service: sum}
    environment: {TWO: "2"}
""",
        "common/base.yaml": """
services:
  sum: {extends: plain, environment: {ONE: "$$1"}, env_file: base.env, volumes: ["./data:/data", "named:/n"]}
  plain: {image: "web:${TAG}", profiles: [never], build: .}
""",
    }
    root, faults = read_files(texts, TAG="3")
    assert not faults
    assert root["services"]["sum"] == {
        "image": "web:3",
        "build": "./common",
        "environment": {"ONE": "$$1", "TWO": "2"},
        "env_file": ["./common/base.env"],
        "volumes": ["./common/data:/data", "named:/n"],
        "profiles": ["never"],
    }


def test_an_included_project_has_its_own_folder_and_variables() -> None:
    texts = {
        "compose.yaml": """
include:
  - db/compose.yaml
  - path: [cache/compose.yaml, cache.yaml]
    project_directory: elsewhere
    env_file: cache.env
services:
  web: {image: web, depends_on: [db]}
""",
        "db/compose.yaml": """
name: other
services:
  db: {image: "db:${TAG}", environment: [TAG, OWN, FAR], volumes: [./data:/data]}
configs: {conf: {file: ./db.conf}}
""",
        "db/.env": "TAG=1\nOWN='a$b'\n",
        "cache/compose.yaml": "services: {cache: {image: 'cache:${TAG}', volumes: [./data:/data]}}",
        "cache.yaml": "services: {cache: {user: me}}",
        "cache.env": "TAG=2",
    }
    root, faults = read_files(texts)
    assert not faults
    assert root == {
        "services": {
            "db": {
                "image": "db:1",
                "environment": {"TAG": "1", "OWN": "a$$b", "FAR": None},
                "volumes": ["./db/data:/data"],
            },
            "cache": {"image": "cache:2", "volumes": ["./elsewhere/data:/data"], "user": "me"},
            "web": {"image": "web", "depends_on": ["db"]},
        },
        "configs": {"conf": {"file": "./db/db.conf"}},
    }
    assert read_files(texts, TAG="9")[0]["services"]["db"]["image"] == "db:9"


def test_a_file_lies_over_what_the_first_one_includes() -> None:
    texts = {
        "compose.yaml": "include: [db.yaml, db.yaml]",
        "db.yaml": "services: {db: {image: db, ports: ['1:1', {target: 2}]}, base: {image: base}}",
        "over.yaml": "services: {db: {image: mine}, web: {extends: {service: base}}}",
    }
    root, faults = read_files(texts, ("compose.yaml", "over.yaml"))
    assert not faults
    assert root["services"] == {
        "db": {"image": "mine", "ports": ["1:1", {"target": "2"}]},
        "base": {"image": "base"},
        "web": {"image": "base"},
    }


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("include: [far.yaml]", "compose.yaml:1 include[0] the file far.yaml cannot be read: no such file"),
        (
            "include: [compose.yaml]",
            "compose.yaml:1 include[0] a file includes itself: compose.yaml > compose.yaml",
        ),
        ("include: [round.yaml]", "round.yaml:2 include[0] a file includes itself: round.yaml > round.yaml"),
        ("include: [broken.yaml]", "broken.yaml:3  a bracket [ is not closed"),
        (
            "include: ['https://example.com/a.git']",
            "include[0] https://example.com/a.git is a remote file",
        ),
        ("include: [{env_file: x}]", "compose.yaml:1 include[0] the entry must specify a file"),
        ("include: [{path: ok.yaml, env_file: x}]", "include[0].env_file the file x cannot be read"),
        ("include: [needs.yaml]", "needs.yaml:1 services.a.image the variable TAG must be set: say which"),
        ("services: {a: {extends: a}}", "compose.yaml:1 services.a.extends the service extends itself"),
        ("services: {a: {extends: b}, b: {extends: a}}", "services.b.extends the service extends itself"),
        ("services: {a: {extends: {file: ok.yaml, service: b}}}", "there is no service 'b' in ok.yaml"),
        (
            "services: {a: {extends: {file: loop.yaml, service: a}}}",
            "loop.yaml:1 services.a.extends the service extends",
        ),
        (
            "services: {a: {extends: {file: far.yaml, service: b}}}",
            "services.a.extends the file far.yaml cannot",
        ),
        ("services: {a: {extends: c}}", "services.a.extends there is no service 'c'"),
        ("include: [many0.yaml]", "the project uses more than 200 Compose files"),
    ],
)
def test_what_cannot_be_read_is_told_with_the_file_and_line_that_names_it(text: str, told: str) -> None:
    texts = {
        "compose.yaml": text,
        "ok.yaml": "services: {a: {image: a}}",
        "round.yaml": "\ninclude: [round.yaml]",
        "broken.yaml": "\n\nservices: [a",
        "needs.yaml": "services: {a: {image: '${TAG:?say which}'}}",
        "loop.yaml": "services: {a: {extends: {file: loop.yaml, service: a}}}",
        **{f"many{n}.yaml": f"include: [many{n + 1}.yaml, ./many{n + 1}.yaml]" for n in range(20)},
        "many20.yaml": "services: {}",
    }
    _, faults = read_files(texts)
    assert len([fault for fault in faults if told in fault]) == 1, faults
