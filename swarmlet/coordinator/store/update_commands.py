"""Defines the commands about updates of Swarmlet itself; ``commands.py`` says what all commands share."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.store.command import Command
from swarmlet.model.node_updates import NodeUpdateRequest, Stage
from swarmlet.model.releases import Release

#: The first format of the database with the tables of updates.
FORM: Final = 13


class StartNodeUpdate(Command, frozen=True, kw_only=True, tag="start-node-update"):
    """Give nodes a version of the agent, instead of the update before; fields as in its record."""

    update_id: str
    version: str
    request: NodeUpdateRequest
    releases: tuple[Release, ...]


class StopNodeUpdate(Command, frozen=True, kw_only=True, tag="stop-node-update"):
    """Ask no further node to update."""


class RetryNodeUpdate(Command, frozen=True, kw_only=True, tag="retry-node-update"):
    """Go on with the update, from a canary, and ask the nodes again that failed or refused."""


class StepNodeUpdate(Command, frozen=True, kw_only=True, tag="step-node-update"):
    """Record what became of a node in an update; fields as in ``Step``."""

    update_id: str
    node_uid: str
    stage: Stage
    wave: int = 0
    interruptions: int = 0
    reason: str = ""


class UpdateCoordinator(Command, frozen=True, kw_only=True, tag="update-coordinator"):
    """Record that a coordinator is asked to start another version. It changes only the log."""

    name: str
    version: str


NodeUpdateCommand = StartNodeUpdate | StopNodeUpdate | RetryNodeUpdate | StepNodeUpdate
