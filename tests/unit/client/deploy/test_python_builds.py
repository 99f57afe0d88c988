"""Which interpreter nodes get, and how standalone builds come to this machine."""

from __future__ import annotations

import hashlib
import io
import tarfile
from pathlib import Path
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
    (tmp_path / "file").write_bytes(archive("python/bin/python3.15"))
    added = python_builds.add(tmp_path / "file")
    assert (added.version, added.processor, python_builds.stored().items) == ("3.15", "aarch64", (added,))
    assert ("3.15" in python_builds.versions("aarch64"), "3.15" in python_builds.versions("x86_64")) == (
        True,
        False,
    )


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"<html>", "no .tar.gz archive"),
        (archive()[:-30], "cut off"),
        (archive("Python-3.12/setup.py"), "no program python/bin/python3.N"),
        (archive(program=b"\x7fELF /lib/ld-musl-aarch64.so.1"), "not for Linux with glibc"),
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
    with pytest.raises(SwarmletError, match="another SHA-256"):
        python_builds.get("3.12", "aarch64", print)
    assert python_builds.stored().items == ()
    digest = hashlib.sha256(published.read_bytes()).hexdigest()
    monkeypatch.setitem(python_builds.DIGESTS, ("3.12", "aarch64"), digest)
    first = python_builds.get("3.12", "aarch64", print).request
    published.unlink()
    assert (python_builds.get("3.12", "aarch64", print).request, first.digest) == (first, digest)
