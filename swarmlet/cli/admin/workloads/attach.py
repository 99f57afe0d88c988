"""``stratoswarm run --attach``: shows a workload's output while it runs, on the streams that it wrote to."""

from __future__ import annotations

import threading
from functools import partial
from itertools import groupby

from swarmlet.cli.admin.workloads.logs import Writer, followed_lines
from swarmlet.cli.render import ReaderGoneError, Renderer
from swarmlet.client.api import Api
from swarmlet.errors import SwarmletError
from swarmlet.model.log_lines import Line, LineKind
from swarmlet.model.views import WorkloadView

#: With ``since=0`` the coordinator sends what it keeps, which has no gaps.
_ALL = {"follow": "true", "since": "0"}
_ERRORS = frozenset({LineKind.ERR, LineKind.ERR_PART})
_STDERR = _ERRORS | {LineKind.NOTE, LineKind.ASIDE}


class Attachment:
    """Copies the output of a workload on a thread, while the command waits for the workload's end."""

    def __init__(self, api: Api, render: Renderer) -> None:
        """Read from ``api`` and write to ``render``."""
        self._api = api
        self._render = render
        self._thread: threading.Thread | None = None
        self._failure: SwarmletError | ReaderGoneError | OSError | None = None

    def observe(self, item: WorkloadView) -> None:
        """Begin to copy once the workload has a replica.

        Raises:
            ReaderGoneError, OSError: The output cannot be written.
        """
        if self._thread is None and item.assignments:
            self._thread = threading.Thread(target=self._copy, args=(item,), daemon=True)
            self._thread.start()
        if isinstance(self._failure, ReaderGoneError | OSError):
            raise self._failure

    def finish(self, most_s: float | None = None) -> None:
        """Wait for the rest of the output of a workload that ends, at most ``most_s`` seconds.

        Raises:
            SwarmletError: A part of the output could not be read.
            ReaderGoneError, OSError: The output cannot be written.
        """
        if self._thread is not None:
            self._thread.join(most_s)
        if self._failure is not None:
            raise self._failure

    def _copy(self, item: WorkloadView) -> None:
        read = partial(self._api.workloads.lines, item.workload_id)
        writer = Writer(item.name if item.wanted > 1 else "", item.wanted - 1)
        try:
            for lines in followed_lines(read, _ALL, writer, self._render):
                self._write(lines, writer)
        except (SwarmletError, ReaderGoneError, OSError) as failure:
            self._failure = failure

    def _write(self, lines: list[Line], writer: Writer) -> None:
        render = self._render
        for is_output, run in groupby(lines, lambda line: line.kind not in _STDERR):
            if is_output:
                render.output(b"".join(writer.text(line, render) for line in run))
                continue
            for line in run:
                if line.kind in _ERRORS:
                    render.output(writer.text(line, render), aside=True)
                else:
                    render.say(line.text.decode("utf-8", "replace"))
