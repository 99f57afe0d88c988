"""The supported container engines, and the paths of their sockets."""

from __future__ import annotations

import msgspec

#: Oldest Engine API with all the settings that containers need (17.06: ``Init``, ``Tmpfs``, ``PidsLimit``).
OLDEST_API = (1, 30)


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
