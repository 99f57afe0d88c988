"""The supported container engines, and the paths of their sockets."""

from __future__ import annotations

import msgspec

#: Oldest Engine API with all the settings that containers need (17.06: ``Init``, ``Tmpfs``, ``PidsLimit``).
OLDEST_API = (1, 30)
#: The way out for an engine with an older one.
UPDATE_ENGINE = "update the engine (apt-get install docker.io)"
#: The socket of root's Podman, in a directory that only root can enter.
PODMAN_SOCKET = "/run/podman/podman.sock"
#: The platform of images, by the architecture of a node.
PLATFORMS = {
    "x86_64": "linux/amd64", "arm64": "linux/arm64", "armv7": "linux/arm/v7", "armv6": "linux/arm/v6",
    "x86": "linux/386",
}  # fmt: skip
#: The 64-bit architecture whose kernel can also run a 32-bit system. Its engine kills 64-bit containers.
WIDER = {"armv7": "arm64", "x86": "x86_64"}
#: Newest Engine API that the tests run on (Docker 28.5). Newer engines are asked in this one.
NEWEST_API = (1, 51)


def api_of(text: str) -> tuple[int, ...]:
    """Return the numbers of a version of the API, such as ``1.51``; none if it is no such version."""
    parts = text.split(".")
    return tuple(map(int, parts)) if all(part.isdecimal() and len(part) < 5 for part in parts) else ()


def api_text(api: tuple[int, ...]) -> str:
    """Return a version of the API as engines write it."""
    return ".".join(map(str, api))


def api_in(version: str) -> tuple[int, ...]:
    """Return the newest API of an engine such as ``docker 27.3.1 (api 1.47)``; nothing if it is unknown."""
    return api_of(version.partition("(api ")[2].removesuffix(")"))


def no_engine_at(path: str, *, is_silent: bool) -> str:
    """Return the problem of a socket on which no program responds, or one that is not an engine."""
    if is_silent:
        return f"{path} is not responding"
    return f"the program listening on {path} is not a container engine"


def untested(version: str | None) -> str:
    """Return what users should know of an engine that is newer than the tested ones; else an empty text."""
    api = api_in(version or "")
    if api <= NEWEST_API:
        return ""
    return (
        f"the container engine has API version {api_text(api)}, but Swarmlet uses {api_text(NEWEST_API)},"
        " the newest tested version, for as long as the engine supports it; if containers fail, update"
        " swarmlet"
    )


#: Gives the agent's service access to the container engine.
OPEN_TO_SERVICE = "sudo swarmlet join --at-boot --docker-host auto"


class EngineReport(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The container engine of a node, as its agent reports it after a change.

    Attributes:
        version: Its name and version; ``None`` while none answers.
        maps_root: Whether it gives containers another root than the machine's.
        architecture: The architecture of its containers, named as a node's; empty when it is unknown.
        is_old: Whether one answers that is too old to be used.
        closed: A name of ``agent_facts.CLOSED_ENGINES`` if there is one that the agent's user may not use.
        privileged: Whether the node's owner allows privileged containers.
    """

    version: str | None = None
    maps_root: bool = False
    architecture: str = ""
    is_old: bool = False
    closed: str = ""
    privileged: bool = False


def usual_sockets(uid: int) -> tuple[str, ...]:
    """Return the sockets of engines in the order of attempts: the machine's, then the user's own."""
    own = f"/run/user/{uid}"
    return (
        "/var/run/docker.sock",
        "/run/docker.sock",
        PODMAN_SOCKET,
        f"{own}/docker.sock",
        f"{own}/podman/podman.sock",
    )
