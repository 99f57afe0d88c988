"""Runs replicas as containers: prepares, starts, watches, adopts after a restart of the agent, removes them.

One stream of engine events reports the ends of all containers; one stream for each running container carries
its output. No thread waits. A container outlives this agent on purpose, and is found again by its labels.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

from msgspec import UNSET

from swarmlet.clock import Clock
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.spec import ContainerOptions, HealthCheck, Isolation, Network, Step
from swarmlet.model.steps import disk_scratch, spec_of_step, steps_of
from swarmlet.model.text import program_name
from swarmlet.model.workload import (
    Assignment,
    OnPartition,
    Resources,
    WorkloadSpec,
    awaits_client,
    host_access,
    host_ports,
    image_of,
)
from swarmlet.model.workload_rights import begins_as_root, has_root_hook, list_hooks, needs_network_apart
from swarmlet.workloads.containers import exit_states, features, identity, privileges, request
from swarmlet.workloads.containers.creation import Creation
from swarmlet.workloads.containers.end_watcher import EndWatcher, Spawn
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.gpus import why_refused
from swarmlet.workloads.containers.host_ports import with_holder
from swarmlet.workloads.containers.images import pulled_images
from swarmlet.workloads.containers.images.delivery import Deliveries
from swarmlet.workloads.containers.images.derived_images import Filling, uncovered, volumes_with_files
from swarmlet.workloads.containers.images.emulators import is_emulated
from swarmlet.workloads.containers.images.fetched_images import FetchedImages
from swarmlet.workloads.containers.images.user_and_paths import (
    Image,
    Places,
    as_asked,
    keep_run_of_image,
    with_root,
)
from swarmlet.workloads.containers.isolation import StrictNetworks
from swarmlet.workloads.containers.kept import ChangedError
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
from swarmlet.workloads.resources.grants import Grant, HostPath, ResourceProviders
from swarmlet.workloads.resources.volumes import Volumes

if TYPE_CHECKING:
    from swarmlet.workloads.containers.hooks import HookRunner

_REPLACED = "the container is replaced, because its image, devices, mounts or network changed on this node"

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
        self._has_zone_file: dict[str, bool] = {}
        #: Measures what containers write to their root file systems.
        self.layers = Layers(engine, self._scratch)
        #: Returns whether the owner of this device lets containers begin as root.
        self.allows_root: Callable[[], bool] = lambda: False
        #: Whether this machine is in a cloud whose metadata service the agent blocks.
        self.guards_cloud = False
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
        wants_root = begins_as_root(job.assignment.spec) or has_root_hook(job.assignment.spec)
        if wants_root and not self._allows_root(job.assignment.spec, facts):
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
        """Start the ended container of the job's replica again if it is kept, or else a new one.

        A container that runs for this very job already is adopted: its journal was lost.
        """
        facts = await self._connected()
        assignment = job.assignment
        await self._refuse_forbidden(assignment.spec)
        present = await self._list_containers(assignment)
        if any(
            identity.may_stay(container, assignment) and container.container_id not in self._ends.runs
            for container in present
        ):
            adopted = await self.adopt(job, buffer)
            if adopted is not None:
                return adopted
        while True:
            try:
                return await self._start_once(job, buffer, facts, present)
            except ChangedError:
                buffer.note(_REPLACED)
                for container in present:
                    await self._engine.remove(container.container_id)
                present = []
            except SwarmletError as failure:
                reduced = features.without(facts, str(failure.fields.get("detail", "")))
                if reduced is None:
                    raise
                self._engine.learn(reduced)
                facts, present = reduced, await self._list_containers(assignment)
            finally:
                if self._filling is not None:
                    self._filling.release(assignment.assignment_id)

    async def _refuse_forbidden(self, spec: WorkloadSpec) -> None:
        """Refuse a container that asks for ports or privileges which the node's owner has not allowed."""
        for port in host_ports(spec):
            if not any(low <= port <= high for low, high in self.host_ports):
                raise error(Code.PORT_NOT_LENT, port=str(port), node=self._node.name)
        host = host_access(spec)
        if host and not await asyncio.to_thread(self.allows_privileged):
            raise error(Code.PRIVILEGED_NOT_ALLOWED, node=self._node.name)
        if any(hook.privileged for hook in list_hooks(spec)) and not (host and host.hooks):
            raise error(Code.ENGINE_REFUSED, detail="a privileged hook needs  container.host.hooks")

    async def _list_containers(self, assignment: Assignment) -> list[identity.Found]:
        """Return the containers of an assignment, and the one that an earlier one has left for it."""
        if not assignment.keeps_container:
            return await self._engine.containers(assignment.assignment_id)
        return [
            container
            for container in await self._engine.containers(workload_id=assignment.workload_id)
            if container.assignment_id == assignment.assignment_id
            or (identity.is_of_replica(container, assignment) and identity.is_resting(container))
        ]

    async def _make_room(self, job: Job, present: Collection[identity.Found]) -> identity.Found | None:
        """Remove the containers of earlier attempts, except one that is kept; return it unless for a step."""
        resting = next(filter(identity.is_resting, present), None) if job.assignment.keeps_container else None
        for container in present:
            if container is not resting:
                await self._engine.remove(container.container_id)
        return None if job.step else resting

    async def _start_once(
        self, job: Job, buffer: LogBuffer, facts: features.EngineFeatures, present: Collection[identity.Found]
    ) -> ContainerRun:
        assignment = job.assignment
        image = await self._image(assignment)
        resting = await self._make_room(job, present)
        job = job._replace(earlier=resting.labels) if resting else job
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
            elif image.alias:
                body["Image"] = image.alias
            run_class, body = _for_client(assignment, self._with_privileges(assignment, body, facts, places))
            try:
                container_id, warnings = await self._create(job, body, image, resting)
            except SwarmletError as failure:
                unseen = exit_states.why_unseen(
                    str(failure.fields.get("detail")), grant.places, self._node.name
                )
                raise unseen or _explained(failure, program) from failure
            self.sharing.add(container_id, job, None if resting else bounds)
        self._measure(container_id, assignment)
        own = [] if job.step else [volume.path for volume in assignment.spec.volumes if not volume.file]
        if missed := features.missed_volumes(image.volumes, own, [place.target for place in grant.places]):
            warnings = (*warnings, missed)
        warnings += self._without_raw_sockets(assignment, facts)
        note = features.note(assignment.spec.resources, facts, (*kept, *warnings))
        earlier = await self._engine.state(container_id) if resting else None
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
        run.earlier_start = str((earlier or {}).get("StartedAt", ""))
        try:
            await self._launch(run, job, image, places, grant, buffer)
        except SwarmletError as failure:
            self._forget(run)
            if run.output is not None:
                run.output.cancel()
            cause = await run.true_cause(_explained(failure, program))
            if not resting:
                await self._discard(container_id)
            raise await with_holder(cause, assignment.spec, self._engine.place("")[0]) from failure
        return run

    async def _launch(  # noqa: PLR0913, PLR0917 - all that was found for this start
        self, run: ContainerRun, job: Job, image: Image, places: Places, grant: Grant, buffer: LogBuffer
    ) -> None:
        """Give a created container its files and folders, start it, and run its ``post_start`` hooks."""
        assignment, hooks = job.assignment, _attach_hooks(run, job.assignment.spec, buffer)
        if not job.earlier:
            await self._scratch.fill(job, run.container_id, self.data_dir)
            await self._give(run, assignment, image, places, grant)
        if self._filling is not None:
            await self._filling.place(run.container_id, image, assignment)
        if not job.step:
            await self._hold_volumes(assignment, held=not places.is_root)
            run.lacked_root = partial(self._hold_volumes, assignment, held=False)
        await self._ends.opened()
        if not awaits_client(assignment.spec):
            await self._begin(run, assignment, buffer)
        if job.earlier and job.bounds != Resources():  # it has the share of its earlier run
            self._spawn(self.sharing.spread())
        if hooks is not None:
            await hooks.run_post_start(self._spawn)

    def _with_privileges(
        self, assignment: Assignment, body: dict[str, Any], facts: features.EngineFeatures, places: Places
    ) -> dict[str, Any]:
        """Return a create request with what its container may do beyond reduced privileges."""
        options = assignment.spec.container or ContainerOptions()
        if options.host and not options.host.confined:
            from swarmlet.workloads.containers.host_access import with_access  # noqa: PLC0415 - rare

            return with_access(body, options.host, facts, options.read_only_devices)
        if (level := self._choose_level(assignment, facts)) is not privileges.Level.REDUCED:
            is_root_of_podman = facts.podman and places.is_root
            body["HostConfig"] |= privileges.build_settings(
                level, options, is_root_of_podman=is_root_of_podman
            )
        elif assignment.file_capabilities and self._allows_root(assignment.spec, facts):
            body["HostConfig"]["SecurityOpt"] = []
        return body

    def _choose_level(self, assignment: Assignment, facts: features.EngineFeatures) -> privileges.Level:
        allows_root = self._allows_root(assignment.spec, facts)
        return privileges.choose_level(assignment, allows_root=allows_root, guards_cloud=self.guards_cloud)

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
        self._ends.note_start(run)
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
        if self.volumes is not None and any(volume.host_path for volume in assignment.spec.volumes):
            await self.volumes.refuse_hiding(job, image.identity, self._node.name)
        grant = await self._providers.grant(job._replace(declared=declared))
        grant = grant.plus(await self._scratch.grant(job)).plus(
            await self._mount_zone(assignment.spec, image)
        )
        if host := host_access(assignment.spec):
            from swarmlet.workloads.containers.host_access import mount_volumes, mounts  # noqa: PLC0415 - rare

            grant = grant.plus(mounts(host, self._engine.path, facts))
            grant = grant.plus(await mount_volumes(self._engine, host, self._node.name))
        held = not step.image and any(place.held for place in grant.places)
        places = with_root(
            assignment.spec, image, places, allowed=self._allows_root(assignment.spec, facts), held=held
        )
        if self._choose_level(assignment, facts) is not privileges.Level.REDUCED:
            places = keep_run_of_image(places)
        if self._filling is not None:
            grant = grant.plus(await self._filling.mounts(job, image, places.owner, grant))
        if grant.places and not facts.follows_links:
            moved = await self._engine.find_mounts(image, [place.target for place in grant.places])
            mounted = (place._replace(target=moved.get(place.target, place.target)) for place in grant.places)
            grant = grant._replace(places=tuple(mounted))
        return places, grant

    async def _mount_zone(self, spec: WorkloadSpec, image: Image) -> Grant:
        """Return the files with the node's time zone that a container mounts; many systems have only one."""
        wanted = spec.container.zone_files if spec.container else {}
        for file in {*wanted.values()} - self._has_zone_file.keys():
            from swarmlet.workloads.containers.storage.host_probe import has_path  # noqa: PLC0415 - rare

            self._has_zone_file[file] = await has_path(self._engine, file, image.identity)
        return Grant(
            places=tuple(HostPath(file, path) for path, file in wanted.items() if self._has_zone_file[file])
        )

    async def _create(
        self, job: Job, body: dict[str, Any], image: Image, resting: identity.Found | None
    ) -> Created:
        """Create a container, or take ``resting``, in the network that its isolation or application needs."""
        assignment, spec = job.assignment, job.assignment.spec
        create = Creation(self._engine, self.networks, self._node, job, image.identity, resting).create
        if needs_network_apart(spec) and (await self._engine.connect()).bridge:
            async with self._strict.joined() as apart:
                body["HostConfig"]["NetworkMode"] = apart
                return await create(body)
        together = (spec.together or None) if spec.network is Network.DEFAULT else None
        is_guest = together and (together.network_of or together.sidecar_of)
        if together and not is_guest and together.networks and all(one.name for one in together.networks):
            async with self.networks.lock_of(spec.app):  # it is not in the network with the app's name
                return await create(body)
        if self.create_member is not None and (created := await self.create_member(assignment, body, create)):
            return created
        if not together:
            return await create(body)
        if is_guest:
            return await create(await self._in_network_of(assignment, body))
        async with self.networks.joined(assignment, together) as network:
            body["HostConfig"]["NetworkMode"] = self.networks.name_of(spec.app)
            return await create(body | {"NetworkingConfig": network})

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
        """Let the user of a created container write where it may."""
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
                if place.held or place.shared or place.is_scratch or place.bind or place.source[0] == "/"
            )
            grant = grant._replace(places=tuple(old))
        await give_folders(self._engine, name, request.own_folders(assignment.spec, places, grant), owner)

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
        level = self._choose_level(assignment, facts)
        return exit_states.Program(
            command,
            self._node.name,
            name,
            made_for,
            facts.processor,
            lacks_root,
            facts.kernel,
            level,
            facts.snap,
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
        present = await self._list_containers(assignment)
        for container in sorted(present, key=lambda item: not identity.runs(item, assignment)):
            if identity.is_resting(container) and not identity.matches(container, assignment):
                continue  # it waits for the end of steps, or for this assignment's first start
            # The client of a one-off task went with the earlier agent.
            if (
                adopted is not None
                or awaits_client(assignment.spec)
                or not identity.matches(container, assignment)
            ):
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
            self._ends.note_start(adopted)
            _attach_hooks(adopted, assignment.spec, buffer)
            adopted.image_check = image and _image_check(job, image)
            await self._ends.opened()
            adopted.output = self._spawn(self._output(adopted, buffer).from_before(restarted_at(state or {})))
            await self._ends.settle(adopted, unseen=True)
        return adopted

    async def clean(self, assignment: Assignment) -> None:
        """Remove the dead container, unless the next assignment gets it; its output is in the buffer."""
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
            gone = {assignment.assignment_id}
            for container in await self._list_containers(assignment):
                is_own = container.epoch == str(assignment.epoch) or identity.is_resting(container)
                if is_own and not (assignment.hands_over and identity.LABEL_SETUP in container.labels):
                    app = container.labels.get(identity.LABEL_APP, app)
                    gone.add(container.labels[identity.LABEL_ASSIGNMENT])
                    await self._engine.remove(container.container_id)
            has_mounts = any(file.access for file in assignment.spec.files)
            if has_mounts or disk_scratch(assignment.spec):
                gone -= _list_creators(await self._engine.containers(workload_id=assignment.workload_id))
                await self._scratch.remove(gone.__contains__)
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
            staying = []
            for container in present:
                is_wanted = (container.assignment_id, container.epoch, container.spec_hash) in wanted or (
                    identity.is_resting(container)
                    and any(one.keeps_container and identity.is_of_replica(container, one) for one in keep())
                )
                if is_wanted or container.container_id in self._ends.runs:
                    staying.append(container)
                else:
                    await self._engine.remove(container.container_id)
            used = _list_creators(staying)
            await self._scratch.remove(
                lambda other: other not in used and all(kept.assignment_id != other for kept in keep())
            )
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
    if not (assignment.spec.one_off and awaits_client(assignment.spec)):
        return ContainerRun, body
    from swarmlet.workloads.containers import one_off  # noqa: PLC0415 - rarely needed

    return one_off.OneOffRun, one_off.attachable(body, terminal=assignment.spec.one_off.terminal)


def _list_creators(containers: Iterable[identity.Found]) -> set[str]:
    """Return the assignments that created containers, which use the mounted files of those assignments."""
    return {container.labels.get(identity.LABEL_ASSIGNMENT, "") for container in containers}


def _attach_hooks(run: ContainerRun, spec: WorkloadSpec, buffer: LogBuffer) -> HookRunner | None:
    """Give a container its ``pre_stop`` hooks; return the runner of all its hooks, if it has any."""
    if spec.one_off or not (spec.container and list_hooks(spec)):
        return None
    from swarmlet.workloads.containers.hooks import HookRunner  # noqa: PLC0415 - few containers have any

    hooks = HookRunner(run, spec, buffer)
    if spec.container.pre_stop:
        run.before_stop = hooks.stop_after_hooks
    return hooks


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
