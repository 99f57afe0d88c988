"""Fetches an image on the coordinator's request, before any replica needs it. Loaded with the first one."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Awaitable, Callable

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import ImageTarget
from swarmlet.model.pull_progress import Fetched, Fetching, NotFetched, Report
from swarmlet.model.workload import Assignment, Resources, WorkloadSpec, image_of
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.exit_states import Program, may_run, other_processor
from swarmlet.workloads.containers.images import pulled_images
from swarmlet.workloads.containers.images.delivery import Deliveries
from swarmlet.workloads.containers.images.emulators import is_emulated
from swarmlet.workloads.containers.images.fetched_images import FetchedImages
from swarmlet.workloads.containers.images.user_and_paths import Image
from swarmlet.workloads.driver_protocol import Job, Node, NotYetError

#: Seconds between two reports of progress.
REPORT_S = 1.0
#: Failures that lie with the image or its login; all others lie with the node.
_FINAL = frozenset({Code.IMAGE_NOT_FOUND, Code.OTHER_PROCESSOR, Code.CONTENT_MISSING})


class Fetcher:
    """Brings images to one engine, from the cluster or from their registries."""

    def __init__(
        self,
        engine: Engine,
        node: Node,
        deliveries: Deliveries,
        login: Callable[[Job], Awaitable[str | None]],
        data_dir: str,
    ) -> None:
        """Fetch for ``engine`` of ``node``; ``login`` returns the login for the registry of a job's image."""
        self._engine = engine
        self._node = node
        self._deliveries = deliveries
        self._login = login
        self._fetched = FetchedImages(engine, data_dir)

    @contextlib.asynccontextmanager
    async def serve(self, target: ImageTarget) -> AsyncIterator[StreamDescriptors]:
        """Fetch an image and send reports (``model/pull_progress.py``); leaving the block ends the fetch."""
        ours, theirs = socket.socketpair()
        ours.setblocking(False)  # noqa: FBT003 - the parameter has no name
        with ours, theirs:
            reporting = asyncio.ensure_future(self._report(target, ours))

            async def ended(_: Carried) -> None:
                if reporting.done():
                    reporting.result()  # raises a fault of this program

            try:
                yield StreamDescriptors(theirs.fileno(), None, ended, ends_with_source=True)
            finally:
                reporting.cancel()
                await asyncio.wait([reporting])

    async def _report(self, target: ImageTarget, line: socket.socket) -> None:
        async def send(report: Report) -> None:
            await asyncio.get_running_loop().sock_sendall(line, msgspec.json.encode(report) + b"\n")

        outcome = asyncio.ensure_future(self._outcome(target))
        try:
            while not (await asyncio.wait([outcome], timeout=REPORT_S))[0]:
                await send(Fetching(*self._engine.progress.get(target.spec.image or "", ())))
            await send(outcome.result())
        finally:
            outcome.cancel()
            await asyncio.wait([outcome])
            line.shutdown(socket.SHUT_WR)

    async def _outcome(self, target: ImageTarget) -> Fetched | NotFetched:
        try:
            if target.remove:
                await self._fetched.remove(target.remove)
                return Fetched("")
            if target.keep is not None:
                await pulled_images.tidy(self._engine, target.spec.image or "", target.keep, target.meant)
                return Fetched("")
            return await self._running(target) or await self._fetch(target.spec, anew=target.anew)
        except NotYetError as failure:
            return NotFetched(failure.why.code, failure.why.fields, may_pass=True)
        except SwarmletError as failure:
            return NotFetched(failure.code, failure.fields, may_pass=failure.code not in _FINAL)

    async def _running(self, target: ImageTarget) -> Fetched | None:
        """Return the pulled image of the container that a target names: its tag may have moved since."""
        name = target.spec.image or ""
        present = await self._engine.containers() if target.of else ()
        for container in (one for one in present if one.assignment_id == target.of):
            image = await self._engine.image(container.image_id)
            if image is not None and image.filled_from:
                image = await self._engine.image(image.filled_from)
            fetched = None if image is None else await pulled_images.describe(self._engine, name, image)
            if fetched is not None and (fetched.digests or target.any_origin):
                return fetched
        return None

    async def _fetch(self, spec: WorkloadSpec, *, anew: bool) -> Fetched:
        """Return the image of a specification once it is here, if this node can run it."""
        name = image_of(spec)
        if anew:
            self._engine.wasted.forget(name)
        if spec.pushed is not None:
            await self._deliveries.bring(spec, spec.pushed)
        image = await pulled_images.find(self._engine, name)
        is_foreign = image is not None and await self._foreign(spec, image) is not None
        if spec.pushed is None and (image is None or anew or is_foreign):
            job = Job(Assignment("image", "", 0, 0, spec), Resources())
            is_new = image is None
            try:
                # Its registry may have an image for this processor by now.
                image = await self._engine.pull_anew(name, await self._login(job), keeps_tag=not is_foreign)
                if is_new:
                    await self._fetched.add(name)
                if anew:
                    await pulled_images.mark(self._engine, name, image)
            except (SwarmletError, NotYetError):
                if not is_foreign:
                    raise
        fetched = None if image is None else await pulled_images.describe(self._engine, name, image)
        if image is None or fetched is None:
            raise NotYetError(
                error(
                    Code.IMAGE_NOT_FOUND,
                    image=spec.image or "",
                    detail="the image was removed right after it was pulled",
                )
            )
        if refusal := await self._foreign(spec, image):
            raise refusal
        return fetched

    async def _foreign(self, spec: WorkloadSpec, image: Image) -> SwarmletError | None:
        """Return the error for an image that neither this node's processor nor an emulator runs."""
        facts = await self._engine.connect()
        program = Program(
            "", self._node.name, spec.image or "", image.made_for, facts.processor, kernel=facts.kernel
        )
        if may_run(program) or await asyncio.to_thread(is_emulated, image.made_for):
            return None
        return other_processor(program)
