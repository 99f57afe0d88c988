"""Asks a node to fetch the image of a workload, before anything of the workload is started or ended."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from swarmlet.coordinator.host.tasks import cancel_all
from swarmlet.errors import Code, SwarmletError, error, retold
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_targets import ImageTarget
from swarmlet.model.names import is_digest
from swarmlet.model.pull_progress import Fetched, Fetching, NotFetched, Report
from swarmlet.model.steps import login_of
from swarmlet.model.workload import Kind, WorkloadSpec, pinned_image

if TYPE_CHECKING:
    from swarmlet.coordinator.nodes.members import Members

#: Seconds without a line after which a node counts as away: it reports every second, however slow a pull is.
_SILENCE_S = 60.0


class FetchedImage(NamedTuple):
    """The image that a node has for a specification, or why it has none.

    Attributes:
        identity: A text that changes with the image for the node's processor, and with nothing else.
        digests: The SHA-256 of each manifest by which its registry gives it, hex.
        platform: Its system and processor, as ``linux/arm64``.
        failure: Why the node has no image that it can run: ``SWL-502`` its registry does not give it,
            ``SWL-514`` it is for another processor, ``SWL-518`` the node is away or its agent is too old.
        may_pass: Whether the failure lies with the network, the registry or the node, and not with the image.
        volumes: The paths that it declares with ``VOLUME``.
    """

    identity: str = ""
    digests: tuple[str, ...] = ()
    platform: str = ""
    failure: SwarmletError | None = None
    may_pass: bool = False
    volumes: tuple[str, ...] = ()


async def fetch_image(  # noqa: PLR0913 - what is asked of whom, and how
    members: Members,
    node_uid: str,
    spec: WorkloadSpec,
    *,
    anew: bool = False,
    of: str = "",
    any_origin: bool = False,
    progress: Callable[[Fetching], None] = lambda _: None,
) -> FetchedImage:
    """Return once a node has the image of a container, or cannot have it. Cancelling ends the node's pull.

    Args:
        members: The connected nodes.
        node_uid: The node.
        spec: The workload, with its pushed image and the login of its registry.
        anew: Whether to ask the registry though the node has an image of that name. The name keeps its
            meaning on the node: only the digests lead to the new image.
        of: An assignment there: if it has a container, the answer is the image of that.
        any_origin: Whether that holds also for an image that no registry gave.
        progress: Gets the bytes that have arrived, every second.
    """
    logins = tuple(secret for secret in spec.secrets if secret == login_of(spec))
    image = pinned_image(spec)
    wanted = WorkloadSpec(name=spec.name, kind=spec.kind, image=image, pushed=spec.pushed, secrets=logins)
    with members.streams.lending(node_uid, wanted):
        return await _request(
            members, node_uid, ImageTarget(wanted, anew, of, any_origin=any_origin), progress
        )


async def tidy_images(
    members: Members, node_uid: str, spec: WorkloadSpec, digests: tuple[str, ...], meant: str
) -> None:
    """Let a node remove the images that it pulled for a workload's repository, except for ``digests``.

    The workload's tag gets the digest ``meant``, unless that is empty. A node that cannot do it keeps all.
    """
    wanted = WorkloadSpec(name=spec.name, kind=spec.kind, image=spec.image)
    await _request(members, node_uid, ImageTarget(wanted, keep=digests, meant=meant), lambda _: None)


async def remove_images(members: Members, node_uid: str, names: tuple[str, ...]) -> None:
    """Let a node remove some images, if it has fetched them for the cluster and no container uses them."""
    target = ImageTarget(WorkloadSpec(name="images", kind=Kind.CONTAINER), remove=names)
    await _request(members, node_uid, target, lambda _: None)


async def _request(
    members: Members, node_uid: str, target: ImageTarget, progress: Callable[[Fetching], None]
) -> FetchedImage:
    try:
        async with members.open_stream(node_uid, target) as node_stream:
            last = await _last_report(node_stream, progress)
    except SwarmletError as failure:
        return FetchedImage(failure=failure, may_pass=True)
    except (OSError, ValueError) as fault:
        away = error(Code.NODE_UNREACHABLE, node=members.streams.name_of(node_uid), detail=_explain(fault))
        return FetchedImage(failure=away, may_pass=True)
    if isinstance(last, NotFetched):
        return FetchedImage(failure=retold(last.code, last.fields), may_pass=last.may_pass)
    digests = tuple(filter(is_digest, last.digests))
    return FetchedImage(last.identity, digests, last.platform, volumes=last.volumes)


def _explain(fault: OSError | ValueError) -> str:
    if isinstance(fault, TimeoutError):
        return "the node does not respond"
    if isinstance(fault, OSError):
        return f"the coordinator cannot ask it: {fault.strerror}".lower()
    return "the node sent an invalid response"


async def _last_report(node_stream: NodeStream, progress: Callable[[Fetching], None]) -> Fetched | NotFetched:
    """Read the reports on a stream up to the last one.

    Raises:
        SwarmletError: The stream broke.
        TimeoutError: The node went silent.
        ValueError: A line is no report.
    """
    local, remote = socket.socketpair()
    with remote:
        lines, writer = await asyncio.open_unix_connection(sock=local)

        async def carry() -> SwarmletError | None:
            try:
                await node_stream.carry(remote.fileno(), remote.fileno())
            except SwarmletError as failure:
                return failure
            finally:
                with contextlib.suppress(OSError):
                    remote.shutdown(socket.SHUT_WR)
            return None

        carrying = asyncio.ensure_future(carry())
        try:
            while line := await asyncio.wait_for(lines.readline(), _SILENCE_S):
                report: Report = msgspec.json.decode(line, type=Report)
                if not isinstance(report, Fetching):
                    return report
                progress(report)
            raise await asyncio.wait_for(carrying, _SILENCE_S) or ValueError("the node sent no final report")
        finally:
            writer.close()
            await cancel_all([carrying])
