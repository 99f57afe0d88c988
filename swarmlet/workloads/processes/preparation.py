"""Prepares the machine for processes at each start of an agent, whether it has work or not."""

from __future__ import annotations

import contextlib
import logging
import os
from pathlib import Path

from swarmlet import _native
from swarmlet.link.metadata_block import bar, block_own_user, exempt_user, has_net_admin, list_exempt_users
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
    if has_net_admin():
        try:
            _block_metadata()
        except OSError as failure:
            logger.warning("failed to block workloads from the cloud metadata service: %s", failure.strerror)


def _block_metadata() -> None:
    """Block the users of processes, also those that a killed agent had let through."""
    if os.geteuid() != 0:
        block_own_user()
        return
    bar(FIRST_UID, UIDS)
    for uid in list_exempt_users():
        if not _has_process(uid):  # else it is a workload of another agent
            exempt_user(uid, is_exempt=False)


def _has_process(uid: int) -> bool:
    """Return whether a process runs as this user."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if process.stat().st_uid == uid:
                return True
    return False
