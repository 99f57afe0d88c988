"""The supported container engines, and the paths of their sockets."""

from __future__ import annotations

import msgspec

#: Oldest Engine API with all the settings that containers need (17.06: ``Init``, ``Tmpfs``, ``PidsLimit``).
OLDEST_API = (1, 30)
#: Newest Engine API that the tests run on (Docker 28.5). Newer engines are asked in this one.
NEWEST_API = (1, 51)


def api_of(text: str) -> tuple[int, ...]:
    """Return the numbers of a version of the API, such as ``1.51``; none if it is no such version."""
    parts = text.split(".")
    return tuple(map(int, parts)) if all(part.isdecimal() and len(part) < 5 for part in parts) else ()


def api_text(api: tuple[int, ...]) -> str:
    """Return a version of the API as engines write it."""
    return ".".join(map(str, api))


class EngineReport(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The container engine of a node, as its agent reports it after a change.

    Attributes:
        version: Its name and version; ``None`` while none answers.
        maps_root: Whether it gives containers another root than the machine's.
    """

    version: str | None = None
    maps_root: bool = False


def usual_sockets(uid: int) -> tuple[str, ...]:
    """Return the sockets of engines in the order of attempts: the machine's, then the user's own."""
    own = f"/run/user/{uid}"
    return (
        "/var/run/docker.sock",
        "/run/docker.sock",
        "/run/podman/podman.sock",
        f"{own}/docker.sock",
        f"{own}/podman/podman.sock",
    )
