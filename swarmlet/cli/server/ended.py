"""Explains why the coordinator of this machine does not answer, if it has ended for good."""

from __future__ import annotations

import argparse
import contextlib
from pathlib import Path

from swarmlet.cli.settings import load_cluster_settings
from swarmlet.client.admin_socket import socket_of
from swarmlet.coordinator.host.ended import read_end
from swarmlet.errors import Code, SwarmletError, error


def with_end(failure: SwarmletError, args: argparse.Namespace) -> SwarmletError | None:
    """Return the failure to reach this machine's coordinator with the reason, if that one ended for good."""
    with contextlib.suppress(SwarmletError):
        directory, socket = load_cluster_settings(args).config.data_dir, failure.fields["path"]
        if socket_of(directory) == socket and (end := read_end(Path(directory))):
            detail = f"it ended because {end.what} ({end.code})"
            return error(Code.COORDINATOR_NOT_RUNNING, path=socket, detail=detail, instead=end.next)
    return None
