"""What is asked of pip, what its answer means, and which packages go where."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.client.deploy import pip
from swarmlet.client.deploy.packages import Chosen, combined, for_nodes, refused
from swarmlet.client.uploads import Uploads
from swarmlet.errors import SwarmletError
from swarmlet.manifests.deploy_file.requirements import Requirements
from swarmlet.model.interpreter import Interpreter
from swarmlet.model.spec import File
from swarmlet.model.uploads import InterpreterView

NO_X = pip.Fault("there is no wheel of x", "x")
PI = InterpreterView(abi="cp312", platform="musllinux_1_2_armv7l", nodes=("a", "b", "c", "d"))
PC = InterpreterView(abi="cp312", platform="manylinux_2_36_x86_64", nodes=("pc",))
NONE = "ERROR: Could not find a version that satisfies the requirement"


def wheel(name: str) -> File:
    return File(path=name, digest=f"{len(name):064x}", size=1)


def test_pip_is_asked_for_wheels_of_the_other_machine_only() -> None:
    target = pip.Target(Interpreter("cp312", "musllinux_1_2_armv7l"), 7)
    said = pip.words(target, ["smbus2==0.5.0", "--index-url=x"], ["requirements.txt"], Path("/into"))
    assert {"--only-binary=:all:", "--python-version=3.12.7", "--abi=cp312", "--dest=/into"} <= {*said}
    assert said[said.index("--platform") + 1] == "musllinux_1_2_armv7l"
    assert said[said.index("--requirement") + 1] == "requirements.txt"
    assert said[said.index("--") :] == ["--", "smbus2==0.5.0", "--index-url=x"]


@pytest.mark.parametrize(
    ("said", "told"),
    [
        (
            f"{NONE} numpy==9 (from versions: 1.0, 2.0)\nERROR: No matching distribution found for numpy==9",
            "there is no wheel of numpy==9, only of the versions 1.0, 2.0",
        ),
        (
            f"{NONE} nope (from versions: none)\nERROR: No matching distribution found for nope",
            "there is no wheel of nope",
        ),
        (
            "WARNING: Retrying (Retry(total=0))\nERROR: No matching distribution found for nope",
            "nope was not found, and a package index did not respond",
        ),
        ("ERROR: Invalid requirement: 'a b'\n[notice] x", "Invalid requirement: 'a b'"),
        ("", "pip failed without an error message"),
    ],
)
def test_why_pip_failed_is_told_in_a_few_words(said: str, told: str) -> None:
    assert pip.why(said).text == told


def test_what_cannot_be_had_is_told_once_with_all_nodes_that_lack_it() -> None:
    assert refused([Chosen(PI, (wheel("a.whl"),))]) is None
    refusal = refused([Chosen(PI, (), NO_X), Chosen(PC, (), NO_X)])
    assert refusal is not None
    assert refusal.fields["detail"] == (
        "there is no wheel of x for Python 3.12 on armv7l with musl (a, b, c and 1 more);"
        " nor for Python 3.12 on x86_64 with glibc 2.36 (pc)"
    )
    assert "check the package name" in refusal.next
    refusal = refused([Chosen(PI, (), NO_X), Chosen(PC, (wheel("x.whl"),))])
    assert refusal is not None
    assert "exclude those nodes" in refusal.next


def test_what_pip_cannot_read_is_told_without_nodes() -> None:
    refusal = refused([Chosen(PI, (), pip.Fault("Invalid requirement: 'a b'")), Chosen(PC, (), NO_X)])
    assert refusal is not None
    assert refusal.fields["detail"] == "Invalid requirement: 'a b'"
    assert "correct the requirements" in refusal.next


def test_who_has_no_pip_is_told_how_to_get_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    pip.find.cache_clear()
    monkeypatch.setattr("sys.executable", "/bin/false")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SwarmletError, match="needs pip on this machine") as refusal:
        pip.find()
    assert "apt install python3-pip" in refusal.value.next


def test_requirements_without_an_end_are_refused_before_pip_reads_them(tmp_path: Path) -> None:
    (tmp_path / "more.txt").symlink_to("/dev/zero")
    asked = Requirements(("more.txt",))
    with pytest.raises(SwarmletError, match="is a device, not a file or a folder"):
        for_nodes([PC], asked, Uploads(str(tmp_path)), print)


def test_packages_without_machine_code_serve_every_machine() -> None:
    pure, own = (wheel("x-1-py3-none-any.whl"),), (wheel("y-1-cp312-cp312-linux_armv7l.whl"),)
    (one,) = combined([Chosen(PI, pure), Chosen(PC, pure)])
    assert (one.abi, one.platform, one.files) == ("cp312", "", pure)
    assert [one.platform for one in combined([Chosen(PI, own), Chosen(PC, pure)])] == [
        PI.platform,
        PC.platform,
    ]
