"""Grants that replicas get from their node beside their files: devices, secrets, volumes.

One :class:`ResourceProvider` handles each kind. Drivers apply the :class:`Grant` to a sandbox or to the
request for an engine, and know no kinds.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple, Protocol

from swarmlet.workloads.driver_protocol import Job

_NOTHING: Mapping[str, str] = MappingProxyType({})


#: Arguments: the engine's name of the replica's image, and the user of the replica as ``UID:GID``.
#: It returns a warning, or an empty text.
Begin = Callable[[str, str], Awaitable[str]]


class HostPath(NamedTuple):
    """A file or directory of this machine that a replica can use.

    Attributes:
        source: Path on this machine.
        target: Path in the replica: for a process below its own directory, for a container from its root.
            A process that finds it by a variable needs none.
        writable: Whether the replica may write there; the replica's user becomes the owner of all of it.
        held: Whether a container used it that did not begin as root: a later one has to run as the same user.
        group: The group that the replica needs for a folder of the device.
        shared: Whether replicas of other users may write there too.
        begin: Puts the first content there, which has to happen before the replica starts.
        is_scratch: Whether it is a scratch directory, which begins empty and is open to all users.
        relabel: Whether the agent made it for a container alone, so that it may get SELinux's label for that.
        bind: For a path of the host system, the options of its bind mount.
    """

    source: str
    target: str = ""
    writable: bool = False
    held: bool = False
    shared: bool = False
    begin: Begin | None = None
    group: int | None = None
    is_scratch: bool = False
    relabel: bool = False
    bind: str = ""


class Device(NamedTuple):
    """A device of this machine that a replica may use.

    Attributes:
        path: Its path on this machine.
        gid: The group that it belongs to.
        target: Its path in a container, if that is another one.
        read_only: Whether a container may only read it.
    """

    path: str
    gid: int | None = None
    target: str = ""
    read_only: bool = False


class Grant(NamedTuple):
    """Everything that a replica gets from its node.

    Attributes:
        env: Variables that tell the replica what it has.
        places: Files and directories.
        devices: Devices.
        requests: ``DeviceRequests`` for an engine that finds devices itself.
        labels: Labels from which the next agent reads the grant of a container.
        secret_env: Variables with the values of secrets, which no message may show.
    """

    env: Mapping[str, str] = _NOTHING
    places: tuple[HostPath, ...] = ()
    devices: tuple[Device, ...] = ()
    requests: tuple[Mapping[str, Any], ...] = ()
    labels: Mapping[str, str] = _NOTHING
    secret_env: Mapping[str, str] = _NOTHING

    def plus(self, other: Grant) -> Grant:
        """Return a grant with the contents of both."""
        return Grant(
            {**self.env, **other.env},
            (*self.places, *other.places),
            (*self.devices, *other.devices),
            (*self.requests, *other.requests),
            {**self.labels, **other.labels},
            {**self.secret_env, **other.secret_env},
        )


class ResourceProvider(Protocol):
    """Grants replicas one kind of resource."""

    async def grant(self, job: Job) -> Grant:
        """Return the grant of a job; return the same grant again when the job already has one.

        Raises:
            SwarmletError: The resource cannot be granted.
        """
        ...

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Record the grant of a container with these labels, which runs on from an earlier agent."""
        ...

    async def take_back(self, assignment_id: str) -> None:
        """Free the grant of an ended assignment; never raises."""
        ...


class ResourceProviders:
    """All providers together, for a driver."""

    def __init__(self, providers: Sequence[ResourceProvider] = ()) -> None:
        self._providers = tuple(providers)

    def add(self, provider: ResourceProvider) -> None:
        """Ask one more provider from now on."""
        self._providers += (provider,)

    async def grant(self, job: Job) -> Grant:
        """Return all grants of a job together; free all of them when one fails.

        Raises:
            SwarmletError: As :meth:`ResourceProvider.grant`.
        """
        grant = Grant()
        try:
            for provider in self._providers:
                if any(more := await provider.grant(job)):
                    grant = grant.plus(more)
        except BaseException:
            await self.take_back(job.assignment.assignment_id)
            raise
        return grant

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Call :meth:`ResourceProvider.recall` of each provider."""
        for provider in self._providers:
            await provider.recall(job, labels)

    async def take_back(self, assignment_id: str) -> None:
        """Call :meth:`ResourceProvider.take_back` of each provider."""
        for provider in self._providers:
            await provider.take_back(assignment_id)
