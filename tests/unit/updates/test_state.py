"""Which releases a program takes, and which versions its data directory keeps."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.errors import SwarmletError
from swarmlet.model import releases
from swarmlet.model.updates import FailedUpdate
from swarmlet.updates import files, state
from swarmlet.updates.state import State, Trial
from swarmlet.updates.store import ProgramStore
from tests.fakes.releases import Signer

RELEASED = Path(__file__).parents[2] / "released"
SIGNER = Signer()
OWN = ("swarmlet", "0.2.0", "arm64")


def test_versions_are_ordered_by_their_numbers_and_final_ones_come_last() -> None:
    ordered = ["unknown", "0.2.0", "0.2.1", "0.10.0", "1.0.0a2", "1.0.0rc1", "1.0.0rc10", "1.0.0"]
    for index, version in enumerate(ordered):
        assert [other for other in ordered if releases.is_higher(version, other)] == ordered[:index]


@pytest.mark.parametrize(
    ("signer", "offered", "why"),
    [
        (SIGNER, ("0.2.0", "arm64", "swarmlet"), "only newer versions are accepted"),
        (SIGNER, ("0.1.9", "arm64", "swarmlet"), "only newer versions are accepted"),
        (SIGNER, ("0.3.0", "armv7", "swarmlet"), "swarmlet for armv7"),
        (SIGNER, ("0.3.0", "arm64", "stratoswarm"), "stratoswarm for arm64"),
        (Signer(), ("0.3.0", "arm64", "swarmlet"), "a key that this machine does not trust"),
    ],
)
def test_only_a_higher_version_of_this_program_by_a_trusted_key_is_taken(signer, offered, why) -> None:
    assert state.refusal(SIGNER.describe(b"x", "0.3.0", "arm64"), OWN, {SIGNER.key}) is None
    refusal = state.refusal(signer.describe(b"x", *offered), OWN, {SIGNER.key})
    assert refusal is not None
    assert why in refusal.what


@pytest.mark.parametrize(
    "change",
    [
        {"program": "stratoswarm"},
        {"version": "9.0.0"},
        {"processor": "armv7"},
        {"sha256": "0" * 64},
        {"size": 2},
    ],
    ids=lambda change: next(iter(change)),
)
def test_the_signature_covers_every_field(change) -> None:
    release = SIGNER.describe(b"x", "0.3.0", "arm64")
    assert files.is_signed(release)
    assert not files.is_signed(replace(release, **change))


@given(st.text(max_size=12))
def test_a_version_that_is_read_is_a_plain_name_of_a_directory(version: str) -> None:
    text = releases.text_of(replace(SIGNER.describe(b"x", "0.3.0"), version=f"1.2.3{version}"))
    try:
        read = releases.parse(text).version
    except ValueError:
        return
    assert read.replace(".", "").isalnum()
    assert read.isascii()


@given(st.lists(st.tuples(st.integers(1, 5), st.booleans()), max_size=12))
def test_the_last_two_good_versions_are_kept_whatever_fails_between(trials) -> None:
    current, good = State(), []
    for number, is_good in trials:
        trial = Trial(f"{number}.0.0", "id", 300)
        current = replace(current, trial=trial)
        assert trial.version in state.needed(current)
        current = state.passed(current, trial) if is_good else state.failed(current, trial, "no")
        good += [trial.version] * is_good
        assert (current.trial, current.failed is None) == (None, is_good)
    assert list(current.kept) == list(dict.fromkeys(reversed(good)))[:2]


@pytest.mark.parametrize(
    ("script", "why"),
    [
        ("echo swarmlet 0.1.0", "the program reports its version as 'swarmlet 0.1.0'"),
        ("echo 'swarmlet: no room.  next: make some' >&2; exit 1", "programs: swarmlet: no room"),
        ("kill -ILL $$", "the new version was killed by signal 4"),
    ],
)
def test_a_version_that_does_not_run_here_leaves_nothing(tmp_path: Path, script: str, why: str) -> None:
    release = SIGNER.agent(tmp_path, f"#!/bin/sh\n{script}\n".encode(), "0.3.0")
    store = ProgramStore(tmp_path, "swarmlet")
    store.add(release, tmp_path / "swarmlet-x86_64")
    assert store.has(release)
    with pytest.raises(SwarmletError) as caught:
        store.unpack("0.3.0")
    assert caught.value.what.endswith(why)
    assert list(store.directory.iterdir()) == []


def test_a_stored_version_counts_only_unaltered_under_its_own_name_and_a_trusted_key(tmp_path: Path) -> None:
    store = ProgramStore(tmp_path, "swarmlet")
    store.add(SIGNER.agent(tmp_path, b"good", "0.3.0"), tmp_path / "swarmlet-x86_64")
    path = store.verified("0.3.0", {SIGNER.key}).path
    shutil.copytree(path.parent, store.directory / "0.4.0")
    for version, key in (("0.4.0", SIGNER.key), ("0.3.0", Signer().key)):
        with pytest.raises(SwarmletError, match="not signed for this version with a trusted key"):
            store.verified(version, {key})
    path.write_bytes(b"evil")
    with pytest.raises(SwarmletError, match="altered"):
        store.verified("0.3.0", {SIGNER.key})


def test_the_first_formats_of_state_and_description_open(tmp_path: Path) -> None:
    store = ProgramStore(tmp_path, "swarmlet")
    store.directory.mkdir()
    shutil.copy(RELEASED / "programs-1.json", store.directory / "state.json")
    failed = FailedUpdate("0.5.0", "a1", "it did not connect within 300 s")
    assert store.load() == State(("0.4.0", "0.3.0"), Trial("0.6.0", "b2", 300, begun=True), failed)
    (tmp_path / "swarmlet-arm64").write_bytes(b"a program")
    shutil.copy(RELEASED / "release-1.sig", tmp_path / "swarmlet-arm64.sig")
    files.check_content(files.agents_in(tmp_path)["arm64"])
