"""What ``cluster update`` checks, and what a coordinator stores of a release whose program is a script."""

from __future__ import annotations

import asyncio
import os
import shutil
import tarfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from swarmlet import __version__
from swarmlet.cli.admin import cluster_update
from swarmlet.client.release_files import release_in
from swarmlet.coordinator.downloads.agent_files import signing_keys
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.errors import SwarmletError
from swarmlet.model.coordinator_updates import ProgramRequest
from swarmlet.system import installation
from swarmlet.updates.files import agents_in
from tests.fakes.releases import Signer
from tests.unit.coordinator.test_service import cluster
from tests.unit.coordinator.updating.test_node_updates import command

NEW = "9.0.0"
SIGNER = Signer()
PROCESSOR = installation.processor()


def release(
    folder: Path, version: str = NEW, *, agents_by: Signer = SIGNER, processor: str = PROCESSOR
) -> Path:
    agents_by.agent(folder, b"an agent", version, "armv7")
    (folder / "stratoswarm").write_text(f"#!/bin/sh\necho stratoswarm {version}\n")
    SIGNER.sign(folder / "stratoswarm", version, processor, "stratoswarm")
    return folder


def packed(folder: Path) -> Path:
    with tarfile.open(folder.with_name("release.tar.gz"), "w:gz") as archive:
        archive.add(folder, "stratoswarm-9.0.0")
    return folder.with_name("release.tar.gz")


def uploaded(directory: Path, folder: Path, attempt: str = "") -> ProgramRequest:
    (directory / "content").mkdir(exist_ok=True)
    with release_in(packed(folder)) as files:
        for file in files:
            shutil.copyfile(file.path, directory / "content" / file.release.sha256)
        return ProgramRequest(tuple(file.release for file in files), attempt)


@pytest.fixture
def program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> OwnProgram:
    monkeypatch.setattr(installation, "launcher", lambda: "/usr/local/bin/stratoswarm")
    return OwnProgram(tmp_path, [SIGNER.key])


async def test_a_coordinator_stores_a_version_with_its_agents_and_restarts_once(
    tmp_path: Path, program: OwnProgram
) -> None:
    folder = release(tmp_path / "new")
    assert await program.take(uploaded(tmp_path, folder))
    assert list(agents_in(tmp_path / "programs" / NEW)) == ["armv7"]
    assert not program.status().updates.on_trial

    for _ in range(2):
        assert await program.take(uploaded(tmp_path, folder, "first"))
    await asyncio.wait_for(program.restart.wait(), 10)
    assert program.status().updates.on_trial
    with pytest.raises(SwarmletError, match="SWL-323"):
        await program.take(uploaded(tmp_path, folder, "second"))


@pytest.mark.parametrize(
    ("wrong", "sentence"),
    [
        ({"version": "0.0.1"}, "only newer versions are accepted"),
        ({"processor": "other"}, f"the release has no stratoswarm binary for {PROCESSOR}"),
        (
            {"agents_by": Signer()},
            "the release has no agent binaries of the same version that are signed with a trusted key",
        ),
    ],
)
async def test_a_coordinator_refuses_what_is_not_for_it(
    tmp_path: Path, program: OwnProgram, wrong: dict, sentence: str
) -> None:
    with pytest.raises(SwarmletError, match=sentence):
        await program.take(uploaded(tmp_path, release(tmp_path / "new", **wrong), "attempt"))
    assert not (tmp_path / "programs").exists()


@pytest.mark.usefixtures("program")
async def test_a_coordinator_takes_nothing_against_its_owner_or_its_keys_or_from_a_damaged_disk(
    tmp_path: Path,
) -> None:
    request = uploaded(tmp_path, release(tmp_path / "new"), "attempt")
    (tmp_path / "content" / request.releases[0].sha256).write_text("#!/bin/sh\n")
    for refusing, sentence in (
        (OwnProgram(tmp_path, [SIGNER.key], is_allowed=False), "STRATOSWARM_UPDATES=false"),
        (OwnProgram(tmp_path, [Signer().key]), "a key that this machine does not trust"),
        (OwnProgram(tmp_path, [SIGNER.key]), "SWL-320"),
    ):
        with pytest.raises(SwarmletError, match=sentence):
            await refusing.take(request)
    assert not (tmp_path / "programs").exists()


async def test_the_command_checks_a_release_first_and_says_how_pip_updates(tmp_path: Path) -> None:
    folder = release(tmp_path / "new")
    async with cluster(tmp_path / "cluster") as running:

        async def said(*words: object) -> str:
            return (await command(running, "cluster", "update", *map(str, words)))[2]

        assert "run  make install  in the new version's source folder" in await said(packed(folder))
        assert "every coordinator runs 0.0.1 or a newer" in await said(release(tmp_path / "old", "0.0.1"))
        assert "no release was given" in await said()
        assert "no such file" in await said(tmp_path / "nothing.tar.gz")
        archive = packed(folder)
        archive.write_bytes(archive.read_bytes()[:300])
        assert "is truncated" in await said(archive)
        SIGNER.agent(folder, b"an agent", "8.0.0", "arm64")
        assert "mixes the versions 8.0.0 and 9.0.0" in await said(folder)
        SIGNER.agent(folder, b"an agent", NEW, "arm64")
        (folder / "swarmlet-arm64").write_bytes(b"another!")
        assert "release.tar.gz: swarmlet-arm64 failed its signature check" in await said(packed(folder))
        assert not (running.directory / "content").exists()


async def test_the_command_ends_with_the_advice_to_replace_it_if_the_coordinator_is_newer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ("cluster", "update", "--no-nodes", str(release(tmp_path / "old", "0.0.1")))
    async with cluster(tmp_path / "cluster") as running:
        assert "replace" not in (await command(running, *words))[2]
        monkeypatch.setattr(cluster_update, "__version__", "0.0.2")
        last_line = (await command(running, *words))[2].splitlines()[-1]
    assert f"replace the installed command with stratoswarm {__version__}" in last_line


def test_a_coordinator_on_a_read_only_disk_says_so(program: OwnProgram, monkeypatch) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _path: SimpleNamespace(f_flag=os.ST_RDONLY))
    assert program.status().updates.refusal.endswith("is mounted read-only; remount it without that option")


def test_the_keys_of_the_agents_are_read_once_after_each_change(tmp_path: Path) -> None:
    SIGNER.agent(tmp_path, b"an agent", NEW, "armv7")
    keys = signing_keys(tmp_path)
    assert keys == (SIGNER.key,)
    assert signing_keys(tmp_path) is keys
    other = Signer()
    other.agent(tmp_path, b"another agent", NEW, "arm64")
    assert set(signing_keys(tmp_path)) == {SIGNER.key, other.key}
