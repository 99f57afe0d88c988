"""Stores the files that users upload for nodes, in parts of any size and by their digest."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import NamedTuple, Protocol

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.control.context import Context
from swarmlet.errors import invalid_request
from swarmlet.model.names import is_digest
from swarmlet.model.spec import File
from swarmlet.model.uploads import ContentView
from swarmlet.model.workload import WorkloadSpec, content_of, files_of, pushed_images

#: The largest file.
MOST_BYTES = 1 << 40
#: Most missing files in a refusal.
_NAMED = 5


class Source(Protocol):
    """The unread rest of an upload: ``left`` bytes, unless it ``is_cut``."""

    left: int
    is_cut: bool

    async def ready(self) -> None:
        """Wait for more data."""

    def pieces(self) -> Iterator[bytes | bytearray | memoryview]:
        """Yield data that arrives without a pause, on a thread."""

    def close(self) -> None:
        """Read no more."""


class OpenFile(NamedTuple):
    """A file of ``size`` bytes; ``pieces`` raises before its last piece if the file is not whole."""

    size: int
    pieces: AsyncIterator[bytes]


class Download(NamedTuple):
    """A file for the caller to save; ``name`` has only characters that are safe in a header."""

    name: str
    content_type: str
    opened: AbstractAsyncContextManager[OpenFile]


class Incoming(NamedTuple):
    """An upload of ``length`` bytes, if its sender has said that; ``tap`` starts to read it."""

    tap: Callable[[], Source]
    length: int | None


async def progress(context: Context, digest: str) -> ContentView:
    """Return how much of a file is stored, as far as the sender may know."""
    _check(digest)
    held, whole = await asyncio.to_thread(context.services.content.progress_of, digest)
    if _unproven(context, {digest}):
        held, whole = context.services.possession.find(context.access.scope, digest).held, False
    return ContentView(digest=digest, held=held, whole=whole, takes=MOST_BYTES)


async def add(context: Context, digest: str, offset: int, size: int | None, body: Incoming) -> ContentView:
    """Add a part of a file of ``size`` bytes while it arrives, if it follows the stored one."""
    _check(digest)
    if size is None or body.length is None or offset + body.length > size:
        raise invalid_request(
            "the parameter size is missing, or is less than the number of bytes sent", "size=1048576"
        )
    content, is_unproven = context.services.content, bool(_unproven(context, {digest}))
    store = partial(content.add, digest)
    if is_unproven:
        store = partial(context.services.possession.begin(context.access.scope, digest).add, content)
    tap, held = body.tap(), offset
    try:
        while True:
            await tap.ready()
            sent = body.length - tap.left
            held = await asyncio.to_thread(store, offset + sent, size, tap.pieces())
            if not tap.left or tap.is_cut or held != offset + body.length - tap.left:
                break  # another client uploads the same file, or the file was stored already
            if sent == body.length - tap.left and (await progress(context, digest)).whole:
                break  # the sender takes the stored file for the beginning of a longer one
    finally:
        tap.close()
    if held == size and context.services.group is not None:
        context.services.group.files.offer(digest)
    if is_unproven:
        return await progress(context, digest)
    return ContentView(digest=digest, held=held, whole=held == size, takes=MOST_BYTES)


async def refuse_missing(context: Context, specs: Sequence[WorkloadSpec]) -> None:
    """Refuse workloads with files that nobody uploaded: their nodes would ask for the files in vain.

    Other coordinators have the files too when this function returns.

    Raises:
        SwarmletError: ``SWL-608``, with the path of each; ``SWL-727``.
    """
    services = context.services
    unproven = _unproven(context, {file.digest for spec in specs for file in _uploaded(spec)})
    faults = await asyncio.to_thread(
        lambda: [fault for spec in specs for fault in _content_faults(services.content, spec, unproven)]
    )
    if faults:
        more = f", and {len(faults) - _NAMED} more" if len(faults) > _NAMED else ""
        hint = (
            "upload the files first with  PUT /v1/content/DIGEST  as the command line does, and push missing"
            " images again"
        )
        raise invalid_request("; ".join(faults[:_NAMED]) + more, hint)
    if services.group is not None:
        await services.group.files.spread(frozenset().union(*map(content_of, specs)))


def _unproven(context: Context, digests: set[str]) -> set[str]:
    """Return the files that do not exist for the sender, whether they are stored or not."""
    scope, services = context.access.scope, context.services
    unsent = {digest for digest in digests if scope and not services.possession.find(scope, digest).is_whole}
    return unsent - services.cluster.content() if unsent else unsent


def _uploaded(spec: WorkloadSpec) -> tuple[File, ...]:
    return (*files_of(spec), *(file for package in spec.packages for file in package.files))


def _content_faults(content: Content, spec: WorkloadSpec, unproven: set[str]) -> Iterator[str]:
    """Yield a fault for each file of a workload that is missing or incomplete."""
    for file in _uploaded(spec):
        held, whole = (0, False) if file.digest in unproven else content.progress_of(file.digest)
        path = "its folder" if file.path == "." else file.path
        if not whole:
            yield f"{spec.full_name}: {path} was not uploaded (SHA-256 {file.digest[:12]})"
        elif held != file.size:
            yield f"{spec.full_name}: {path} has {held} bytes, not {file.size}"
    for name, image in pushed_images(spec).items():
        if not content.progress_of(image.digest)[1]:
            yield f"{spec.full_name}: the content of the image {name} is no longer stored"


def _check(digest: str) -> None:
    if not is_digest(digest):
        raise invalid_request("the digest is not a SHA-256 in hex", "sha256sum FILE")
