"""Every test belongs to a tier that some target runs, and a change selects the areas that test it."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.tiers import changes, prove
from tests.tiers.changes import ROOT, SOURCES
from tests.tiers.layout import AREAS, CORE, PROOF, QUICK, is_below, tier_of
from tests.tiers.proofs import PROOFS, STEPS, Proof

TEST_FILES = sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py"))


def test_every_test_file_belongs_to_a_tier_or_to_a_proof() -> None:
    of_proofs = [path for name in PROOFS for path in prove.files_of(name)]
    assert [path for path in TEST_FILES if tier_of(path) is None and not is_below(path, *of_proofs)] == []


def test_every_proof_has_tests_or_a_command_and_every_marked_test_has_its_proof() -> None:
    texts = (path.read_text() for path in ROOT.glob("tests/**/*.py") if path != Path(__file__))
    marked = {name for text in texts for name in re.findall(r'mark\.proof\("([\w-]+)"\)', text)}
    assert marked == {name for name, proof in PROOFS.items() if not proof.command}
    assert {step for proof in PROOFS.values() for step in proof.builds} == set(STEPS)


@pytest.mark.parametrize(
    ("path", "marks", "tier"),
    [
        ("tests/unit/test_a.py", (), QUICK),
        ("tests/unit/test_a.py", ("docker",), CORE),
        ("tests/native/test_a.py", (), CORE),
        ("tests/integration/data/test_a.py", (), "data"),
        ("tests/integration/data/test_a.py", ("core",), CORE),
        ("tests/integration/data/test_a.py", ("smoke",), QUICK),
        ("tests/integration/data/test_a.py", ("smoke", "netns"), CORE),
        ("tests/integration/data/test_a.py", ("core", "proof"), PROOF),
        ("tests/integration/test_a.py", (), None),
        ("tests/integration/database/test_a.py", ("core",), None),
    ],
)
def test_folder_and_marks_decide_the_tier(path: str, marks: tuple[str, ...], tier: str | None) -> None:
    assert tier_of(path, marks) == tier


def test_every_source_file_has_its_areas_and_the_table_names_only_what_exists() -> None:
    sources = (str(path.relative_to(ROOT)) for path in ROOT.glob("swarmlet/**/*.py"))
    assert [path for path in sources if changes.areas_of_source(path) is None] == []
    assert [path for path in (*SOURCES, *AREAS.values()) if not (ROOT / path).exists()] == []
    assert {area for areas in SOURCES.values() for area in areas.split()} <= set(AREAS)


def test_an_area_has_its_sources_its_tests_and_the_helpers_that_they_import() -> None:
    files = [*TEST_FILES, "swarmlet/coordinator/kube/server.py", "swarmlet/coordinator/service.py"]
    of_kube = changes.files_of("kube", files)
    assert {
        "swarmlet/coordinator/kube/server.py",
        "tests/integration/kube/test_helm.py",
        "tests/integration/kubectl.py",
        "tests/fakes/waiting.py",
    } <= of_kube
    assert of_kube.isdisjoint({"swarmlet/coordinator/service.py", "tests/integration/browser.py"})


def test_an_area_counts_as_changed_until_it_passes_with_its_digest(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(changes, "PASSED", tmp_path / "passed.json")
    digests = dict.fromkeys(AREAS, "a")
    assert changes.changed(digests) == [*AREAS]
    changes.record(digests)
    changes.record({"kube": "b"})
    assert changes.changed(digests | {"kube": "b", "data": "c"}) == ["data"]


def test_proofs_resume_after_a_failure_and_a_missing_tool_is_one(tmp_path, monkeypatch, capfd) -> None:
    log, mended = tmp_path / "log", tmp_path / "mended"
    table = {
        "good": Proof("", command=("sh", "-c", f"echo good >>{log}"), root=False),
        "bad": Proof("", command=("sh", "-c", f"echo bad >>{log}; [ -e {mended} ]"), root=False),
        "needy": Proof("", ("no-such-tool", "nor-this"), command=("true",), root=False),
    }
    monkeypatch.setattr(prove, "PROOFS", table)
    monkeypatch.setattr(prove, "STATE", tmp_path / "state.json")
    monkeypatch.setattr(prove, "tracked", lambda: ["LICENSE"])
    assert prove.main([]) == 1
    assert "needy: FAILED, it needs no-such-tool, nor-this" in capfd.readouterr().out
    mended.touch()
    del table["needy"]
    assert (prove.main([]), log.read_text().split()) == (0, ["good", "bad", "bad"])
    monkeypatch.setattr(prove, "tracked", lambda: ["README.md"])  # as after a change
    assert (prove.main([]), log.read_text().split()[3:]) == (0, ["good", "bad"])
    assert prove.main(["goood"]) == 2


@pytest.mark.parametrize(
    ("mark", "options", "code", "said"),
    [
        ('proof("ports")', ["--proof=ports"], 1, "a proof may not be skipped: Skipped: no tool"),
        ('proof("ports")', ["-rs"], 0, "run it with: make proof ONLY=ports"),
        ("filterwarnings", [], 4, "test_a.py::test_a belongs to no tier"),
    ],
)
def test_pytest_enforces_this(tmp_path: Path, mark: str, options: list[str], code: int, said: str) -> None:
    (tmp_path / "test_a.py").write_text(
        f"import pytest\n@pytest.mark.{mark}\ndef test_a(): pytest.skip('no tool')"
    )
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "tests.tiers.plugin", *options],
        cwd=tmp_path, env={"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert (done.returncode, said in done.stdout + done.stderr) == (code, True), done.stdout
