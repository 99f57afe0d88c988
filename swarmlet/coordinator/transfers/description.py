"""Sends the part of a backup that says how its application is deployed: request, files and pushed images."""

from __future__ import annotations

import contextlib
import os
from collections.abc import AsyncIterator, Iterator, Mapping
from functools import partial

import msgspec

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.state.targets import serves
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.transfers.application_lookup import Application
from swarmlet.coordinator.transfers.images import images_of, pushed_digests
from swarmlet.coordinator.transfers.local_end import LocalEnd
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.coordinator.transfers.working_versions import list_done, whole_spec_of
from swarmlet.errors import Code, error
from swarmlet.model.backup_layout import (
    APPLICATION,
    CONTENT,
    COORDINATOR,
    DEPLOYMENT,
    DONE,
    IDENTITIES,
    IMAGES,
)
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.workload import content_of, is_service
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import CHUNK, Entry, EntryKind, Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.tree_reader import Item


class Description:
    """The sender of an application's description."""

    def __init__(
        self, texts: Mapping[str, bytes], digests: frozenset[str], content: Content, now_s: int
    ) -> None:
        self._texts = texts
        self._digests = digests
        self._content = content
        self._now_s = now_s

    def send(self, channel: Channel) -> None:
        """Send the description. Blocks."""
        sender = Sender(channel, COORDINATOR)
        sender.begin_pass(sum(self._content.progress_of(digest)[0] for digest in self._digests))
        sender.send_tree(Tree(APPLICATION), self._items())
        sender.finish(whole=True)

    def _items(self) -> Iterator[Item]:
        for folder in ("", CONTENT):
            yield Item(Entry(folder.encode(), EntryKind.DIRECTORY, 0o700, mtime=self._now_s))
        for name, text in self._texts.items():
            yield self._file(name, len(text), (text[at : at + CHUNK] for at in range(0, len(text), CHUNK)))
        for digest in sorted(self._digests):
            try:
                file = os.fdopen(self._content.open(digest, 0), "rb")
            except OSError:
                detail = f"the coordinator has lost a file of the app ({digest[:12]}); deploy it again"
                raise error(Code.TRANSFER_FAILED, detail=detail) from None
            with file:
                size = os.fstat(file.fileno()).st_size
                yield self._file(f"{CONTENT}/{digest}", size, iter(partial(file.read, CHUNK), b""))

    def _file(self, path: str, size: int, chunks: Iterator[bytes]) -> Item:
        return Item(Entry(path.encode(), EntryKind.FILE, 0o600, mtime=self._now_s, size=size), lambda: chunks)


@contextlib.asynccontextmanager
async def description_of(steps: Steps, application: Application) -> AsyncIterator[LocalEnd]:
    """Yield the sender for an application, in the versions that were chosen for its backup.

    The backup of a device lacks uploads and pushed images: its restore keeps the device's revision.
    """
    has_files = not application.place
    specs = [whole_spec_of(steps.cluster, row) for row in application.workloads]
    stored = await steps.store.read(queries.images)
    pushed = pushed_digests(specs if has_files else [], stored)
    images = [image for image in stored if image.digest in pushed.values()]
    digests = frozenset().union(
        *map(content_of, specs if has_files else []), *(image.content for image in images)
    )
    ran = await images_of(steps, application.workloads)
    rows = application.workloads
    is_running = any(serves(row) for row in rows)  # a restore starts all of an app that was stopped
    idle = tuple(
        row.spec.own_name
        for row in rows
        if row.is_scaled_to_zero
        or (is_running and row.stopping and not row.rollout.dropped and is_service(row.spec))
    )
    instance = steps.cluster.apps.instances.get(application.workloads[0].instance)
    deployment = deployment_of(specs, ran.findings, instance.volumes if instance else {})
    deployment = msgspec.structs.replace(deployment, idle=idle or msgspec.UNSET)
    done = list_done(steps.cluster, application)
    values = {DEPLOYMENT: deployment, IMAGES: pushed, IDENTITIES: ran.identities, DONE: done}
    texts = {name: msgspec.json.format(msgspec.json.encode(value)) + b"\n" for name, value in values.items()}
    yield LocalEnd(Description(texts, digests, steps.content, steps.clock.wall_ms() // 1000).send)
