"""Decides how the proxy of domains runs, for the command line and the API alike. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.errors import usage_error
from swarmlet.model.network_spec import Proxy
from swarmlet.model.proxy_workload import APP, IMAGE, proxy_deployment
from swarmlet.model.requests import DeployRequest
from swarmlet.model.views import NodeView
from swarmlet.model.volume_list import VolumeView
from swarmlet.model.workload import WorkloadSpec


class ProxyOptions(NamedTuple):
    """How the proxy shall run; what is ``None`` stays as it is.

    Attributes:
        node: The node to which the ports 80 and 443 of the router lead.
        image: The image of Caddy.
        program: The program of Caddy on the node, in place of an image.
        authority: The address of an ACME directory.
        authority_root: The certificate by which that server is trusted, as PEM.
        email: The address that the authority gets.
        behind: The addresses of proxies in front of it.
        private: Further domains that count as private.
        leave_volumes: Whether it moves without its certificates.
    """

    node: str | None = None
    image: str | None = None
    program: str | None = None
    authority: str | None = None
    authority_root: str | None = None
    email: str | None = None
    leave_volumes: bool = False
    behind: tuple[str, ...] | None = None
    private: tuple[str, ...] | None = None


def lacks_ports(node: NodeView) -> tuple[str, str] | None:
    """Return why a node cannot run the proxy and the command that allows it; ``None`` if it can."""
    if "ports" in node.capabilities:
        return None
    way = f"stratoswarm nodes grant {node.name} --allow ports"
    return f"{node.name} does not have permission to open ports 80 and 443", way


def node_with_certificates(volumes: Iterable[VolumeView]) -> str:
    """Return the node with the volume that a proxy used last, if there is one."""
    own = (volume for volume in volumes if volume.app == APP and not volume.lost)
    return max(((volume.used_ms, volume.node) for volume in own), default=(0, ""))[1]


def request_for(
    options: ProxyOptions, before: WorkloadSpec | None, node: NodeView
) -> Callable[[str], DeployRequest]:
    """Return what makes the request for the proxy on a node of some name; it keeps all other options."""
    if options.image and options.program:
        raise usage_error("--image and --program cannot be combined", "remove --image or --program")
    given = {name: getattr(options, name, None) for name in Proxy.__struct_fields__}
    proxy = replace(
        (before and before.proxy) or Proxy(), **{key: one for key, one in given.items() if one is not None}
    )
    has_engine = "docker" in node.capabilities and bool(node.profile.container_engine)
    image, program = options.image or "", options.program or ""
    if not (image or program):
        if before is not None and not before.image:
            program = before.command[0]
        elif has_engine:
            image = (before and before.image) or IMAGE
    return partial(proxy_deployment, proxy, image=image, program=program)
