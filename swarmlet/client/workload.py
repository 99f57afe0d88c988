"""A workload, as programs use it."""

from __future__ import annotations

import os
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

from swarmlet.client import rollout, wait
from swarmlet.client.api import Api
from swarmlet.client.arguments import AnyPath, checked
from swarmlet.client.log_reporter import LogReporter
from swarmlet.client.polling import wait_until
from swarmlet.client.python_wording import python_errors
from swarmlet.client.streams import file_copy
from swarmlet.client.streams.copy_out import Remarks
from swarmlet.client.streams.exec_stream import PartSender, received
from swarmlet.client.streams.log_stream import follow_lines
from swarmlet.client.transport import query_of
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.exec_frames import Part, read_exit
from swarmlet.model.log_lines import PARTS, Line, LineKind
from swarmlet.model.outputs import is_missing_remark, is_output
from swarmlet.model.requests import ExecRequest, ScaleRequest
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import WorkloadView
from swarmlet.model.warning_classes import Harmless
from swarmlet.system.portable import with_slashes

_OUT: Final = frozenset({LineKind.OUT, LineKind.OUT_PART})
_ERR: Final = frozenset({LineKind.ERR, LineKind.ERR_PART})
#: Follows the output that the coordinator keeps, if it does: a node's buffer does not wait for a slow reader.
_WHOLE: Final = {"follow": "true", "since": "0"}
#: The most of a failed task's standard error that its exception shows.
_NOTED_LINES, _NOTED_CHARACTERS = 20, 4000


class Workload:
    """One workload. A ``timeout`` is in seconds, raises ``SWL-511``, and stops nothing.

    Attributes:
        view: All that the cluster told of it last; :meth:`refresh` and every wait renew that.
    """

    def __init__(self, api: Api, view: WorkloadView) -> None:
        self._api = api
        self._reporter = LogReporter()
        self.view = view

    def __repr__(self) -> str:
        return f"<Workload {self.name}: {self.view.state}>"

    @property
    def name(self) -> str:
        """The name of the workload."""
        return self.view.name

    @checked
    def refresh(self) -> WorkloadView:
        """Fetch :attr:`view` anew, and return it."""
        self.view = self._api.workloads.get(self.view.workload_id)
        return self.view

    @checked
    def wait(self, timeout: float | None = None) -> int:
        """Wait for the end, and return the exit code: 0 only if every task has succeeded.

        Raises:
            WorkError: No node will ever fit, or the program could not be started.
        """
        self.view = wait.until_over(self._api, self.view, self._reporter, timeout)
        if failure := wait.not_started(self.view):
            raise failure
        return wait.exit_code_of(self.view)

    @checked
    def output(self, timeout: float | None = None) -> str:
        """Wait for the end, and return the standard output of all tasks, in the order of their numbers.

        Raises:
            subprocess.CalledProcessError: It failed; that has its ``stdout`` and ``stderr``.
            SwarmletError: ``SWL-584``: a part of the output is gone; as :meth:`wait`.
        """
        code, lines = self.wait(timeout), list(self._lines(**_WHOLE))
        newest = {task.assignment_id for task in file_copy.newest_tasks(self.view)}
        earlier = {
            f"{task.replica}.{task.epoch}"
            for task in self.view.assignments
            if task.assignment_id not in newest
        }
        lines = [line for line in lines if line.tag not in earlier]  # of tasks that were lost or retried
        lines.sort(key=lambda line: line.replica)
        stdout, stderr = (
            b"".join(map(_bytes_of, (line for line in lines if line.kind in kinds))).decode(errors="replace")
            for kinds in (_OUT, _ERR)
        )
        if code:
            failure = subprocess.CalledProcessError(code, self.view.spec.command or self.name, stdout, stderr)
            if end := "\n".join(stderr[-_NOTED_CHARACTERS:].splitlines()[-_NOTED_LINES:]):
                failure.add_note(f"the last lines of the workload's standard error:\n{end}")
            raise failure
        if remark := next((line for line in lines if line.is_gap), None):
            raise error(Code.OUTPUT_INCOMPLETE, workload=self.name, detail=remark.text.decode())
        return stdout

    @checked
    def logs(self, *, follow: bool = True, tail: int | None = None) -> Iterator[str]:
        """Yield the lines of all replicas without their ends, also across restarts of the coordinator.

        Lines that are gone, and outputs that were not kept, are logged as warnings.

        Args:
            follow: Whether to go on until the workload ends.
            tail: How many of the earlier lines of each replica come first; by default all.
        """
        begun: defaultdict[tuple[int, bool], bytes] = defaultdict(bytes)
        query = _WHOLE if follow and tail is None else query_of(follow=follow, tail=tail)
        for line in self._lines(**query):
            stream = (line.replica, line.kind in _OUT)
            if line.kind in PARTS:
                begun[stream] += line.text
            elif line.kind in _OUT | _ERR:
                yield (begun.pop(stream, b"") + line.text).decode(errors="replace")
            elif is_missing_remark(remark := line.text.decode(errors="replace")) or line.is_gap:
                self._reporter.warn(Harmless.STATE.note(f"{self.name}: {remark}"))
        yield from (text.decode(errors="replace") for text in begun.values())

    @checked
    def exec(
        self,
        *words: str,
        input: bytes | str = b"",  # noqa: A002 - as subprocess.run
        replica: int | None = None,
        check: bool = False,
        timeout: float | None = None,
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a command in a replica, by default the first that runs, as :func:`subprocess.run` does.

        Raises:
            subprocess.CalledProcessError: It failed, and ``check`` is set.
            subprocess.TimeoutExpired: It has not ended after ``timeout``.
        """
        until = None if timeout is None else time.monotonic() + timeout
        self._wait_for(lambda view: view.running > 0, timeout)
        request = ExecRequest(command=words, replica=replica)
        connection, buffered = self._api.workloads.exec(self.view.workload_id, request)
        streams: defaultdict[Part, bytearray] = defaultdict(bytearray)
        with connection:
            PartSender(connection).send_all([input.encode() if isinstance(input, str) else input])
            try:
                for kind, data in received(connection, buffered, self.view.workload_id, self._api, until):
                    streams[kind] += data
            except TimeoutError:
                stdout, stderr = bytes(streams[Part.OUTPUT]), bytes(streams[Part.ERRORS])
                raise subprocess.TimeoutExpired(words, timeout or 0, stdout, stderr) from None
        code, stdout, stderr = (bytes(streams[kind]) for kind in (Part.EXIT, Part.OUTPUT, Part.ERRORS))
        done = subprocess.CompletedProcess(words, read_exit(code), stdout, stderr)
        if check:
            done.check_returncode()
        return done

    @checked
    def upload(self, source: AnyPath, target: AnyPath = ".", *, replica: int | None = None) -> None:
        """Copy a file or a folder into a replica, as ``stratoswarm cp`` does.

        Raises:
            SwarmletError: ``SWL-527``: not all was copied.
        """
        sources, refusals = file_copy.usable_sources([os.fspath(source)])
        if refusals:
            raise refusals[0]
        self._wait_for(lambda view: view.running > 0, None)
        ref, left_out = self.view.workload_id, list[str]()
        remote = file_copy.Remote(self._api, self.name, _text_of(target), replica, into=True, ref=ref)
        file_copy.upload(sources, remote, left_out, several=False)
        remote.refuse_incomplete(left_out)

    @checked
    def download(
        self,
        source: AnyPath,
        target: AnyPath = ".",
        *,
        replica: int | None = None,
        wait: bool = True,
        timeout: float | None = None,
    ) -> None:
        """Copy a file or a folder out of a replica, or from the outputs of a task; else as :meth:`upload`.

        For an output it first waits for the end of the task. Without ``wait`` it copies from a running task.

        Raises:
            SwarmletError: ``SWL-562`` the path was not kept, ``SWL-563`` the outputs are gone.
        """
        file_copy.refuse_target(os.fspath(target), 1)
        path = _text_of(source)
        if wait and is_output(self.view.spec, path):
            self._wait_for(partial(_is_task_over, replica=replica), timeout)
        else:
            self._wait_for(lambda view: view.running > 0, timeout)
        remarks = Remarks([], [])
        try:
            remote = file_copy.open_source(self._api, self.view, path, replica, self._reporter.warn)
            file_copy.download(remote, os.fspath(target), remarks)
        except SwarmletError as refusal:
            if refusal.code != Code.NOT_GRANTED or self.view.spec.mode is not Mode.BATCH:
                raise
            hint = (
                f"list the file in  outputs=[{path!r}],  which does not need this permission;  or  "
                f"{refusal.next}"
            )
            raise error(refusal.code, **{**refusal.fields, "instead": hint}) from None
        for link in remarks.links:
            self._reporter.warn(Harmless.STATE.note(f"{link}, which was not copied"))
        remote.refuse_incomplete(remarks.left_out)

    @checked
    def retry(self) -> None:
        """Run the failed tasks of a batch again, under their numbers; :meth:`wait` waits for them.

        Raises:
            UsageError: No task has failed, or the workload was stopped.
        """
        self.view = self._api.workloads.retry(self.view.workload_id)

    @checked
    def scale(self, replicas: int, *, wait: bool = True, timeout: float | None = None) -> None:
        """Change the number of replicas; with ``wait`` return once that many run."""
        self.view = self._api.workloads.scale(self.view.workload_id, ScaleRequest(replicas=replicas))
        if wait:
            self.view = rollout.until_settled(self._api, self.view, self._reporter, timeout)

    @checked
    def stop(self, *, wait: bool = True, timeout: float | None = None) -> None:
        """Stop the workload; with ``wait`` return once it has ended. Its volumes stay."""
        self.view = self._api.workloads.stop(self.view.workload_id)
        if wait:
            self._wait_for(lambda _view: False, timeout)

    def _lines(self, **query: str) -> Iterator[Line]:
        with python_errors():  # a generator runs after its method has returned
            self._wait_for(lambda view: bool(view.assignments), None)  # until then its output is refused
            if self.view.assignments:
                read = partial(self._api.workloads.lines, self.view.workload_id)
                for lines in follow_lines(read, query, self._reporter.say):
                    yield from lines

    def _wait_for(self, is_ready: Callable[[WorkloadView], bool], timeout: float | None) -> None:
        """Wait until the workload is ready or has ended; raise ``SWL-500`` if no node will ever fit."""
        wait_until(
            self.refresh,
            lambda view: is_ready(view) or wait.is_over(view) or wait.is_hopeless(view),
            timeout_s=timeout,
            late=partial(wait.late, timeout),
            say=self._reporter.say,
        )
        if not is_ready(self.view) and wait.is_hopeless(self.view):
            raise wait.no_node_fits(self.view)


def _text_of(path: AnyPath) -> str:
    return path if isinstance(path, str) else with_slashes(os.fspath(path))


def _is_task_over(view: WorkloadView, replica: int | None) -> bool:
    """Return whether a task has ended by itself; true at once if ``replica`` names none, which is refused."""
    number = 0 if replica is None and view.wanted == 1 else replica
    if number is None or not 0 <= number < view.wanted:
        return True
    ended = {AssignmentState.SUCCEEDED, AssignmentState.FAILED}
    return any(task.state in ended for task in file_copy.newest_tasks(view, number))


def _bytes_of(line: Line) -> bytes:
    return line.text if line.kind in PARTS else line.text + b"\n"
