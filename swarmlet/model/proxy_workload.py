"""Makes the workload that runs Caddy as the proxy of domains. Values only."""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from swarmlet.model.network_spec import ADMIN_PORT, PROXY_FOLDER, Proxy
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import ContainerOptions, Mode, Privileges, Volume
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest, UpdateRequest

#: Its application, and its name there.
APP: Final = "swarmlet-domains"
NAME: Final = "domains"
#: The release that the tests run (``scripts/caddy.sh``): later ones drop some headers.
IMAGE: Final = "docker.io/library/caddy:2.11.2"


def proxy_socket(port: int) -> str:
    """Return the address at which Caddy takes what its node gets for a port."""
    return f"unix/{PROXY_FOLDER}/own/{port}.sock|0666"


ADMIN_SOCKET: Final = proxy_socket(ADMIN_PORT)


def proxy_deployment(proxy: Proxy, node: str, *, image: str = "", program: str = "") -> DeployRequest:
    """Return the request for a container of ``image``, else for a process; with no ``node`` it may move."""
    # Caddy does not start if its saved configuration names the file of a root that is no longer there.
    saved = "data/config-with-root" if proxy.authority_root else "data/config"
    workload = SubmitRequest(
        name=NAME,
        kind=Kind.CONTAINER if image else Kind.PROCESS,
        image=image or None,
        command=(program or "caddy", "run", "--resume"),
        # Both kinds begin in the folder that has these.
        env={"CADDY_ADMIN": ADMIN_SOCKET, "XDG_DATA_HOME": "data", "XDG_CONFIG_HOME": saved},
        container=ContainerOptions(directory="/", never_root=True, no_entrypoint=True) if image else UNSET,
        privileges=Privileges.REDUCED if image else UNSET,
        volumes=(Volume("data", "/data" if image else "data"),),
        constraints=(f"name=={node}",) if node else (),
        mode=Mode.SERVICE,
        priority=100,
        update=UpdateRequest(healthy_for_s=2.0),
        proxy=proxy,
    )
    return DeployRequest(app=APP, workloads=(workload,))
