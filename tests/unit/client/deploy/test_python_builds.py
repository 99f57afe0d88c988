"""Which interpreter nodes get, and how standalone builds come to this machine."""

from __future__ import annotations

import hashlib
import io
import json
import re
import subprocess
import sys
import tarfile
from pathlib import Path
from urllib.parse import unquote
from urllib.request import url2pathname

import pytest

from swarmlet.client.deploy import python_builds
from swarmlet.client.deploy.interpreter_choice import candidates
from swarmlet.errors import SwarmletError
from swarmlet.manifests.deploy_file.requirements import Requirements
from swarmlet.model.uploads import InterpreterView

GLIBC = "manylinux_2_41_aarch64"
PROGRAM = InterpreterView(abi="cp313", platform="musllinux_1_2_aarch64", nodes=("pi",), glibc=GLIBC)
IMAGE = InterpreterView(abi="cp313", platform="musllinux_1_2_aarch64", nodes=("pi",))
PIP = InterpreterView(abi="cp311", platform=GLIBC, nodes=("pi",), glibc=GLIBC)


@pytest.fixture(autouse=True)
def _own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    monkeypatch.setattr(python_builds, "RELEASES", (tmp_path / "releases").as_uri())


def archive(name="python/bin/python3.12", program=b"\x7fELF /lib/ld-linux-aarch64.so.1") -> bytes:
    packed, member = io.BytesIO(), tarfile.TarInfo(name)
    member.size = len(program)
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        tar.addfile(member, io.BytesIO(program))
    return packed.getvalue()


@pytest.mark.parametrize(
    ("nodes", "wanted", "order"),
    [
        (PROGRAM, Requirements(), ["own", "cp313"]),
        (PROGRAM, Requirements(python_version="3.13"), ["cp313"]),
        (PROGRAM, Requirements(python_version="3.11"), ["cp311"]),
        (PROGRAM, Requirements(python_version="3.9"), []),
        (PROGRAM, Requirements(requires_python="<3.13"), ["cp312"]),
        (IMAGE, Requirements(python_version="3.13"), ["own"]),
        (IMAGE, Requirements(python_version="3.12"), []),
        (PIP, Requirements(python_version="3.11"), ["own"]),
        (PIP, Requirements(requires_python=">=3.12"), ["cp312"]),
    ],
)
def test_nodes_get_a_build_where_their_own_python_does_not_serve(nodes, wanted, order):
    found = candidates(nodes, wanted, python_builds.versions("aarch64"))
    assert [one.interpreter.abi if one.is_build else "own" for one in found] == order


def test_a_build_is_known_by_its_program_whatever_its_name(tmp_path):
    (tmp_path / "file").write_bytes(archive("python/bin/python3.19"))
    added = python_builds.add(tmp_path / "file")
    assert (added.version, added.processor, python_builds.stored().items) == ("3.19", "aarch64", (added,))
    assert ("3.19" in python_builds.versions("aarch64"), "3.19" in python_builds.versions("x86_64")) == (
        True,
        False,
    )


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"<html>", "not a .tar.gz archive"),
        (archive()[:-30], "truncated"),
        (archive("Python-3.12/setup.py"), "the archive does not contain python/bin/python3.N"),
        (archive(program=b"\x7fELF /lib/ld-musl-aarch64.so.1"), "not built for Linux with glibc"),
    ],
    ids=["text", "cut", "source", "musl"],
)
def test_what_is_no_build_is_not_kept(tmp_path, content, why):
    (tmp_path / "file").write_bytes(content)
    with pytest.raises(SwarmletError, match=why):
        python_builds.add(tmp_path / "file")
    assert python_builds.stored().items == ()


def test_a_build_is_downloaded_once_and_only_with_its_digest(monkeypatch):
    published = Path(url2pathname(python_builds.address("3.12", "aarch64").removeprefix("file://")))
    with pytest.raises(SwarmletError, match="cannot be downloaded") as refusal:
        python_builds.get("3.12", "aarch64", print)
    assert "stratoswarm python add FILE" in refusal.value.next
    published.parent.mkdir(parents=True)
    published.write_bytes(archive())
    with pytest.raises(SwarmletError, match="the wrong SHA-256"):
        python_builds.get("3.12", "aarch64", print)
    assert python_builds.stored().items == ()
    digest = hashlib.sha256(published.read_bytes()).hexdigest()
    monkeypatch.setitem(python_builds.DIGESTS, ("3.12", "aarch64"), digest)
    first = python_builds.get("3.12", "aarch64", print).request
    published.unlink()
    assert (python_builds.get("3.12", "aarch64", print).request, first.digest) == (first, digest)


def test_the_builds_are_those_of_the_pinned_uv(tmp_path: Path) -> None:
    uv = [str(Path(sys.executable).with_name("uv")), "python", "--offline", "--no-config", "--no-cache"]
    listing = [*uv, "list", "--all-versions", "--all-platforms", "--all-arches", "--only-downloads"]
    listed = json.loads(subprocess.check_output([*listing, "--output-format=json"]))
    keys = {one["url"].rpartition("/download/")[2]: one["key"] for one in listed}
    released = (re.fullmatch(r"cpython-3\.(\d+)\.\d+-linux-x86_64-gnu", key) for key in keys.values())
    assert f"3.{max(int(found[1]) for found in released if found)}" in python_builds.versions("x86_64")
    for (version, processor), digest in python_builds.DIGESTS.items():
        path = "/".join(python_builds.address(version, processor).split("/")[-2:])
        (other := tmp_path / unquote(path)).parent.mkdir(exist_ok=True)
        tarfile.open(other, "w:gz").close()
        places = ("--no-bin", f"--install-dir={tmp_path}/installed", f"--mirror={tmp_path.as_uri()}")
        said = subprocess.run(
            [*uv, "install", *places, keys[path]], capture_output=True, text=True, check=False
        )
        assert re.search(rf"Expected:\s+{digest}", said.stderr), said.stderr
