"""Files from the admin's machine reach a node by their digest, whole, over a line that is cut."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

import pytest

from tests.integration.harness import World

pytestmark = pytest.mark.timeout(180)


def test_a_replica_finds_the_files_that_were_brought(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    big, tool = tmp_path / "big", tmp_path / "tool.sh"
    big.write_bytes(os.urandom(5_000_000))
    tool.write_text("#!/bin/sh\nsha256sum data/big\n")
    tool.chmod(0o755)
    files = ("--file", f"{big}:data/big", "--file", str(tool))
    world.stratoswarm_ok("run", "--name", "reader", "--wait", *files, "--", "./tool.sh")
    said = world.stratoswarm_ok("logs", "reader")
    assert said.split() == [hashlib.sha256(big.read_bytes()).hexdigest(), "data/big"]
    kept = world.directory / "pi-1" / "content"
    assert len(list(kept.iterdir())) == 2
    assert not kept.stat().st_mode & 0o077
    assert world.coordinator is not None
    assert "(protocol)" not in world.coordinator.output, "its connection stays"


def test_what_is_no_file_or_leads_elsewhere_is_refused(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    done = world.stratoswarm("run", "--file", str(tmp_path / "none"), "--", "true")
    assert (done.returncode, "no such file" in done.stderr) == (2, True)
    done = world.stratoswarm("run", "--file", "/etc/hostname:../up", "--", "true")
    assert (done.returncode, "it must be a file path without empty components, . or .." in done.stderr) == (
        2,
        True,
    )
    done = world.stratoswarm("run", "--file", "/etc/hostname:/etc/foo", "--", "true")
    assert (done.returncode, "files for a process must be inside its working directory" in done.stderr) == (
        2,
        True,
    )
    (tmp_path / "app").mkdir()
    script = tmp_path / "app" / "greet.sh"
    script.write_text("#!/bin/sh\necho hello\n")
    for given in ("--file", str(script)), ("--source", str(script.parent)):
        done = world.stratoswarm("run", *given, "--", "./greet.sh")
        assert (done.returncode, f"next: chmod +x {script}\n" in done.stderr) == (2, True)
    done = world.stratoswarm("run", "--source", str(script))
    assert (done.returncode, f"next: chmod +x {script}, or " in done.stderr) == (2, True)


def test_a_folder_lies_there_as_it_lay_here(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    folder = tmp_path / "app"
    (folder / "data").mkdir(parents=True)
    (folder / "data" / "words").write_text("hello\n")
    (folder / "start.sh").write_text("#!/bin/sh\ncat current app/../app/data/words\n")
    (folder / "start.sh").chmod(0o755)
    (folder / "current").symlink_to("data/words")
    world.stratoswarm_ok(
        "run", "--name", "reader", "--wait", "--file", str(folder), "--file", f"{folder}/current",
        "--", "app/start.sh",
    )  # fmt: skip
    assert world.stratoswarm_ok("logs", "reader").split() == ["hello", "hello"]
    assert (folder / "current").is_symlink()


def test_a_program_is_deployed_and_only_a_change_in_it_is_an_update(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    (tmp_path / "app").mkdir()
    program = tmp_path / "app" / "start.sh"
    program.write_text("#!/bin/sh\ncat words; exec sleep 1000\n")
    program.chmod(0o755)
    file = tmp_path / "app.yaml"
    file.write_text("""\
app: greeter
workloads:
  greeter:
    source: app
    command: [./start.sh]
    files: {words: {content: hello}}
    stop_grace: 0s
    update: {healthy_for: 0s}
""")
    tried = world.stratoswarm_ok("deploy", str(file), "--dry-run")
    assert "1 on pi-1" in tried
    assert not (world.directory / "cluster" / "content").exists()
    world.stratoswarm_ok("deploy", str(file))
    assert world.stratoswarm_ok("logs", "greeter") == "hello"
    (tmp_path / "app" / "__pycache__").mkdir()
    os.utime(program, (1, 1))
    assert "unchanged" in world.stratoswarm_ok("deploy", str(file))
    program.write_text(program.read_text().replace("words;", "words words;"))
    assert "files in its folder" in world.stratoswarm_ok("deploy", str(file), "--dry-run")


def test_a_single_program_needs_no_command(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    world.device("pi-1", token=world.token())
    world.wait_state("pi-1", "ready")
    (tmp_path / "tool.sh").write_text("#!/bin/sh\necho it works\n")
    done = world.stratoswarm("run", "--source", str(tmp_path / "tool.sh"))
    assert (done.returncode, "is not an executable program" in done.stderr) == (2, True)
    (tmp_path / "tool.sh").chmod(0o755)
    world.stratoswarm_ok("run", "--name", "tool", "--wait", "--source", str(tmp_path / "tool.sh"))
    assert world.stratoswarm_ok("logs", "tool") == "it works\n"
