"""Runs replicas as containers: prepares, starts, watches, adopts after a restart of the agent, removes them.

One stream of engine events reports the ends of all containers; one stream for each running container carries
its output. No thread waits. A container outlives this agent on purpose, and is found again by its labels.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from functools import partial
from typing import Any

from msgspec import UNSET

from swarmlet.clock import Clock
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.spec import HealthCheck, Isolation, Network, Step
from swarmlet.model.steps import disk_scratch, spec_of_step, steps_of
from swarmlet.model.text import program_name
from swarmlet.model.workload import Assignment, OnPartition, WorkloadSpec, host_access, host_ports, image_of
from swarmlet.model.workload_rights import begins_as_root, needs_network_apart
from swarmlet.workloads.containers import exit_states, features, identity, request
from swarmlet.workloads.containers.end_watcher import EndWatcher, Spawn
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.gpus import why_refused
from swarmlet.workloads.containers.host_ports import with_holder
from swarmlet.workloads.containers.images import pulled_images
from swarmlet.workloads.containers.images.delivery import Deliveries
from swarmlet.workloads.containers.images.derived_images import Filling, uncovered, volumes_with_files
from swarmlet.workloads.containers.images.emulators import is_emulated
from swarmlet.workloads.containers.images.fetched_images import FetchedImages
from swarmlet.workloads.containers.images.user_and_paths import Image, Places, as_asked, with_root
from swarmlet.workloads.containers.isolation import StrictNetworks
from swarmlet.workloads.containers.networks import ApplicationNetworks
from swarmlet.workloads.containers.output import Link, Output, restarted_at
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.shared_limits import Sharing
from swarmlet.workloads.containers.storage import volumes
from swarmlet.workloads.containers.storage.layers import Layers, give_folders
from swarmlet.workloads.containers.storage.scratch import SharedScratch
from swarmlet.workloads.driver_protocol import Job, Node, NotYetError, bad_environment
from swarmlet.workloads.guard import Guard
from swarmlet.workloads.logs.output import LogBuffer
from swarmlet.workloads.resources.grants import Grant, ResourceProviders
from swarmlet.workloads.resources.volumes import Volumes

#: The id of a new container, and the engine's warnings.
Created = tuple[str, tuple[str, ...]]
#: Creates a container from the body of a request.
Create = Callable[[dict[str, Any]], Awaitable[Created]]
CreateMember = Callable[[Assignment, dict[str, Any], Create], Awaitable[Created | None]]


class ContainerDriver:
    """Runs assignments as containers of one engine."""

    def __init__(  # noqa: PLR0913, PLR0917 - its tools
        self,
        engine: Engine,
        node: Node,
        spawn: Spawn,
        clock: Clock,
        guard: Guard | None = None,
        deliveries: Deliveries | None = None,
        filling: Filling | None = None,
        providers: ResourceProviders | None = None,
    ) -> None:
        """Use ``engine`` for ``node``; ``spawn`` starts a task in the supervisor's task group.

        ``deliveries`` transfers images from the cluster, ``filling`` adds files, ``providers`` grant other
        resources.
        """
        self._providers = providers or ResourceProviders()
        self._filling = filling
        self._engine = engine
        self._deliveries = deliveries
        self._guard = guard
        self._node = node
        self._spawn = spawn
        self._clock = clock
        self._link = Link()
        self._ends = EndWatcher(engine, node, spawn, self._link, self._connected, self._record_trouble)
        #: Divides what the node lends.
        self.sharing = Sharing(engine)
        self.networks = ApplicationNetworks(engine, node)
        self._strict = StrictNetworks(engine, node)
        self._scratch = SharedScratch(engine, node)
        self._trouble: str | None = None
        #: Measures what containers write to their root file systems.
        self.layers = Layers(engine, self._scratch)
        #: Returns whether the owner of this device lets containers begin as root.
        self.allows_root: Callable[[], bool] = lambda: False
        #: Returns whether the owner allows privileged containers. Blocks on the disk.
        self.allows_privileged: Callable[[], bool] = lambda: False
        #: The agent's data directory, which also takes large temporary files.
        self.data_dir: str | None = None
        #: The volumes of this node.
        self.volumes: Volumes | None = None
        #: Ranges of ports that containers may open on this device.
        self.host_ports: tuple[tuple[int, int], ...] = ()
        #: Returns the login for the registry of a job's image.
        self.login: Callable[[Job], Awaitable[str | None]] | None = None
        #: Creates a container that has service addresses; returns ``None`` for any other.
        self.create_member: CreateMember | None = None

    async def prepare(self, job: Job) -> None:
        """Pull the image unless it is on this node, and add the workload's files to it."""
        image = job.assignment.spec.image or ""
        problem = bad_environment(job.assignment.spec.env)
        if problem is not None:
            raise error(Code.ENGINE_REFUSED, detail=problem)
        facts = await self._connected()
        if begins_as_root(job.assignment.spec) and not self._allows_root(job.assignment.spec, facts):
            command = f"stratoswarm nodes grant {self._node.name} --allow root"
            raise error(
                Code.ENGINE_REFUSED,
                detail="the workload is set to run as root, which this node does not allow;"
                f" to allow it: {command}",
            )
        if job.assignment.spec.isolation is Isolation.STRICT and (missing := features.loose(facts)):
            raise error(
                Code.ENGINE_REFUSED,
                detail=f"the workload has isolation: strict, but this engine cannot limit {missing}",
            )
        unreachable = features.out_of_reach(job.assignment.spec, facts)
        if unreachable is not None:
            raise error(Code.ENGINE_REFUSED, detail=unreachable)
        pushed = job.assignment.spec.pushed
        if pushed is not None and self._deliveries is not None:
            await self._deliveries.bring(job.assignment.spec, pushed)
        elif await pulled_images.find(self._engine, image) is None:
            await self._engine.pull(image, None if self.login is None else await self.login(job))
            if self.data_dir is not None:
                await FetchedImages(self._engine, self.data_dir).add(image)
        if self._filling is None or not job.assignment.spec.files:
            return
        await self._filling.fetch(job.assignment.spec)
        filled = await self._engine.image(image_of(job.assignment.spec))
        if filled is not None:
            await self._filling.filled(filled, job.assignment.spec)

    async def start(self, job: Job, buffer: LogBuffer) -> ContainerRun:
        """Create and start a container for the job; remove containers of earlier attempts.

        A container that runs for this very job already is adopted: its journal was lost.
        """
        facts = await self._connected()
        assignment = job.assignment
        for port in host_ports(assignment.spec):
            if not any(low <= port <= high for low, high in self.host_ports):
                raise error(Code.PORT_NOT_LENT, port=str(port), node=self._node.name)
        if host_access(assignment.spec) and not await asyncio.to_thread(self.allows_privileged):
            raise error(Code.PRIVILEGED_NOT_ALLOWED, node=self._node.name)
        present = await self._engine.containers(assignment.assignment_id)
        if any(
            identity.may_stay(container, assignment) and container.container_id not in self._ends.runs
            for container in present
        ):
            adopted = await self.adopt(job, buffer)
            if adopted is not None:
                return adopted
        while True:
            try:
                return await self._start_anew(job, buffer, facts, present)
            except SwarmletError as failure:
                reduced = features.without(facts, str(failure.fields.get("detail", "")))
                if reduced is None:
                    raise
                self._engine.learn(reduced)
                facts, present = reduced, await self._engine.containers(assignment.assignment_id)
            finally:
                if self._filling is not None:
                    self._filling.release(assignment.assignment_id)

    async def _start_anew(
        self, job: Job, buffer: LogBuffer, facts: features.EngineFeatures, present: Collection[identity.Found]
    ) -> ContainerRun:
        assignment = job.assignment
        image = await self._image(assignment)
        for container in present:
            await self._engine.remove(container.container_id)
        places, grant = await self._places(job, image, facts)
        kept = [await place.begin(image.identity, places.owner) for place in grant.places if place.begin]
        program = self._program(assignment, image, facts, lacks_root=places.wants_root)
        if program.is_for_kernel_alone and not await asyncio.to_thread(is_emulated, image.made_for):
            raise exit_states.other_processor(program)
        async with self.sharing.room(job) as bounds:
            engine = facts._replace(init=facts.init and image.wants_init)
            body = request.create_body(job._replace(bounds=bounds), self._node, engine, places, grant)
            if any(not file.access for file in assignment.spec.files):
                body["Image"] = image.identity
            run_class, body = _for_client(assignment, self._with_privileges(assignment, body, facts))
            try:
                container_id, warnings = await self._create(assignment, body)
            except SwarmletError as failure:
                unseen = exit_states.why_unseen(
                    str(failure.fields.get("detail")), grant.places, self._node.name
                )
                raise unseen or _explained(failure, program) from failure
            self.sharing.add(container_id, job, bounds)
        self._measure(container_id, assignment)
        own = [] if job.step else [volume.path for volume in assignment.spec.volumes if not volume.file]
        if missed := features.missed_volumes(image.volumes, own, [place.target for place in grant.places]):
            warnings = (*warnings, missed)
        warnings += self._without_raw_sockets(assignment, facts)
        note = features.note(assignment.spec.resources, facts, (*kept, *warnings))
        run = self._register(
            assignment.spec,
            run_class(
                self._engine,
                container_id,
                image.stop_signal,
                note=note,
                buffer=buffer,
                program=program,
                port=assignment.spec.port,
                network_of=body["Labels"].get(identity.LABEL_NETWORK_OF, ""),
            ),
        )
        run.image_check, run.is_warning = _image_check(job, image), bool(missed or any(kept))
        try:
            await self._scratch.fill(job, container_id, self.data_dir)
            await self._give(run, assignment, image, places, grant)
            if not job.step:
                await self._hold_volumes(assignment, held=not places.is_root)
                run.lacked_root = partial(self._hold_volumes, assignment, held=False)
            await self._ends.opened()
            if not assignment.spec.one_off:
                await self._begin(run, assignment, buffer)
        except SwarmletError as failure:
            self._forget(run)
            if run.output is not None:
                run.output.cancel()
            cause = await run.true_cause(_explained(failure, program))
            await self._discard(container_id)
            raise await with_holder(cause, assignment.spec, self._engine.place("")[0]) from failure
        return run

    def _with_privileges(
        self, assignment: Assignment, body: dict[str, Any], facts: features.EngineFeatures
    ) -> dict[str, Any]:
        """Return a create request with what its container may do beyond the usual sandbox."""
        if host := host_access(assignment.spec):
            from swarmlet.workloads.containers.host_access import with_access  # noqa: PLC0415 - rare

            return with_access(body, host, facts)
        if assignment.file_capabilities and self._allows_root(assignment.spec, facts):
            return body | {"HostConfig": body["HostConfig"] | {"SecurityOpt": []}}
        return body

    def _without_raw_sockets(self, assignment: Assignment, facts: features.EngineFeatures) -> tuple[str, ...]:
        """Return a warning if the programs of a container do not get the capabilities in their files."""
        if not assignment.file_capabilities or self._allows_root(assignment.spec, facts):
            return ()
        command = f"stratoswarm nodes grant {self._node.name} --allow root"
        return (f"programs such as ping cannot use raw sockets until an administrator runs  {command}",)

    async def _begin(self, run: ContainerRun, assignment: Assignment, buffer: LogBuffer) -> None:
        """Start a created container, whose output goes to ``buffer``."""
        await self._attach(run, buffer)
        self._cover(assignment)
        await self._start(run)
        run.is_started = True
        if not run.unsure:
            await run.settle()

    async def _places(self, job: Job, image: Image, facts: features.EngineFeatures) -> tuple[Places, Grant]:
        """Return the user and the directories of a new container, and what the node grants it."""
        assignment = job.assignment
        places = uncovered(await self._engine.places(image), image, assignment.spec)
        # Docker Compose keeps what the image of a service declares as volumes, so people rely on that.
        step = steps_of(assignment.spec)[job.step - 1] if job.step else Step()
        declared = (
            image.volumes if assignment.spec.together and not step.image and step.mounts is UNSET else ()
        )
        grant = await self._providers.grant(job._replace(declared=declared))
        grant = grant.plus(await self._scratch.grant(job))
        if host := host_access(assignment.spec):
            from swarmlet.workloads.containers.host_access import mounts  # noqa: PLC0415 - rare

            grant = grant.plus(mounts(host, self._engine.path, facts))
        held = not step.image and any(place.held for place in grant.places)
        places = with_root(
            assignment.spec, image, places, allowed=self._allows_root(assignment.spec, facts), held=held
        )
        if self._filling is not None:
            grant = grant.plus(await self._filling.mounts(assignment, image, places.owner, grant))
        return places, grant

    async def _create(self, assignment: Assignment, body: dict[str, Any]) -> Created:
        """Create a container, in the network that its isolation or its application needs."""
        name, spec = identity.name_of(assignment, self._node), assignment.spec
        if needs_network_apart(spec) and (await self._engine.connect()).bridge:
            async with self._strict.joined() as apart:
                body["HostConfig"]["NetworkMode"] = apart
                return await self._engine.create(body, name)
        create = partial(self._engine.create, name=name)
        if self.create_member is not None and (created := await self.create_member(assignment, body, create)):
            return created
        if not spec.together or spec.network is not Network.DEFAULT:
            return await self._engine.create(body, name)
        if spec.together.network_of or spec.sidecar_of:
            return await self._engine.create(await self._in_network_of(assignment, body), name)
        async with self.networks.joined(assignment, spec.together) as network:
            body["HostConfig"]["NetworkMode"] = self.networks.name_of(spec.app)
            return await self._engine.create(body | {"NetworkingConfig": network}, name)

    async def _in_network_of(self, assignment: Assignment, body: dict[str, Any]) -> dict[str, Any]:
        """Return the request for a container that has the network of another one of its application."""
        spec = assignment.spec
        other = spec.sidecar_of or (spec.together and spec.together.network_of) or ""
        replica = assignment.replica if spec.sidecar_of else None
        container_id = await self.networks.container_of(spec.app, other, replica)
        if container_id is None:
            raise NotYetError(
                error(
                    Code.ENGINE_REFUSED,
                    detail=f"the workload uses the network of {other}, which is not running",
                )
            )
        if spec.sidecar_of and self._engine.podman:  # Docker shares the host name by itself
            body["HostConfig"]["UTSMode"] = f"container:{container_id}"
        return request.in_network_of(body, container_id)

    async def _image(self, assignment: Assignment) -> Image:
        """Return the local image of an assignment, with the files and wishes of its workload."""
        spec = assignment.spec
        image = await self._engine.image(image_of(spec))
        if image is None:
            raise NotYetError(
                error(
                    Code.IMAGE_NOT_FOUND,
                    image=spec.image or "",
                    detail="the image was removed while the container was being created",
                )
            )
        if self._filling is not None:
            filled = await self._filling.filled(image, spec, assignment.assignment_id)
            image = filled._replace(health=image.health)  # an image in the format of OCI has none
        return as_asked(image, spec)

    async def _give(
        self, run: ContainerRun, assignment: Assignment, image: Image, places: Places, grant: Grant
    ) -> None:
        """Let the user of a created container write where it may, and put files into its volumes."""
        name, owner = run.container_id, places.owner
        # Root needs no help; with Podman only users do that share volumes with steps.
        if not places.is_root and (assignment.spec.before or not self._engine.podman):
            granted = {place.target for place in grant.places}
            own = {path: False for path in volumes_with_files(image, assignment.spec) if path not in granted}
            written = own | volumes.owned_by_engine(grant.places)
            await volumes.set_owner(self._engine, name, image.identity, written, owner)
        scratch = [place.target for place in grant.places if place.is_scratch]
        await volumes.open_to_all(self._engine, name, image.identity, scratch)
        if self._engine.podman and not places.is_root:
            # Podman gives a new volume to the owner of the image's directory.
            old = (
                place
                for place in grant.places
                if place.held or place.shared or place.is_scratch or place.source[0] == "/"
            )
            grant = grant._replace(places=tuple(old))
        await give_folders(self._engine, name, request.own_folders(assignment.spec, places, grant), owner)
        if self._filling is not None:
            await self._filling.place(name, image, assignment)

    def _measure(self, container_id: str, assignment: Assignment) -> None:
        if not request.is_read_only(assignment.spec):
            self.layers.add(container_id, assignment.assignment_id)

    def _allows_root(self, spec: WorkloadSpec, facts: features.EngineFeatures) -> bool:
        return facts.maps_root or self.allows_root() or bool(host_access(spec))

    async def _hold_volumes(self, assignment: Assignment, *, held: bool) -> None:
        """Record whether the volumes of a container belong to the user that it has without root."""
        if self.volumes is not None and self.volumes.has_any(assignment.assignment_id):
            await asyncio.to_thread(
                self.volumes.hold, assignment.assignment_id, assignment.spec.name, held=held
            )

    def _program(
        self, assignment: Assignment, image: Image | None, facts: features.EngineFeatures, *, lacks_root: bool
    ) -> exit_states.Program:
        name = assignment.spec.image or ""
        command = program_name(assignment.spec.command[0]) if assignment.spec.command else f"of {name}"
        made_for = "" if image is None else image.made_for
        return exit_states.Program(
            command, self._node.name, name, made_for, facts.processor, lacks_root, facts.kernel
        )

    def _cover(self, assignment: Assignment) -> None:
        """Tell the guard to end the container with the lease, if it may run only under the lease."""
        if self._guard is not None and assignment.spec.on_partition is OnPartition.STOP:
            self._guard.cover(self._engine.path)

    async def _start(self, run: ContainerRun) -> None:
        """Start a container. If the engine goes away meanwhile, the container's state is read later."""
        try:
            await self._engine.start(run.container_id)
        except SwarmletError as failure:
            if failure.code != Code.ENGINE_MISSING:
                raise
            self._trouble = str(failure)
            run.unsure = True

    async def adopt(self, job: Job, buffer: LogBuffer) -> ContainerRun | None:
        """Return the container that an earlier agent started for the job, running or just ended."""
        facts = await self._connected()
        assignment = job.assignment
        adopted: ContainerRun | None = None
        present = await self._engine.containers(assignment.assignment_id)
        for container in sorted(present, key=lambda item: not identity.runs(item, assignment)):
            # The client of a one-off task went with the earlier agent.
            if adopted is not None or assignment.spec.one_off or not identity.matches(container, assignment):
                await self._engine.remove(container.container_id)
                continue
            image = await self._engine.image(image_of(assignment.spec))
            signal = "SIGTERM" if image is None else as_asked(image, assignment.spec).stop_signal
            note = features.note(assignment.spec.resources, facts)
            lacks_root = container.labels.get(identity.LABEL_LACKS) == "root"
            program = self._program(assignment, image, facts, lacks_root=lacks_root)
            self._cover(assignment)
            self.sharing.add(container.container_id, job)
            if self.sharing.processes():
                self.share_with_processes()
            self._measure(container.container_id, assignment)
            self._scratch.watch(job)
            await self._providers.recall(job, container.labels)
            if self._filling is not None and image is not None:
                self._filling.remember(image, assignment)
            # After ``docker restart`` the engine's log has the earlier run, which the buffer has too.
            state = await self._engine.state(container.container_id) if buffer.end else None
            adopted = self._register(
                assignment.spec,
                ContainerRun(
                    self._engine,
                    container.container_id,
                    signal,
                    note=note,
                    buffer=buffer,
                    program=program,
                    port=assignment.spec.port,
                    network_of=container.labels.get(identity.LABEL_NETWORK_OF, ""),
                ),
            )
            adopted.is_started = True
            adopted.image_check = image and _image_check(job, image)
            await self._ends.opened()
            adopted.output = self._spawn(self._output(adopted, buffer).from_before(restarted_at(state or {})))
            await self._ends.settle(adopted, unseen=True)
        return adopted

    async def clean(self, assignment: Assignment) -> None:
        """Remove the dead container; its output is in the buffer."""
        await self.remove(assignment)

    async def remove(self, assignment: Assignment) -> None:
        """Remove every container of the assignment's epoch; after a failure a later sweep removes them."""
        await self._providers.take_back(assignment.assignment_id)
        if self._filling is not None:
            self._filling.forget(assignment.assignment_id)
        if not self._engine.has_answered:
            return
        app = assignment.spec.app if assignment.spec.together else ""
        try:
            for container in await self._engine.containers(assignment.assignment_id):
                if container.epoch == str(assignment.epoch):
                    app = container.labels.get(identity.LABEL_APP, app)
                    await self._engine.remove(container.container_id)
            has_mounts = any(file.access for file in assignment.spec.files)
            if has_mounts or disk_scratch(assignment.spec):
                await self._scratch.remove(lambda other: other == assignment.assignment_id)
            if assignment.spec.files and self._filling is not None:
                await self._filling.tidy()
            if app:
                await self.networks.tidy([app])
        except SwarmletError as failure:
            self._trouble = str(failure)

    async def sweep(self, keep: Callable[[], Collection[Assignment]]) -> None:
        """Remove this node's containers that belong to no assignment in ``keep()``."""
        try:
            await self._connected()
            present = await self._engine.containers()
            wanted = {
                (
                    assignment.assignment_id,
                    str(assignment.epoch),
                    identity.spec_hash(spec_of_step(assignment.spec, step)),
                )
                for assignment in keep()
                for step in range(len(steps_of(assignment.spec)) + 1)
            }
            for container in present:
                is_wanted = (container.assignment_id, container.epoch, container.spec_hash) in wanted
                if not is_wanted and container.container_id not in self._ends.runs:
                    await self._engine.remove(container.container_id)
            await self._scratch.remove(lambda other: all(kept.assignment_id != other for kept in keep()))
            if apps := await self.networks.known():
                await self.networks.tidy(apps - {assignment.spec.app for assignment in keep()})
        except SwarmletError as failure:
            self._trouble = str(failure)

    def trouble(self) -> str | None:
        """Return why the engine cannot be used, or ``None``."""
        return self._trouble

    async def close(self) -> None:
        """Stop watching; the containers run on."""
        await self._engine.close()

    def _record_trouble(self, trouble: str) -> None:
        self._trouble = trouble

    async def _connected(self) -> features.EngineFeatures:
        try:
            facts = await self._engine.connect()
        except SwarmletError as failure:
            self._trouble = str(failure)
            raise
        self._trouble = None
        return facts

    async def _discard(self, container_id: str) -> None:
        try:
            await self._engine.remove(container_id)
        except SwarmletError as failure:
            self._trouble = str(failure)  # a later sweep removes it

    def _register(self, spec: WorkloadSpec, run: ContainerRun) -> ContainerRun:
        if host := host_access(spec):
            from swarmlet.workloads.containers.host_access import watch  # noqa: PLC0415 - rare

            self._spawn(watch(run, host, self._engine, self.allows_privileged))
        self._ends.watch(run)
        run.ended.add_done_callback(lambda _: self._forget(run))
        return run

    def _forget(self, run: ContainerRun) -> None:
        self._ends.leave(run)
        for other in self._ends.runs.values():
            if other.network_of == run.container_id:
                self._spawn(other.end())
        self.layers.leave(run.container_id)
        if self.sharing.leave(run.container_id):
            self._spawn(self.sharing.spread())

    def share_with_processes(self) -> None:
        """Divide again what the node lends, if the processes that run now have another share."""
        if self.sharing.is_outdated():
            self._spawn(self.sharing.spread())

    # ---- output

    async def _attach(self, run: ContainerRun, buffer: LogBuffer) -> None:
        """Attach to a container before its start, so that no output is missed."""
        listening = asyncio.Event()
        run.output = self._spawn(self._output(run, buffer).from_start(listening))
        await listening.wait()

    def _output(self, run: ContainerRun, buffer: LogBuffer) -> Output:
        return Output(self._engine, run, buffer, self._link, self._clock)


def _for_client(assignment: Assignment, body: dict[str, Any]) -> tuple[type[ContainerRun], dict[str, Any]]:
    """Return the class of a container's run and its create request; a one-off task waits for its client."""
    if not assignment.spec.one_off:
        return ContainerRun, body
    from swarmlet.workloads.containers import one_off  # noqa: PLC0415 - rarely needed

    return one_off.OneOffRun, one_off.attachable(body, terminal=assignment.spec.one_off.terminal)


def _image_check(job: Job, image: Image) -> HealthCheck | None:
    """Return the health check of an image, if that counts for a job."""
    asked = job.assignment.order and job.assignment.order.image_health
    if not asked or not image.health or job.step or job.assignment.spec.health:
        return None
    from swarmlet.workloads.containers.images.health_check import check_of  # noqa: PLC0415 - most images have none

    return check_of(image.health, asked)


def _explained(failure: SwarmletError, program: exit_states.Program) -> SwarmletError:
    detail = str(failure.fields.get("detail", ""))
    if failure.code != Code.ENGINE_REFUSED or features.lacks_init(detail):
        return failure
    cause = why_refused(detail, program.node) or exit_states.why_broken(detail, program.node)
    return cause or exit_states.why_unstarted(detail, program) or failure
