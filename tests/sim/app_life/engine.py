"""Stands in for a container engine. Its volumes are folders, and its programs keep a journal in them.

An image is called ``NAME:TAG``. A name that ends in ``job`` exits after a second, and others run until they
are stopped. With a tag that ends in ``bad``, either exits with 1. One that ends in ``cut`` cuts the line of
its node while it runs.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import msgspec

from swarmlet.link.fixed_text import memory_source
from swarmlet.model.pull_progress import Fetched
from swarmlet.model.spec import Secret
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.tree_merge import overlay
from swarmlet.transfer.tree_reader import directory_items
from swarmlet.transfer.tree_writer import write_directory
from swarmlet.workloads.containers.storage.volume_copies import Copied
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.resources.volumes import Volumes
from tests.fakes.drivers import FakeDriver, FakeRun


class Program(FakeRun):
    """A container, with the folder of each of its volumes by the last part of its mount."""

    def __init__(self, job, buffer, node: str, folders: dict[str, Path], *, is_broken: bool = False) -> None:
        super().__init__(job, buffer, stubborn=False)
        spec = job.assignment.spec
        self.node, self.folders = node, folders
        self.image, self.service = _find_tag(spec.image), spec.env.get("SERVICE", "")
        self.is_job = self.image.partition(":")[0].endswith("job") or bool(spec.one_off)
        self.env, self.secrets = spec.env, dict[str, str]()
        self._is_bad = is_broken or self.image.endswith("bad")
        if self.is_job or self._is_bad:
            asyncio.get_running_loop().call_later(1, self._finish)

    def _finish(self) -> None:
        if not self._is_bad and not self.ended.done():
            for volume in self.folders:
                self.append(volume, f"done {self.image}")
        self.end(int(self._is_bad))

    def append(self, volume: str, entry: str) -> None:
        with (self.folders[volume] / "journal").open("a") as journal:
            journal.write(f"{entry}\n")

    def read(self, volume: str, kind: str) -> tuple[str, ...]:
        """Return the entries of one kind in the journal of a volume."""
        journal = self.folders[volume] / "journal"
        entries = (line.split() for line in (journal.read_text().splitlines() if journal.exists() else ()))
        return tuple(value for word, value in entries if word == kind)


class Engine(FakeDriver):
    """The containers of one node; ``on_program`` is told of each start."""

    def __init__(self, node: str, folder: Path, on_program: Callable[[Program], None]) -> None:
        super().__init__()
        self.store = VolumeStore(folder)
        self.volumes: Volumes | None = None
        self._node, self._on_program = node, on_program
        #: Returns the value of a secret, as the agent gets it.
        self.open_secret: Callable[[Secret], Awaitable[str]] | None = None
        #: The images that were asked for, and the seconds that a download takes.
        self.images, self.download_s = set[str](), 0
        #: The images that fail on this node alone, and the services that do with any image.
        self.broken = set[str]()

    async def prepare(self, job) -> None:
        for secret in job.assignment.spec.secrets:
            await self.open_secret(secret)

    async def start(self, job, buffer) -> Program:
        places = (await self.volumes.grant(job)).places
        folders = {Path(place.target).name: self.store.folder / place.source for place in places}
        spec = job.assignment.spec
        secrets = {one.name: await self.open_secret(one) for one in spec.secrets}
        is_broken = not self.broken.isdisjoint({_find_tag(spec.image), spec.env.get("SERVICE")})
        program = Program(job, buffer, self._node, folders, is_broken=is_broken)
        self.runs[job.assignment.assignment_id], program.secrets = program, secrets
        self._on_program(program)
        return program

    async def remove(self, assignment) -> None:
        await self.volumes.take_back(assignment.assignment_id)

    clean = remove

    def list_running(self) -> list[Program]:
        return [program for program in self.runs.values() if not program.ended.done()]

    def cut_power(self) -> None:
        for program in self.list_running():
            self.surviving[program.job.assignment.assignment_id] = program
            program.ended.set_result(Exit(code=255, unseen=True))

    @contextlib.asynccontextmanager
    async def serve(self, target):
        """Answer a request for an image: the registry has each one."""
        image = _find_tag(target.spec.image or "")
        if self.download_s and image and image not in self.images:
            await asyncio.sleep(self.download_s)
        self.images = (self.images | {image}) - {"", *map(_find_tag, target.remove)}
        digest = image.encode().ljust(32).hex()
        async with memory_source(
            msgspec.json.encode(Fetched(digest, (digest,), "linux/arm64")) + b"\n"
        ) as ends:
            yield ends


class VolumeStore:
    """The volumes of an engine, for the agent's ``EngineVolumes`` and ``VolumeCopies``."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def name_of(self, key) -> str:
        return ".".join(map(str, key))

    async def has(self, name: str) -> bool:
        return (self.folder / name).is_dir()

    async def find(self, _key) -> str:
        return ""

    async def inherit(self, _keys, _node_uids) -> dict:
        return {}

    async def make(self, key, known_name: str) -> str:
        name = known_name or self.name_of(key)
        (self.folder / name).mkdir(parents=True, exist_ok=True)
        return name

    async def remove(self, name: str) -> None:
        shutil.rmtree(self.folder / name, ignore_errors=True)

    remove_left = remove

    async def sizes(self, names) -> dict[str, int]:
        return dict.fromkeys(names, 1)

    @contextlib.asynccontextmanager
    async def readers(self, names):
        yield {
            name: partial(directory_items, str(self.folder / name)) for name in names if await self.has(name)
        }

    @contextlib.asynccontextmanager
    async def folder_reader(self, _key, path: str):
        yield partial(directory_items, path)

    async def overlay(self, _key, path: str, items, how):
        return await in_thread(partial(overlay, items, path, replaces=how.replaces, deletes=how.deletes))

    async def write(self, trees) -> dict:
        copied = {}
        for key, tree in trees.items():
            name = next(name for side in "ab" if (name := f"{self.name_of(key)}-{side}") != tree.current)
            await self.remove(name)
            self.folder.mkdir(parents=True, exist_ok=True)
            work = partial(_write_tree, tree, self.folder / name)
            copied[key] = Copied(name, await in_thread(work))
        return copied

    async def update(self, trees) -> tuple[str, ...]:
        works = [partial(_write_tree, tree, self.folder / tree.current) for tree in trees.values()]
        return tuple([loss for work in works for loss in await in_thread(work)])

    async def measure_content(self, _name: str) -> None:
        """Its sizes are those of the content."""

    async def keep(self, _name: str) -> None:
        """No volume is removed at the next start, so none needs to be kept from that."""

    note_spare = keep


def _find_tag(image: str) -> str:
    """Return an image as ``NAME:TAG``; the digests of this registry spell that."""
    name, _, digest = image.partition("@sha256:")
    return bytes.fromhex(digest).decode().strip() if digest else name


def _write_tree(tree, folder: Path) -> tuple[str, ...]:
    return write_directory(tree.items(), str(folder), os.geteuid(), tree.stale)
