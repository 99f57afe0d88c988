"""What runs elsewhere is held here: the workflows' rules, and that what they call and build is there."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest
import yaml

import swarmlet
from swarmlet._native import build_info
from tests.tiers.proofs import PROOFS

ROOT = Path(__file__).parents[2]
WORKFLOWS = sorted((ROOT / ".github" / "workflows").glob("*.yml"))
ACTIONS = sorted((ROOT / ".github" / "actions").glob("*/action.yml"))
PINS = ROOT / ".github" / "requirements"
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
CIBUILDWHEEL = PROJECT["tool"]["cibuildwheel"]


def load(name: str) -> dict[str, Any]:
    # YAML 1.1 reads the key `on` as true; nothing here needs it.
    return yaml.safe_load((ROOT / ".github" / "workflows" / name).read_text())  # type: ignore[no-any-return]


def jobs() -> list[tuple[str, dict[str, Any]]]:
    return [
        (f"{path.name}: {name}", job) for path in WORKFLOWS for name, job in load(path.name)["jobs"].items()
    ]


def steps(job: dict[str, Any]) -> list[dict[str, Any]]:
    return job.get("steps", [])  # type: ignore[no-any-return]


def scripts() -> list[tuple[str, str]]:
    ours = [(path.parent.name, yaml.safe_load(path.read_text())["runs"]) for path in ACTIONS]
    return [(name, step["run"]) for name, job in [*jobs(), *ours] for step in steps(job) if "run" in step]


def platforms() -> list[str]:
    said = subprocess.run([ROOT / "wheels/build.sh", "--list"], capture_output=True, text=True, check=True)
    return said.stdout.split()


# ---- rules that zizmor does not check (`make lint`)


def test_there_is_a_workflow_for_each_purpose() -> None:
    assert [path.stem for path in WORKFLOWS] == ["audit", "ci", "images", "nightly", "release", "wheels"]


@pytest.mark.parametrize("path", WORKFLOWS + ACTIONS, ids=lambda path: f"{path.parent.name}-{path.stem}")
def test_an_action_is_pinned_by_its_full_hash_and_says_its_version(path: Path) -> None:
    used = re.findall(r"^\s*(?:- )?uses: (.+)$", path.read_text(), re.MULTILINE)
    assert used
    for line in used:
        local = line.startswith("./") and (ROOT / line).exists()
        assert local or re.fullmatch(r"[\w.-]+/[\w./-]+@[0-9a-f]{40} # v\d+\.\d+\.\d+", line), line


def test_an_action_has_one_pin_everywhere() -> None:
    pins: dict[str, set[str]] = {}
    for path in WORKFLOWS + ACTIONS:
        for action, pin in re.findall(r"uses: ([\w./-]+)@(\S+ # \S+)", path.read_text()):
            pins.setdefault(action, set()).add(pin)
    assert {action: pin for action, pin in pins.items() if len(pin) > 1} == {}


@pytest.mark.parametrize("path", WORKFLOWS, ids=lambda path: path.stem)
def test_nothing_is_permitted_that_a_job_does_not_ask_for(path: Path) -> None:
    workflow = load(path.name)
    assert workflow["permissions"] == {}
    assert workflow["concurrency"]["group"].startswith(f"{path.stem}-")


def test_every_job_says_what_it_may_and_when_it_is_given_up() -> None:
    for name, job in jobs():
        assert isinstance(job["permissions"], dict), name
        assert "uses" in job or 0 < job["timeout-minutes"] <= 120, name


def test_only_what_publishes_may_write_or_speak_for_the_project() -> None:
    """A job that runs for a proposed change is not among them."""
    asking = {name for name, job in jobs() if "write" in job["permissions"].values()}
    assert asking == {
        "images.yml: push",
        "images.yml: publish",
        "release.yml: images",
        "release.yml: pypi",
        "release.yml: github",
    }
    for name in ("push", "publish"):
        assert load("images.yml")["jobs"][name]["if"] == "inputs.publish"


# ---- what they call


@pytest.mark.parametrize(("name", "script"), scripts())
def test_what_a_step_calls_is_in_the_repository(name: str, script: str) -> None:
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    for target in re.findall(r"\bmake ([a-z]+)", script):
        assert target in targets, f"{name}: make {target}"
    for word in shlex.split(script, comments=True):
        if re.match(r"(\.ci|\.github|wheels|image|scripts)/[\w./-]+$", word) and not word.endswith("/"):
            assert (ROOT / word).exists(), f"{name}: {word}"


def test_the_images_are_those_of_the_bake_file() -> None:
    text = (ROOT / "docker-bake.hcl").read_text()
    baked = {
        (target, platform)
        for target, listed in re.findall(r'target "(\w+)" \{[^}]*?platforms = \[([^]]*)\]', text, re.DOTALL)
        for platform in re.findall(r'"([^"]+)"', listed)
    }
    for job in ("build", "push"):
        matrix = load("images.yml")["jobs"][job]["strategy"]["matrix"]["include"]
        assert sorted((row["target"], row["platform"]) for row in matrix) == sorted(baked)
    published = load("images.yml")["jobs"]["publish"]["strategy"]["matrix"]["include"]
    assert {row["target"] for row in published} == {target for target, _ in baked}


def test_every_part_of_a_release_has_its_version() -> None:
    """The release takes the version from ``pyproject.toml``; the other places repeat it."""
    found = {
        "swarmlet/__init__.py": {swarmlet.__version__},
        "the extension": {build_info()["version"]},
        "Cargo.toml": {tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]},
    }
    for lock in ("Cargo.lock", "fuzz/Cargo.lock", "tests/bench/signatures/Cargo.lock"):
        crates = tomllib.loads((ROOT / lock).read_text())["package"]
        found[lock] = {crate["version"] for crate in crates if re.match("swarmlet-(?!fuzz)", crate["name"])}
    for file, pattern in {
        "Dockerfile.multiarch": r"^ARG VERSION=(\S+)",
        "docker-bake.hcl": r'^variable "VERSION" \{ default = "(.+?)"',
        "CHANGELOG.md": r"\A.*?^## (\S+)",  # its newest section
    }.items():
        found[file] = set(re.findall(pattern, (ROOT / file).read_text(), re.MULTILINE | re.DOTALL))
    assert found == {key: {PROJECT["project"]["version"]} for key in found}


def test_a_tool_has_one_version_everywhere() -> None:
    dev = dict(pin.split("==") for pin in PROJECT["dependency-groups"]["dev"])
    assert CIBUILDWHEEL["before-build"].endswith(f" maturin=={dev['maturin']}")
    assert CIBUILDWHEEL["test-requires"] == f"pyelftools=={dev['pyelftools']}"
    assert (PINS / "verify.in").read_text().split() == [CIBUILDWHEEL["test-requires"]]
    for file in (".github/workflows/wheels.yml", "scripts/wheel.sh"):
        assert f"maturin=={dev['maturin']} " in (ROOT / file).read_text()


@pytest.mark.parametrize("path", sorted(PINS.glob("*.in")), ids=lambda path: path.stem)
def test_what_a_workflow_installs_is_pinned_with_hashes(path: Path) -> None:
    locked = path.with_suffix(".txt").read_text()
    for wanted in path.read_text().split():
        assert re.search(rf"^{re.escape(wanted)} \\\n +--hash=sha256:", locked, re.MULTILINE), wanted
    assert locked.count("==") <= locked.count("--hash=sha256:")
    used = f".github/requirements/{path.stem}.txt"
    assert any(used in script for _, script in scripts()), f"nothing installs {used}"


@pytest.mark.parametrize(
    ("private", "plan", "code"), [("false", "", 0), ("true", "", 1), ("true", "true", 0)]
)
def test_a_release_that_could_not_be_attested_ends_in_its_first_job(
    private: str, plan: str, code: int
) -> None:
    release = load("release.yml")["jobs"]
    assert [name for name, job in release.items() if "needs" not in job] == ["version"]
    (step,) = (step for step in steps(release["version"]) if "attestations" in step.get("name", ""))
    given = {"PRIVATE": private, "ENTERPRISE_CLOUD": plan}
    assert set(given) == set(step["env"])
    done = subprocess.run(
        ["/bin/bash", "-ec", step["run"]], env=given, capture_output=True, text=True, check=False
    )
    assert (done.returncode, "nothing was published" in done.stdout) == (code, bool(code))


# ---- Docker Hub, where recipes and documents say that the image is


def pushed_to_docker_hub(folder: Path, version: str, secret: str) -> tuple[str, list[str]]:
    """Run that step with programs that only write down their words; return what it said, and those."""
    (step,) = (
        one for one in steps(load("images.yml")["jobs"]["publish"]) if "Docker Hub" in one.get("name", "")
    )
    (folder / "calls").touch()
    for name in ("docker", "cosign"):
        (folder / name).write_text(f'#!/bin/sh\necho {name} "$@" >>"{folder}/calls"\n')
        (folder / name).chmod(0o755)
    given = {
        "VERSION": version,
        "DOCKERHUB_TOKEN": secret,
        "IMAGE": "swarmlet",
        "NAME": "ghcr.io/o/swarmlet",
        "DIGEST": "sha256:1",
    }
    assert set(given) == set(step["env"])
    said = subprocess.run(
        ["bash", "-euo", "pipefail", "-c", step["run"]],
        env=given | {"PATH": f"{folder}:/usr/bin:/bin"}, capture_output=True, text=True, check=True,
    )  # fmt: skip
    return said.stdout, (folder / "calls").read_text().splitlines()


def places_of_release(folder: Path, docker_hub: str) -> str:
    """Run the step that says where a release will be, and return its outputs."""
    (step,) = (one for one in steps(load("release.yml")["jobs"]["version"]) if one.get("id") == "places")
    given = {
        "HAS_DOCKER_HUB": docker_hub,
        "GITHUB_SERVER_URL": "https://github.com",
        "GITHUB_REPOSITORY_OWNER": "O",
        "GITHUB_REPOSITORY": "O/r",
        "GITHUB_REF_NAME": "v1.0.0",
        "GITHUB_OUTPUT": str(folder / "outputs"),
    }
    subprocess.run(["/bin/bash", "-euc", step["run"]], env=given, check=True)
    return (folder / "outputs").read_text()


def test_a_release_without_docker_hub_names_the_image_that_it_does_push(tmp_path: Path) -> None:
    assert places_of_release(tmp_path, docker_hub="false") == (
        "downloads=https://github.com/O/r/releases/download/v1.0.0\nrepository=ghcr.io/o/swarmlet\n"
    )


@pytest.mark.parametrize(
    ("workflow", "job", "build"),
    [
        ("wheels.yml", "wheel", "cibuildwheel --only"),
        ("wheels.yml", "sdist", "build.sh sdist"),
        ("release.yml", "programs", "make programs"),
        ("images.yml", "push", "build-image"),
    ],
)
def test_everything_that_a_release_publishes_is_marked_before_it_is_built(workflow, job, build) -> None:
    commands = "\n".join(step.get("run") or step["uses"] for step in steps(load(workflow)["jobs"][job]))
    assert commands.index("scripts/release/stamp.py") < commands.index(build)


def test_an_image_is_measured_as_it_was_pushed_and_has_the_library_that_ci_measured() -> None:
    pushing = steps(load("images.yml")["jobs"]["push"])
    assert not [step for step in pushing if "wheel" in str(step.get("with"))]
    commands = "\n".join(step.get("run") or step["uses"] for step in pushing)
    order = ("push-by-digest", "docker pull", 'gate.py --platform "$TARGET $PLATFORM"', "upload-artifact")
    assert sorted(order, key=commands.index) == list(order)


def test_the_nightly_run_has_all_tests_and_every_proof_that_needs_no_input() -> None:
    nightly = load("nightly.yml")["jobs"]
    assert nightly["tests"]["with"] == load("release.yml")["jobs"]["ci"]["with"] == {"tests": "all"}
    assert nightly["proof"]["strategy"]["matrix"]["proof"] == [
        name for name, proof in PROOFS.items() if not proof.inputs
    ]


def test_a_release_without_the_secret_says_so_and_goes_on(tmp_path: Path) -> None:
    said, calls = pushed_to_docker_hub(tmp_path, "1.0.0", "")
    assert "docker.io/stratoswarm/swarmlet was not pushed: the secret DOCKERHUB_TOKEN is not set" in said
    assert calls == []
    passed = load("release.yml")["jobs"]["images"]["secrets"]
    assert passed == {"DOCKERHUB_TOKEN": "${{ secrets.DOCKERHUB_TOKEN }}"}
    assert load("images.yml")[True]["workflow_call"]["secrets"]["DOCKERHUB_TOKEN"]["required"] is False  # type: ignore[index]


def test_a_release_pushes_the_image_under_the_name_that_recipes_have(tmp_path: Path) -> None:
    _, calls = pushed_to_docker_hub(tmp_path, "1.0.0", "a token")
    assert "repository=docker.io/stratoswarm/swarmlet\n" in places_of_release(tmp_path, docker_hub="true")
    name = "stratoswarm/swarmlet"
    tags = f"--tag docker.io/{name}:1.0.0 --tag docker.io/{name}:latest"
    assert calls == [
        "docker login --username stratoswarm --password-stdin",
        f"docker buildx imagetools create {tags} ghcr.io/o/swarmlet@sha256:1",
        f"cosign sign --yes --recursive docker.io/{name}@sha256:1",
    ]


def test_what_is_only_tried_out_is_not_the_latest(tmp_path: Path) -> None:
    _, calls = pushed_to_docker_hub(tmp_path, "1.0.0rc1", "a token")
    assert not [call for call in calls if ":latest" in call]


def test_the_pins_of_our_own_actions_are_raised_too() -> None:
    updates = yaml.safe_load((ROOT / ".github" / "dependabot.yml").read_text())["updates"]
    (actions,) = (one for one in updates if one["package-ecosystem"] == "github-actions")
    assert set(actions["directories"]) == {"/", *(f"/{path.parent.relative_to(ROOT)}" for path in ACTIONS)}


# ---- the wheels


def test_cibuildwheel_builds_each_wheel_of_the_matrix_once() -> None:
    """An identifier names no version of a C library; the image does, and together they are the tag."""
    assert CIBUILDWHEEL["linux"]["archs"] == ["x86_64", "aarch64", "armv7l"]
    tags = []
    for identifier in CIBUILDWHEEL["build"]:
        python, _, platform = identifier.partition("-")
        libc, _, arch = platform.partition("_")
        assert python == "cp311"
        tags.append(f"{CIBUILDWHEEL['linux'][f'{libc}-{arch}-image']}_{arch}")
    assert sorted(tags) == sorted(platforms())


@pytest.mark.core
def test_cibuildwheel_itself_says_so() -> None:
    beside = Path(sys.executable).parent
    program = shutil.which("cibuildwheel", path=os.pathsep.join([str(beside), os.environ["PATH"]]))
    if program is None:
        pytest.skip("cibuildwheel is not installed (pip install -r .github/requirements/cibuildwheel.txt)")
    words = [program, "--print-build-identifiers", "--platform", "linux", ROOT]
    said = subprocess.run(words, capture_output=True, text=True, check=True)
    assert sorted(said.stdout.split()) == sorted(CIBUILDWHEEL["build"])


def test_the_workflow_builds_each_of_them() -> None:
    matrix = load("wheels.yml")["jobs"]["wheel"]["strategy"]["matrix"]["include"]
    assert sorted(row["only"] for row in matrix) == sorted(CIBUILDWHEEL["build"])
    # An x86_64 machine emulating ARM takes hours; an ARM64 machine runs it, or emulates the 32-bit half.
    assert all(row["runner"].endswith("-arm") == ("x86_64" not in row["only"]) for row in matrix)


def test_a_container_is_prepared_for_each_platform_and_no_other(tmp_path: Path) -> None:
    script = ROOT / "wheels/cibuildwheel/prepare.sh"
    known = re.findall(r"^  ((?:many|musl)linux_\w+)\) +triple=", script.read_text(), re.MULTILINE)
    assert sorted(known) == sorted(platforms())
    refused = subprocess.run(
        ["sh", script, tmp_path], env={"PATH": "/usr/bin:/bin", "AUDITWHEEL_PLAT": "manylinux2014_i686"},
        capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert refused.returncode == 2
    assert "no wheel is built for the platform 'manylinux2014_i686'\n  next: " in refused.stderr
    assert list(tmp_path.iterdir()) == []


def test_what_unwinds_is_linked_in_and_other_words_stay_whole(tmp_path: Path) -> None:
    """The wrapper that `prepare.sh` writes, in front of a compiler that prints its words."""
    text = (ROOT / "wheels/cibuildwheel/prepare.sh").read_text()
    wrapper = re.search(r"<<'SH'\n(.*?)\nSH\n", text, re.DOTALL)
    assert wrapper is not None
    compiler = tmp_path / "gcc"
    compiler.write_text('#!/bin/sh\nprintf "<%s>" "$@"\n')
    compiler.chmod(0o755)
    words = ["-o", "a b.so", "-Wl,--as-needed", "-lgcc_s", "-lc", ""]
    said = subprocess.run(
        ["sh", "-c", wrapper[1], "linker", *words], env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
        capture_output=True, text=True, check=True,
    )  # fmt: skip
    assert said.stdout == "<-o><a b.so><-Wl,--as-needed><-lgcc_eh><-lgcc><-lc><>"


def test_cargo_is_told_how_to_link_and_what_not_to_tell(tmp_path: Path) -> None:
    """`prepare.sh` with a compiler already there, a registry that holds one index, and nothing to fetch."""
    home, tools = tmp_path / "cargo", tmp_path / "bin"
    (home / "registry/src/index-1").mkdir(parents=True)
    tools.mkdir()
    for name, says in {"cargo": "", "rustc": str(tmp_path / "sysroot")}.items():
        (tools / name).write_text(f"#!/bin/sh\necho '{says}'\n")
        (tools / name).chmod(0o755)
    script, env = (
        ROOT / "wheels/cibuildwheel/prepare.sh",
        {"PATH": f"{tools}:/usr/bin:/bin", "CARGO_HOME": str(home)},
    )

    def prepare(platform: str) -> subprocess.CompletedProcess[str]:
        words = ["sh", str(script), str(ROOT)]
        return subprocess.run(
            words, env=env | {"AUDITWHEEL_PLAT": platform}, capture_output=True, text=True, check=False
        )

    for platform, triple in {
        "manylinux_2_28_aarch64": "aarch64-unknown-linux-gnu",
        "musllinux_1_2_x86_64": "x86_64-unknown-linux-musl",
    }.items():
        assert prepare(platform).returncode == 0
        ((named, settings),) = tomllib.loads((home / "config.toml").read_text())["target"].items()
        assert (named, os.access(settings["linker"], os.X_OK)) == (triple, True)
        assert "-Ctarget-feature=-crt-static" in settings["rustflags"]
        assert f"--remap-path-prefix={ROOT}=swarmlet" in settings["rustflags"]
        assert settings["rustflags"][-1] == f"--remap-path-prefix={home}/registry/src/index-1=crates"
    # Where the standard library is built along, its source has to be there.
    refused = prepare("musllinux_1_2_armv7l")
    assert refused.returncode == 2
    assert "the source of Rust's standard library is not in" in refused.stderr


def test_no_locked_crate_needs_a_newer_rust_than_the_readme_asks_for() -> None:
    host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
    words = ["cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={host}"]
    crates = json.loads(subprocess.check_output(words, cwd=ROOT))["packages"]
    needed = {crate["name"]: int((crate["rust_version"] or "1.0").split(".")[1]) for crate in crates}
    assert f"Rust 1.{max(needed.values())} or newer" in (ROOT / "README.md").read_text(), needed
