"""Says why an agent without a root helper cannot act as root on its host, and what its owner can do. Pure."""

from __future__ import annotations

from typing import Final, NamedTuple

CONSENT: Final = "sudo swarmlet privileged on"
_REINSTALL: Final = "run the join command from  stratoswarm cluster create-join-token --privileged"


class Placement(NamedTuple):
    """How an agent runs.

    Attributes:
        is_root: Whether its user is root.
        in_container: Whether it runs in a container, whose root is not the host's.
        unit: The name of Swarmlet's unit of the system that runs it, or an empty text.
        is_update: Whether it came as an update, so that the installed program is an earlier one.
    """

    is_root: bool
    in_container: bool = False
    unit: str = ""
    is_update: bool = False


class Obstacle(NamedTuple):
    """Why there is no root access, and the next step."""

    detail: str
    hint: str


def find_obstacle(agent: Placement) -> Obstacle | None:
    """Return what keeps an agent from starting a root helper itself; ``None`` if nothing does."""
    if agent.unit == "swarmlet":
        older = f";  if that does not help, the installed program is too old: {_REINSTALL}" * agent.is_update
        return Obstacle("its root helper is not installed", f"on the device, run  {CONSENT}{older}")
    if agent.unit:
        detail = f"its agent runs in the sandbox of {agent.unit}.service, which has no root helper"
        return Obstacle(detail, "log in to that machine directly, for example with ssh")
    if agent.in_container:
        hint = f"to install the agent on the host, remove the node, and on the device {_REINSTALL}"
        return Obstacle("its agent runs in a container", hint)
    if not agent.is_root:
        hint = f"to install the agent as a service of the system, remove the node, and with sudo {_REINSTALL}"
        return Obstacle("its agent runs as a user other than root", hint)
    return None
