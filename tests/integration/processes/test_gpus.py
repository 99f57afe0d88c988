"""Processes open the device files of their own graphics processor, and no other's."""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from swarmlet.model.gpus import OTHER, Card
from swarmlet.model.workload import Assignment, Resources
from tests.integration.workload_node import workload_node
from tests.unit.workloads.samples import assignment

pytestmark = [
    pytest.mark.timeout(60),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can make device files"),
]


@pytest.fixture
def cards() -> Iterator[tuple[Card, ...]]:
    """Two that are like /dev/zero, in a group of their own."""
    with TemporaryDirectory(prefix="swarmlet-gpus-") as directory:
        Path(directory).chmod(0o755)
        paths = [f"{directory}/renderD{number}" for number in (128, 129)]
        for path in paths:
            os.mknod(path, stat.S_IFCHR | 0o600, os.makedev(1, 5))
            os.chown(path, 0, 993)
            Path(path).chmod(0o660)
        yield tuple(Card(path, OTHER, at, (path,)) for at, path in enumerate(paths))


def test_each_replica_opens_its_own_card_alone_and_waits_for_one(
    cards: tuple[Card, ...], tmp_path: Path
) -> None:
    opened = " ".join(f"head -c 1 {card.name} >/dev/null 2>&1 && printf {card.number};" for card in cards)

    def looking(number: int, gpus: int) -> Assignment:
        command = ("/bin/sh", "-c", f"{opened} echo .; exec sleep 60")
        name, asked = f"w.{number}.1", Resources(gpus=gpus)
        return assignment(name, replica=number, command=command, resources=asked)

    async def act() -> None:
        async with workload_node(tmp_path / "data", engine="off", gpus=cards) as node:
            none, first, other, late = looking(0, 0), looking(1, 1), looking(2, 1), looking(3, 1)
            await node.run(none, first, other)
            said = [await node.until_said(".\n", f"w.{number}.1") for number in range(3)]
            assert (said[0], sorted(said[1:])) == (".\n", ["0.\n", "1.\n"])
            await node.run(none, first, other, late)
            await node.until(
                lambda: "0 of 2 are free" in str(node.seen("w.3.1")), "it did not say why it waits"
            )
            await node.run(none, other, late)
            assert await node.until_said(".\n", "w.3.1") == said[1]

    asyncio.run(act())
