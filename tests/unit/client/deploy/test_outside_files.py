"""``deploy`` names each file from outside the project that it sends, and no other."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from swarmlet.client.deploy.outside_files import outside, read_by
from swarmlet.manifests.compose.build import Build
from swarmlet.manifests.document import Value
from tests.unit.client.deploy.test_compose_project import asked, folder, refused, write  # noqa: F401 - a fixture

SERVICE = "services: {a: {image: a, %s}}\n"


@pytest.fixture
def home(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:  # noqa: F811 - that fixture
    home = folder.parent / "home"
    (home / "keys").mkdir(parents=True)
    write(home, key="A=1", other__yaml=SERVICE % "user: me", **{"keys/one": "x"})
    write(folder, own="A=1")
    (folder / "link").symlink_to(home / "key")
    (folder / "linked").symlink_to(home / "keys")
    monkeypatch.setenv("HOME", str(home))
    return home


@pytest.mark.parametrize(
    ("text", "named"),
    [
        (SERVICE % "volumes: ['./own:/x:ro'], env_file: own", ""),
        (SERVICE % "volumes: ['~/key:/x:ro']", "key"),
        (SERVICE % "volumes: ['${HOME}/key:/x:ro']", "key"),
        (SERVICE % "volumes: ['../home/keys:/x:ro']", "keys/"),
        (SERVICE % "volumes: ['./link:/x:ro']", "key"),
        (SERVICE % "volumes: ['./linked/one:/x:ro']", "keys/one"),
        (SERVICE % "env_file: ~/key", "key"),
        (SERVICE % "env_file: link", "key"),
        (SERVICE % "configs: [c]" + "configs: {c: {file: ~/key}}", "key"),
        (SERVICE % "secrets: [s]" + "secrets: {s: {file: ../home/key}}", "key"),
        (SERVICE % "extends: {file: ../home/other.yaml, service: a}", "other.yaml"),
        ("workloads: {a: {command: [cat], files: {x: ~/key}}}", "key"),
        ("workloads: {a: {command: [cat], source: linked}}", "keys/"),
    ],
)
def test_a_file_from_outside_is_named(home: Path, capsys, text: str, named: str) -> None:
    Path("compose.yaml").write_text(text)
    asked("compose.yaml", "--dry-run")
    found = re.findall(r"warning: (\S+) is outside the project", capsys.readouterr().err)
    assert found == ([f"{home}/{named}"] if named else [])


def test_a_folder_from_the_root_or_the_home_is_that_of_a_device(home: Path) -> None:
    for path in ("~/keys", home / "keys"):
        Path("compose.yaml").write_text(SERVICE % f"volumes: ['{path}:/x:ro']")
        assert f"no node shares the host folder {home}/keys" in refused()


def test_what_an_image_is_built_from_counts(home: Path) -> None:
    where = Value(1, "build", ".")
    builds = [
        Build(where, ".", ("--build-context", "keys=~/keys"), dockerfile="../home/key"),
        Build(where, "https://example.org/app.git"),
    ]
    named = [sentence.split()[0] for sentence in outside(Path(), read_by(Path(), builds))]
    assert named == [f"{home}/key", f"{home}/keys/"]
