"""The drivers for each kind of workload, each of which is loaded when it is first needed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from swarmlet.clock import SystemClock
from swarmlet.errors import Code, error
from swarmlet.model.gpus import Card
from swarmlet.model.workload import Kind
from swarmlet.workloads.driver_protocol import Driver, Replicas, Settings
from swarmlet.workloads.guard import Guard
from swarmlet.workloads.persistence.contents import Contents
from swarmlet.workloads.persistence.volume_notes import volumes_root
from swarmlet.workloads.processes.workdirs import WorkDirs
from swarmlet.workloads.resources.devices import DeviceProvider
from swarmlet.workloads.resources.folders import FolderProvider
from swarmlet.workloads.resources.gpus import Gpus
from swarmlet.workloads.resources.grants import ResourceProvider, ResourceProviders
from swarmlet.workloads.resources.secrets import Secrets
from swarmlet.workloads.resources.volumes import Volumes

if TYPE_CHECKING:
    from swarmlet.workloads.containers.driver import CreateMember
    from swarmlet.workloads.containers.engine import Engine
    from swarmlet.workloads.containers.images.delivery import Deliveries
    from swarmlet.workloads.containers.images.prefetch import Fetcher
    from swarmlet.workloads.containers.storage.layers import Layers
    from swarmlet.workloads.containers.storage.volumes import EngineVolumes
    from swarmlet.workloads.processes.driver import ProcessDriver
    from swarmlet.workloads.results.store import Results
    from swarmlet.workloads.streams.transfers import Transfers

Spawn = Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]


def _no_engine() -> Engine:
    raise error(Code.ENGINE_MISSING, detail="this node does not run containers")


def _no_fetcher() -> Fetcher:
    raise error(Code.ENGINE_MISSING, detail="this node does not run containers")


def _no_transfers(_replicas: Replicas) -> Transfers:
    raise error(Code.TRANSFER_FAILED, detail="this node does not store volumes")


def _no_results() -> Results:
    raise error(Code.INTERNAL, detail="this node does not store outputs")


async def _no_member(*_request: object) -> None:
    return None


def _unnamed(processes: ProcessDriver, work: WorkDirs) -> dict[str, int]:
    """Return the bytes on disk of the deleted files that each process holds open. Blocks."""
    from swarmlet.workloads.usage.memory_use import unnamed_bytes  # noqa: PLC0415 - only with a limit

    leaders = {job.assignment.assignment_id: pid for pid, job in processes.running.copy().items()}
    return unnamed_bytes(leaders, work.path("").stat().st_dev) if leaders else {}


def _process_driver(
    settings: Settings, work: WorkDirs, contents: Contents, guard: Guard, providers: ResourceProviders
) -> ProcessDriver:
    from swarmlet.workloads.processes.driver import ProcessDriver  # noqa: PLC0415 - only for processes
    from swarmlet.workloads.processes.engine_sockets import own_sockets  # noqa: PLC0415 - as above
    from swarmlet.workloads.processes.readable_paths import Readable  # noqa: PLC0415 - as above

    readable = Readable(settings.data_dir, settings.readable, settings.hidden, SystemClock().boot)
    node, engines = settings.node, own_sockets(settings.engine)
    driver = ProcessDriver(
        work, readable, node, settings.limits, contents, guard=guard, providers=providers, engines=engines
    )
    work.unnamed = partial(_unnamed, driver, work)
    return driver


def _list_guards(settings: Settings, volumes: Volumes) -> tuple[ResourceProvider, ...]:
    """Return the providers that may refuse a replica before it gets anything."""
    if not settings.is_unisolated:
        return ()
    from swarmlet.workloads.processes.unisolated import Unisolated  # noqa: PLC0415 - few nodes need it

    def list_owners() -> list[str]:
        present = (one for one in volumes.kept() if not one.lost)
        return [one.workload for one in present if not volumes.engine_name(one.key)]

    return (Unisolated(settings.node, list_owners),)


def _guard_metadata(settings: Settings, engine: Engine, providers: ResourceProviders) -> None:
    """Block the containers of ``engine`` from the cloud's metadata service, if this agent can."""
    if not settings.blocks_metadata:
        return
    from swarmlet.workloads.containers.metadata_guard import MetadataGuard  # noqa: PLC0415 - for containers

    guard = MetadataGuard(engine)
    providers.add(guard)
    engine.cover_start = guard.cover_start


class Drivers:
    """One driver for each kind of workload."""

    def __init__(
        self,
        drivers: Mapping[Kind, Driver],
        make: Callable[[Kind], Driver] | None,
        volumes: Volumes | None = None,
    ) -> None:
        """Use ``drivers``; ``make`` creates the missing ones, and all of them use ``volumes``."""
        self._made = dict(drivers)
        self._make = make
        self.volumes = volumes or Volumes(Path("/nonexistent"), SystemClock())
        #: What containers write to their root file systems; nothing before the first one.
        self.layers: Layers | None = None
        #: Knows the files behind the devices that this node lends.
        self.devices: DeviceProvider | None = None
        #: What provides the secrets of replicas.
        self.secrets: Secrets | None = None
        #: Returns the container engine, once something has needed it.
        self.used_engine: Callable[[], Engine | None] = lambda: None
        #: Returns what fetches images on request.
        self.fetcher: Callable[[], Fetcher] = _no_fetcher
        #: Returns what copies volumes, for a function that returns the running replicas.
        self.transfers: Callable[[Replicas], Transfers] = _no_transfers
        #: Returns the store of the outputs of ended tasks.
        self.results: Callable[[], Results] = _no_results
        #: Returns the container engine, which it connects to when first used.
        self.engine: Callable[[], Engine] = _no_engine
        self.providers = ResourceProviders()
        #: As ``ContainerDriver.create_member`` and ``ApplicationNetworks.reserved``, once the node has names.
        self.create_member: CreateMember = _no_member
        self.reserved: Callable[[str], Collection[str]] = lambda _app: ()

    @staticmethod
    def real(settings: Settings, work: WorkDirs, contents: Contents, guard: Guard, spawn: Spawn) -> Drivers:
        """Return the drivers of a real node; processes work in ``work``, and ``spawn`` starts tasks."""
        node = settings.node
        clock = SystemClock()

        @cache
        def engine() -> Engine:
            from swarmlet.workloads.containers.engine import Engine  # noqa: PLC0415 - only for containers

            return Engine(settings.engine, node)

        async def ask(cards: Sequence[Card]) -> Mapping[str, Any]:
            from swarmlet.workloads.containers.gpus import request  # noqa: PLC0415 - as above

            return request(cards, (await engine().connect()).gpus, node.name)

        def engine_volumes() -> EngineVolumes:
            from swarmlet.workloads.containers.storage.volumes import EngineVolumes  # noqa: PLC0415 - as above

            return EngineVolumes(engine(), node, contents)

        volumes = Volumes(
            volumes_root(settings.data_dir, node.cluster_id),
            clock,
            engine_volumes,
            lambda: settings.sharing().folders,
        )
        work.volumes = volumes.usage
        gpus, devices = Gpus(settings.gpus, node.name, ask), DeviceProvider(settings.devices, node)
        secrets = Secrets(contents.sealed, node)
        folders = FolderProvider(settings.sharing, node, settings.data_dir)
        folders.why_unmounted = partial(_why_unmounted, settings.data_dir, engine)
        providers = ResourceProviders(
            (*_list_guards(settings, volumes), gpus, devices, folders, volumes, secrets)
        )

        @cache
        def deliveries() -> Deliveries:
            from swarmlet.workloads.containers.images.delivery import Deliveries  # noqa: PLC0415 - as above

            return Deliveries(engine(), contents)

        def fetcher() -> Fetcher:
            from swarmlet.workloads.containers.images.prefetch import Fetcher  # noqa: PLC0415 - as above

            drivers[Kind.CONTAINER]  # closes the engine in the end
            return Fetcher(engine(), node, deliveries(), secrets.login, settings.data_dir)

        @cache
        def transfers(replicas: Replicas) -> Transfers:
            from swarmlet.workloads.containers.storage.volume_copies import VolumeCopies  # noqa: PLC0415 - rarely needed
            from swarmlet.workloads.streams.transfers import Transfers  # noqa: PLC0415 - as above

            def copies() -> VolumeCopies:
                drivers[Kind.CONTAINER]  # closes the engine in the end
                return VolumeCopies(engine(), engine_volumes(), settings.data_dir)

            return Transfers(settings, volumes, copies, replicas, lambda: sum(work.usage().values()))

        def containers() -> Driver:
            from swarmlet.workloads.containers.driver import ContainerDriver  # noqa: PLC0415 - only for containers
            from swarmlet.workloads.containers.images.derived_images import Filling  # noqa: PLC0415

            filling = Filling(engine(), node, contents)
            driver = ContainerDriver(engine(), node, spawn, clock, guard, deliveries(), filling, providers)
            driver.host_ports, driver.login = settings.host_ports, secrets.login
            driver.guards_cloud = settings.blocks_metadata and settings.is_in_cloud
            driver.allows_root, driver.volumes = settings.allows_root, volumes
            driver.create_member = lambda *request: drivers.create_member(*request)  # noqa: PLW0108 - set later
            driver.networks.reserved = lambda app: drivers.reserved(app)  # noqa: PLW0108 - likewise
            driver.allows_privileged = lambda: settings.sharing().privileged
            driver.data_dir = settings.data_dir
            _guard_metadata(settings, engine(), providers)
            drivers.layers, work.layers = driver.layers, driver.layers.usage
            if settings.limits.cpu_cores is not None:
                drivers[Kind.PROCESS]  # closes it in the end
                driver.sharing.processes = lambda: tuple(processes().running.values())
                processes().changed = driver.share_with_processes
            return driver

        processes = cache(partial(_process_driver, settings, work, contents, guard, providers))
        drivers = Drivers({}, lambda kind: containers() if kind.needs_engine else processes(), volumes)
        drivers.fetcher, drivers.transfers, drivers.engine = fetcher, transfers, engine
        drivers.devices, drivers.secrets, drivers.providers = devices, secrets, providers
        drivers.used_engine = lambda: engine() if engine.cache_info().currsize else None
        return drivers

    async def close(self) -> None:
        """Close all drivers."""
        for driver in set(self._made.values()):
            await driver.close()

    @property
    def has_processes(self) -> bool:
        """Whether the driver of processes exists."""
        return any(not kind.needs_engine for kind in self._made)

    def __getitem__(self, kind: Kind) -> Driver:
        """Return the driver of ``kind``."""
        driver = self._made.get(kind)
        if driver is None:
            if self._make is None:
                raise KeyError(kind)
            driver = self._made[kind] = self._make(kind)
        return driver


async def _why_unmounted(data_dir: str, engine: Callable[[], Engine], source: str, replica: str) -> str:
    from swarmlet.workloads.containers.storage.in_place import why_unmounted  # noqa: PLC0415 - rarely needed

    return await why_unmounted(source, data_dir, engine(), replica)
