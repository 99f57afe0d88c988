"""Who has which graphics processor, and what a process or a container is told of it."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.errors import SwarmletError
from swarmlet.model.gpus import AMD, NVIDIA, OTHER, Card
from swarmlet.model.workload import Kind, Resources
from swarmlet.workloads.driver_protocol import Job, NotYetError
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle.replica import Phase
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.resources.gpus import LABEL, Gpus, TooFewError, choose
from swarmlet.workloads.resources.grants import Device, Grant
from tests.unit.workloads.samples import assignment, replica

TITAN = Card("GPU-a", NVIDIA, 0, ("/dev/nvidia1",), "GPU-a")
TESLA = Card("GPU-b", NVIDIA, 1, ("/dev/nvidia0",), "GPU-b")
RADEON = Card("GPU-c", AMD, 0, ("/dev/dri/renderD128",), "GPU-c")
ARC = Card("0000:03:00.0", OTHER, 0, ("/dev/dri/renderD129",))
ALL = (TITAN, TESLA, RADEON, ARC)


def job(gpus: int = 1, name: str = "w.0.1", **spec: Any) -> Job:
    asked = Resources(gpus=gpus)
    return Job(assignment(name, resources=asked, **spec), asked)


async def ask(cards: Sequence[Card]) -> Mapping[str, Any]:
    return {"Driver": "nvidia", "DeviceIDs": [card.uuid for card in cards]}


def provider(root: Path, *cards: Card) -> Gpus:
    """Return what gives cards whose files are below ``root``."""
    shared = ("/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/kfd")
    for path in (*shared, *(node for card in cards for node in card.nodes)):
        place = root / path.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        place.touch()
        place.chmod(0o666)
    return Gpus(lambda: cards, "node-1", ask, str(root))


def given_to(gpus: Gpus, *jobs: Job) -> list[Grant]:
    async def run() -> list[Grant]:
        return [await gpus.grant(one) for one in jobs]

    return asyncio.run(run())


@given(st.lists(st.tuples(st.integers(0, 5), st.integers(0, 3)), max_size=40))
def test_a_card_never_has_two_replicas_and_a_replica_keeps_its_own(steps: list[tuple[int, int]]) -> None:
    held: dict[str, tuple[str, ...]] = {}
    wants: dict[str, int] = {}
    for number, asked in steps:
        name = f"w.{number}.1"
        if not asked:
            held.pop(name, None)
            wants.pop(name, None)
            continue
        many = wants.setdefault(name, asked)
        try:
            chosen = choose(name, many, ALL, held)
        except TooFewError:
            assert sum(map(len, held.values())) + many > len(ALL)
            continue
        names = tuple(card.name for card in chosen)
        assert held.get(name, names) == names
        held[name] = names
        owned = [card for theirs in held.values() for card in theirs]
        assert len(owned) == len(set(owned))
        assert len(names) == many


def test_several_cards_are_of_one_maker_where_that_can_be() -> None:
    assert choose("w", 2, (RADEON, TITAN, TESLA), {}) == (TITAN, TESLA)
    assert choose("w", 3, (RADEON, TITAN, TESLA), {}) == (RADEON, TITAN, TESLA)


def test_a_process_finds_the_files_of_its_own_card_and_the_name_of_it(tmp_path: Path) -> None:
    (found,) = given_to(provider(tmp_path, *ALL), job())
    paths = {one.path.removeprefix(str(tmp_path)) for one in found.devices}
    assert paths == {"/dev/nvidia1", "/dev/nvidiactl", "/dev/nvidia-uvm"}
    assert found.env == {"CUDA_VISIBLE_DEVICES": "GPU-a", "ROCR_VISIBLE_DEVICES": ""}


def test_who_asks_for_no_card_is_told_that_there_is_none(tmp_path: Path) -> None:
    """Where the kernel closes no files, NVIDIA's are open to everybody."""
    gpus = provider(tmp_path, TITAN, RADEON)
    process, container = given_to(gpus, job(0), job(0, image="img"))
    assert process == Grant(env={"CUDA_VISIBLE_DEVICES": "", "ROCR_VISIBLE_DEVICES": ""})
    assert container == Grant(env={"NVIDIA_VISIBLE_DEVICES": "void"})
    assert given_to(provider(tmp_path), job(0), job(0, image="img")) == [Grant(), Grant()]


def test_a_card_without_a_name_is_told_by_its_files_alone(tmp_path: Path) -> None:
    """Programs number what they can open: a number of ours would mean another card."""
    (found,) = given_to(provider(tmp_path, RADEON._replace(uuid="")), job())
    assert found.env == {}
    assert len(found.devices) == 2


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_the_group_of_a_file_is_given_along_and_never_that_of_root(tmp_path: Path) -> None:
    gpus, path = provider(tmp_path, ARC), tmp_path / "dev/dri/renderD129"
    os.chown(path, 0, 993)
    path.chmod(0o660)
    assert given_to(gpus, job())[0].devices == (Device(str(path), 993),)
    os.chown(path, 0, 0)
    with pytest.raises(SwarmletError, match=r"SWL-560.*only root can use .*renderD129"):
        given_to(gpus, job())


def test_a_missing_file_is_told_with_the_command_that_makes_it(tmp_path: Path) -> None:
    gpus = provider(tmp_path, TITAN)
    (tmp_path / "dev/nvidia-uvm").unlink()
    with pytest.raises(
        SwarmletError, match=r"there is no /dev/nvidia-uvm, which  nvidia-modprobe -c 0 -u  creates"
    ):
        given_to(gpus, job())


def test_a_card_that_is_still_in_use_is_waited_for_and_one_that_is_not_there_is_not(tmp_path: Path) -> None:
    gpus = provider(tmp_path, TITAN)
    given_to(gpus, job())
    with pytest.raises(NotYetError, match="1 requested, but 0 of 1 are free"):
        given_to(gpus, job(name="other"))
    asyncio.run(gpus.take_back("w.0.1"))
    assert given_to(gpus, job(name="other"))[0].devices
    with pytest.raises(SwarmletError, match=r"SWL-560: the node node-1 .* 2 requested"):
        given_to(gpus, job(2))


def test_a_container_is_asked_for_and_known_again_by_the_next_agent(tmp_path: Path) -> None:
    (found,) = given_to(provider(tmp_path, TITAN, TESLA), job(image="img"))
    assert found == Grant(requests=({"Driver": "nvidia", "DeviceIDs": ["GPU-a"]},), labels={LABEL: "GPU-a"})
    after = provider(tmp_path, TITAN, TESLA)
    asyncio.run(after.recall(job(image="img"), found.labels))
    assert given_to(after, job(name="new"))[0].env["CUDA_VISIBLE_DEVICES"] == "GPU-b"
    assert given_to(after, job(image="img"))[0].labels == found.labels


def test_a_container_gets_the_files_of_cards_that_need_no_more(tmp_path: Path) -> None:
    (found,) = given_to(provider(tmp_path, RADEON), job(image="img"))
    assert {one.path.removeprefix(str(tmp_path)) for one in found.devices} == {
        "/dev/dri/renderD128",
        "/dev/kfd",
    }
    assert (found.requests, found.labels) == ((), {LABEL: "GPU-c"})


def test_nobody_gets_a_card_before_it_is_known_what_containers_have() -> None:
    old = replica(name="old", image="img", resources=Resources(gpus=1))
    old = type(old)(assignment=old.assignment, since_ms=0, phase=Phase.ADOPTING)
    held = {old.key: old}
    for gpus, answer in ((1, ev.Hold(rc.WAITS_GPUS)), (0, ev.Begin())):
        new = replica(name="new", workload="new", kind=Kind.PROCESS, resources=Resources(gpus=gpus))
        assert rc.gate(new, held, Limits(), confirmed=True) == answer


def test_a_card_that_a_container_of_an_earlier_agent_names_by_uuid_is_in_use() -> None:
    first, second = TITAN._replace(name="0000:3b:00.0"), TESLA._replace(name="0000:af:00.0")
    held = {"old": (first.uuid,)}
    assert choose("new", 1, (first, second), held) == (second,)
    assert choose("old", 1, (second, first), held) == (first,)
