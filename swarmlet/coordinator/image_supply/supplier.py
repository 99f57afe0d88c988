"""Works out how an image gets to a node that has some earlier versions of it."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.image_supply.delta_rules import Comparison, plan_comparison
from swarmlet.coordinator.image_supply.mirror import Mirror
from swarmlet.coordinator.image_supply.registry_client import RegistryError, is_local_registry
from swarmlet.coordinator.image_supply.stored_images import StoredImage, read_image
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_messages import Offer
from swarmlet.model.names import is_digest
from swarmlet.model.oci import untagged

logger = logging.getLogger("swarmlet.coordinator.images")

#: The comparisons that are remembered. One that is made again yields the same files.
_MOST_MADE: Final = 256
#: The thread takes the GIL between blocks, so it must not be the very last to get a processor.
_NICENESS: Final = 10
_FAULTS: Final = (RegistryError, SwarmletError, OSError, ValueError)


class Question(NamedTuple):
    """An image for a platform, the digest of it if it was pushed, and the digests of a node's versions."""

    image: str
    pushed: str
    platform: str
    held: tuple[str, ...]


class Answer(NamedTuple):
    """An offer, and the image that it is about."""

    offer: Offer
    image: StoredImage | None = None


def _lower_priority() -> None:
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), _NICENESS)


def _explain(fault: Exception) -> str:
    text = fault.what if isinstance(fault, SwarmletError) else getattr(fault, "strerror", None) or str(fault)
    return text[:300]


class Supplier:
    """Makes offers from the files of ``content``; ``listing`` is the file of :class:`Mirror`."""

    def __init__(self, content: Content, listing: Path) -> None:
        self._content = content
        self.mirror = Mirror(content, listing)
        self._thread = ThreadPoolExecutor(1, "deltas", _lower_priority)
        self._stopping = threading.Event()
        self._made: dict[Comparison, asyncio.Future[Offer]] = {}

    def close(self) -> None:
        """End the work on deltas within a moment."""
        self._stopping.set()
        self._thread.shutdown(wait=False, cancel_futures=True)

    async def answer(self, question: Question, login: str) -> Answer:
        """Return the offer for a question; ``login`` is for the registry. A failure is its ``why``."""
        try:
            return await self._answer(question, login)
        except _FAULTS as fault:
            return Answer(Offer(why=_explain(fault)))
        except Exception as fault:  # the node has another way to its image
            logger.exception("failed to make an offer for an image")
            return Answer(Offer(why=f"the coordinator has failed with {type(fault).__name__}"))

    async def _answer(self, question: Question, login: str) -> Answer:
        if not question.pushed and is_local_registry(question.image):
            return Answer(Offer())
        origin, image = await self._find(question, question.pushed, login)
        found = Offer() if origin in question.held else await self._compare(question, image, login)
        return Answer(replace(found, manifest=image.manifest, size=image.size, origin=origin), image)

    async def _find(self, question: Question, digest: str, login: str) -> tuple[str, StoredImage]:
        """Return the digest and the image of a version; without a ``digest``, what the name means."""
        if question.pushed:
            return digest, await asyncio.to_thread(read_image, self._content, digest, question.platform)
        name = f"{untagged(question.image)}@sha256:{digest}" if digest else question.image
        return await self.mirror.fetch(name, question.platform, login)

    async def _compare(self, question: Question, new: StoredImage, login: str) -> Offer:
        """Return the deltas from the newest version of a node that can be had here."""
        why = ""
        for digest in filter(is_digest, question.held):
            try:
                _, old = await self._find(question, digest, login)
            except _FAULTS as fault:
                why = f"the coordinator no longer gets the version that the node has: {_explain(fault)}"
                continue
            try:
                made = await self._make(comparison) if (comparison := plan_comparison(old, new)) else Offer()
            except _FAULTS as fault:
                return Offer(why=f"the coordinator cannot make a delta: {_explain(fault)}")
            return replace(made, old=digest) if made.deltas else made
        return Offer(why=why)

    async def _make(self, comparison: Comparison) -> Offer:
        """Return the deltas of a comparison, which are made once for as long as their files are kept."""
        making = self._made.pop(comparison, None)
        if making is None or (making.done() and not self._is_kept(making)):
            making = asyncio.get_running_loop().run_in_executor(self._thread, self._run, comparison)
        self._made[comparison] = making
        if len(self._made) > _MOST_MADE:
            del self._made[next(iter(self._made))]
        return await asyncio.shield(making)

    def _is_kept(self, made: asyncio.Future[Offer]) -> bool:
        if made.cancelled() or isinstance(made.exception(), OSError | SwarmletError):
            return False
        return made.exception() is not None or all(
            self._content.has(one.digest) for one in made.result().deltas
        )

    def _run(self, comparison: Comparison) -> Offer:
        try:
            from swarmlet.coordinator.image_supply.delta_maker import DeltaMaker  # noqa: PLC0415 - needs lzma
        except ImportError as lack:
            raise ValueError(f"its Python lacks the module {lack.name}") from lack
        offer = DeltaMaker(self._content, self._stopping).make(comparison)
        deltas = offer.deltas
        sizes = {"bytes": sum(one.size for one in deltas), "whole": sum(one.layer.packed for one in deltas)}
        logger.info("compared two versions of an image", extra={"deltas": len(deltas), **sizes})
        return offer
