"""Assigns graphics processors of this machine to replicas, each card to one replica at a time.

A process can open the device files of its own cards only. A container gets its cards from its engine
(``containers/gpus.py``). Where no kernel closes files, variables hide from a program all cards but its own; a
replica that asked for none sees none.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.gpus import AMD, NVIDIA, TEGRA, Card
from swarmlet.workloads.driver_protocol import Job, NotYetError
from swarmlet.workloads.resources.grants import Device, Grant

#: The label that lists the cards of a container.
LABEL: Final = "stratoswarm.gpus"
#: Variables that tell programs which cards of a maker they may use; an empty value stands for none.
_VARIABLES: Final[Mapping[str, str]] = {NVIDIA: "CUDA_VISIBLE_DEVICES", AMD: "ROCR_VISIBLE_DEVICES"}
#: Files that programs need for any card of a maker.
_SHARED: Final[Mapping[str, tuple[str, ...]]] = {
    NVIDIA: ("/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia-uvm-tools", "/dev/nvidia-modeset"),
    AMD: ("/dev/kfd",),
    TEGRA: ("/dev/nvmap", "/dev/nvhost-*", "/dev/nvgpu/*/*", "/dev/nvidia*"),
}
#: Files without which nothing can be computed. NVIDIA's driver creates the second when a program first needs
#: it, for which a workload lacks the right.
_NEEDED: Final[Mapping[str, tuple[str, ...]]] = {
    NVIDIA: ("/dev/nvidiactl", "/dev/nvidia-uvm"),
    AMD: ("/dev/kfd",),
    TEGRA: ("/dev/nvmap",),
}
_MAKE: Final = "which  nvidia-modprobe -c 0 -u  creates; an agent in a container needs  --gpus all"
_START: Final = "which the GPU's driver creates; for an agent in a container, pass it with  --device"
#: Makers whose cards a container gets from its engine.
_BY_ENGINE: Final = frozenset({NVIDIA, TEGRA})

#: Returns the device request that gives a container its cards of NVIDIA.
Ask = Callable[[Sequence[Card]], Awaitable[Mapping[str, Any]]]


class Gpus:
    """Knows which replica has which card (a ``ResourceProvider`` of ``grants.py``)."""

    def __init__(self, look: Callable[[], tuple[Card, ...]], node: str, ask: Ask, root: str = "") -> None:
        """Assign the cards that ``look`` finds on the node ``node``; device files are below ``root``."""
        self._look = look
        self._node = node
        self._ask = ask
        self._root = root
        self._cards: tuple[Card, ...] | None = None
        self._held: dict[str, tuple[str, ...]] = {}

    async def grant(self, job: Job) -> Grant:
        """Return a job's cards, or variables that hide all cards when it asked for none."""
        assignment_id, count = job.assignment.assignment_id, job.assignment.spec.resources.gpus
        is_container = job.assignment.spec.kind.needs_engine
        if self._cards is None or count:  # a driver may be new, or a card removed
            self._cards = await asyncio.to_thread(self._look)
        cards = self._cards
        if not count:
            return Grant(env=_hidden_env(cards) if is_container else _told((), cards))
        # An agent in a container may have the files of only some cards; its engine has them all.
        offered = cards if is_container else sorted(cards, key=self._lacks_files)
        chosen = self._choose(assignment_id, count, offered)
        self._held[assignment_id] = tuple(card.name for card in chosen)
        if is_container:
            return await self._grant_container(chosen, cards)
        devices = await asyncio.to_thread(self._devices, chosen)
        if os.geteuid() != 0:  # without root, a process has only the agent's groups
            for device in devices:
                if not os.access(device.path, os.R_OK | os.W_OK):
                    raise self._refused(
                        f"the agent's user has no permission to use {device.path},"
                        " and is not in that file's group"
                    )
        return Grant(env=_told(chosen, cards), devices=devices)

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Record the cards that a container has from an earlier agent."""
        if card_names := labels.get(LABEL):
            self._held[job.assignment.assignment_id] = tuple(card_names.split(","))

    async def take_back(self, assignment_id: str) -> None:
        """Free the cards of an assignment."""
        self._held.pop(assignment_id, None)

    async def _grant_container(self, chosen: Sequence[Card], cards: Sequence[Card]) -> Grant:
        """Return the grant of a container: its engine adds some cards, and device files add the others."""
        engine_cards = [card for card in chosen if card.maker in _BY_ENGINE]
        requests = (await self._ask(engine_cards),) if engine_cards else ()
        others = [card for card in chosen if card.maker not in _BY_ENGINE]
        return Grant(
            # NVIDIA's runtime reads the same variable.
            env={} if any(request["Driver"] == NVIDIA for request in requests) else _hidden_env(cards),
            devices=await asyncio.to_thread(self._devices, others),
            requests=requests,
            labels={LABEL: ",".join(card.name for card in chosen)},
        )

    def _choose(self, assignment_id: str, count: int, cards: Sequence[Card]) -> tuple[Card, ...]:
        try:
            return choose(assignment_id, count, cards, self._held)
        except TooFewError as failure:
            if len(cards) < count:
                raise self._refused(str(failure)) from failure
            # The cluster learns of an end before the replica has freed its cards.
            raise NotYetError(self._refused(str(failure))) from failure

    def _lacks_files(self, card: Card) -> bool:
        return not all(Path(self._root + path).exists() for path in card.nodes)

    def _refused(self, detail: str) -> SwarmletError:
        return error(Code.GPU_UNAVAILABLE, node=self._node, detail=detail)

    def _devices(self, cards: Sequence[Card]) -> tuple[Device, ...]:
        """Return the device files of cards, with those that they share."""
        makers = dict.fromkeys(card.maker for card in cards)
        needed = [path for card in cards for path in card.nodes]
        needed += [path for maker in makers for path in _NEEDED.get(maker, ())]
        for path in needed:
            if not Path(self._root + path).exists():
                raise self._refused(f"there is no {path}, {_MAKE if 'nvidia' in path else _START}")
        patterns = [pattern for maker in makers for pattern in _SHARED.get(maker, ())]
        shared = [path for pattern in patterns for path in self._matching(pattern)]
        return tuple(map(self._device, dict.fromkeys((*(self._root + file for file in needed), *shared))))

    def _matching(self, pattern: str) -> list[str]:
        return sorted(map(str, Path(self._root or "/").glob(pattern.lstrip("/"))))

    def _device(self, path: str) -> Device:
        """Return a device with the group that its users need."""
        status = Path(path).stat()
        if status.st_mode & 0o006 == 0o006:
            return Device(path)
        if status.st_gid == 0:  # root's group may open far more than a card
            raise self._refused(
                f"only root can use {path}; add a udev rule that assigns it to a separate group"
            )
        return Device(path, status.st_gid)


class TooFewError(Exception):
    """There are fewer cards, or fewer free cards, than a workload asks for."""


def choose(
    assignment_id: str, count: int, cards: Sequence[Card], held: Mapping[str, Sequence[str]]
) -> tuple[Card, ...]:
    """Return the cards for a replica: its own, else free cards, of one maker if possible.

    Raises:
        TooFewError: With the reason.
    """
    # Containers of earlier agents name their cards by UUID.
    slots = {card.uuid: card.name for card in cards if card.uuid}
    held = {owner: [slots.get(name, name) for name in names] for owner, names in held.items()}
    own = tuple(card for card in cards if card.name in held.get(assignment_id, ()))
    if len(own) == count:
        return own
    in_use = {
        card_name for owner, card_names in held.items() if owner != assignment_id for card_name in card_names
    }
    free = [card for card in cards if card.name not in in_use]
    if len(free) < count:
        raise TooFewError(f"{count} requested, but {len(free)} of {len(cards)} are free")
    for maker in dict.fromkeys(card.maker for card in free):
        same_maker = [card for card in free if card.maker == maker]
        if len(same_maker) >= count:
            return tuple(same_maker[:count])
    return tuple(free[:count])


def _hidden_env(cards: Sequence[Card]) -> dict[str, str]:
    """Return variables that hide cards of NVIDIA from a container.

    Images ask for all cards by this variable, and get them where NVIDIA's runtime is the default.
    """
    return {"NVIDIA_VISIBLE_DEVICES": "void"} if any(card.maker in _BY_ENGINE for card in cards) else {}


def _told(chosen: Sequence[Card], cards: Sequence[Card]) -> dict[str, str]:
    """Return variables that tell a process which cards it has, or that it has none.

    The variables name cards by UUID, not by number: programs number the cards that they can open, and that
    depends on the kernel.
    """
    env = {}
    for maker, variable in _VARIABLES.items():
        own = [card.uuid for card in chosen if card.maker == maker]
        if all(own) and any(card.maker == maker for card in cards):
            env[variable] = ",".join(own)
    return env
