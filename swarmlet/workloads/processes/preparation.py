"""Prepares the machine for processes at each start of an agent, whether it has work or not."""

from __future__ import annotations

import contextlib
import logging

from swarmlet import _native
from swarmlet.link.metadata_block import bar, can_bar
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.guard import group_of
from swarmlet.workloads.processes.user_names import UserNames
from swarmlet.workloads.processes.workdirs import FIRST_UID, UIDS, WorkDirs

logger = logging.getLogger(__name__)


def prepare_machine(node: Node, work: WorkDirs) -> None:
    """End the processes of an agent that was killed, and block the metadata service for new ones. Blocks."""
    with contextlib.suppress(_native.NativeError):
        _native.sweep(group_of(node))
    UserNames().sweep(work.path(""))
    if can_bar():
        try:
            bar(FIRST_UID, UIDS)
        except OSError as failure:
            logger.warning("failed to block workloads from the cloud metadata service: %s", failure.strerror)
