"""``stratoswarm logs``: the output of a workload, with all replicas together."""

from __future__ import annotations

import argparse
import contextlib
import queue
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import partial

from swarmlet.cli.numbers import exact, moment, whole
from swarmlet.cli.output import replicas
from swarmlet.cli.parser import Parser, add_app, add_common, add_node
from swarmlet.cli.render import Renderer
from swarmlet.client import applications
from swarmlet.client.api import Api
from swarmlet.client.streams.log_stream import Open, follow, follow_lines
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit, NotFoundError, SwarmletError, usage_error
from swarmlet.model.fleets import AT_NODE, at_node
from swarmlet.model.log_lines import PARTS, Line, LineKind, Reader
from swarmlet.model.spec import Mode
from swarmlet.model.states import FINISHED, TERMINAL, WorkloadState
from swarmlet.model.text import one_line
from swarmlet.model.views import WorkloadView
from swarmlet.system import portable

#: Seconds between two checks for the replica that replaces another.
_LOOK_S = 0.5


def add_logs(parser: Parser) -> None:
    """Add the options of ``logs``."""
    add_common(parser)
    parser.add_argument("workload", nargs="?", help="the name or ID (a unique prefix is enough)")
    add_app(parser, "show the logs of all workloads of")
    add_range(parser)
    parser.add_argument(
        "--replica", type=whole, metavar="N", help="show only this replica (default: all of them)"
    )
    parser.add_argument(
        "--previous", "-p", action="store_true",
        help="show the logs of the version that was rolled back, or else of the previous run",
    )  # fmt: skip
    add_node(parser)
    parser.set_defaults(run=logs)


def add_range(parser: Parser) -> None:
    """Add the options that say which part of an output to show."""
    parser.add_argument("--follow", "-f", action="store_true", help="follow the logs")
    parser.add_argument(
        "--tail", "-n", type=_tail, metavar="N", help="show only the last N lines of each replica"
    )
    parser.add_argument(
        "--since",
        metavar="TIME",
        help="show only logs newer than this: 10m, or a time such as 2026-08-01T15:30",
    )
    parser.add_argument("--timestamps", "-t", action="store_true", help="show when each line was written")


def add_node_logs(parser: Parser) -> None:
    """Add the options of ``nodes logs``."""
    add_common(parser)
    parser.add_argument("node", help="the name or ID (a unique prefix is enough)")
    add_range(parser)
    parser.set_defaults(run=node_logs)


def node_logs(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show what the agent on a node logged."""
    writer = Writer(timestamps=args.timestamps, ours=True)
    if show_lines(partial(api.nodes.lines, args.node), range_of(args), writer, render):
        render.say(f"the agent on {args.node} has no matching log lines")
    return Exit.DONE


def logs(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show what a workload wrote."""
    if args.app and not (args.workload or args.previous or args.replica is not None):
        return _of_apps(args, api, render)
    if args.app or not args.workload:
        detail = (
            "--app cannot be combined with a workload name, --replica or --previous"
            if args.app
            else "no workload or app was given to show logs for"
        )
        raise usage_error(detail, "stratoswarm logs NAME,  or  logs --app APP  for a whole app")
    with applications.suggest_app_option("logs", "show the logs of all its workloads"):
        return _show_workload(args, api, render)


def _show_workload(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    args.workload, args.replica = replicas.meant(api, args.workload, args.replica, args.node)
    if args.previous:
        return _previous(args, api, render)
    workload = _known(api, args.workload)
    if args.replica is not None or workload is None:
        _show_replicas(args, api, workload, render)
    elif workload.state in FINISHED and not workload.assignments:
        render.say(f"{workload.name} has no logs: it is {workload.state} and never ran")
    elif _show_replicas(args, api, workload, render) and args.tail != 0:
        render.say(_why_silent(workload, args.since))
    return Exit.DONE


def _of_apps(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show the newest workload of each name in applications: one after the other, or followed together."""
    members = applications.members(args.app, api, ended=True, node=args.node)
    by_age = sorted(members, key=lambda item: item.created_ms)
    items = {item.spec.name: item for item in by_age}.values()
    query, width = range_of(args), max(len(item.name) for item in items)
    ends: queue.SimpleQueue[Exit | OSError] = queue.SimpleQueue()

    def show(item: WorkloadView) -> None:
        writer = Writer(
            item.name, timestamps=args.timestamps, width=width + len(".0"), nodes=_find_nodes(item)
        )
        end: Exit | OSError = Exit.FAILED
        try:
            name = item.workload_id if AT_NODE in item.name else at_node(item.workload_id, args.node)
            show_lines(partial(api.workloads.lines, name), query, writer, render)
            end = Exit.DONE
        except SwarmletError as failure:
            end = render.fail(failure, about=item.name)
        except OSError as failure:  # nobody reads the output any more
            end = failure
        finally:
            ends.put(end)

    for item in items:
        if args.follow:
            threading.Thread(target=show, args=(item,), daemon=True).start()
        else:
            show(item)
    code = Exit.DONE
    for _ in items:
        end = None
        while end is None:
            with contextlib.suppress(queue.Empty):
                end = ends.get(timeout=portable.longest_wait())
        if isinstance(end, OSError):
            raise end
        code = max(code, end)
    return code


def _why_silent(workload: WorkloadView, since: str | None) -> str:
    """Return the message for a workload without output."""
    silent = "has no logs" if workload.state in FINISHED else "has no logs yet"
    since = "" if since is None else f" since {since}"
    why = f": {workload.reason}" if workload.reason else ""
    return f"{workload.name} {silent}{since}; its state is {workload.condition or workload.state}{why}"


def _previous(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show the output of a replica that has ended."""
    if args.follow or args.timestamps or args.since is not None:
        detail = (
            "--previous shows the whole log of a replica that has exited, so it cannot be combined with -f, "
            "-t or --since"
        )
        raise usage_error(detail, f"stratoswarm logs --previous {args.workload}")
    if _show_text(api, args.workload, {"previous": "true", **_query(args)}, render):
        render.say(f"there are no logs; for the workload's status, run  stratoswarm inspect {args.workload}")
    return Exit.DONE


def _show_replicas(
    args: argparse.Namespace, api: Api, workload: WorkloadView | None, render: Renderer
) -> bool:
    """Show the output of all replicas, or of ``args.replica``; return whether there was none.

    Output is shown by lines if these have to be told apart, have times, or are kept by the coordinator, which
    alone may still have them. Other output is shown as it comes, also unfinished lines.
    """
    name = _name_before_lines(args, workload)
    if (
        workload is None
        or name
        or workload.spec.logs is not None
        or workload.spec.outputs  # remarks name the missing ones
        or args.timestamps
        or args.since is not None
    ):
        assignments = () if workload is None else workload.assignments
        last = max((assignment.replica for assignment in assignments), default=0)
        writer = Writer(name, last, timestamps=args.timestamps, nodes=_find_nodes(workload))
        return show_lines(partial(api.workloads.lines, args.workload), _query(args), writer, render)
    is_silent = _show_text(api, args.workload, _query(args), render)
    if args.follow and args.replica is None and (not args.node or AT_NODE in workload.name):
        _follow_successors(api, workload, render)
    return is_silent


def _find_nodes(workload: WorkloadView | None) -> dict[int, str]:
    """Return the node of each replica of a daemon, unless its number has been on several."""
    places = {(one.replica, one.node) for one in workload.assignments} if workload else set()
    uses = Counter(number for number, _ in places)
    is_daemon = workload is not None and workload.spec.mode is Mode.DAEMON
    return {number: node for number, node in places if is_daemon and uses[number] == 1}


def _query(args: argparse.Namespace) -> dict[str, str]:
    return range_of(args) | ({} if args.replica is None else {"replica": str(args.replica)})


def _name_before_lines(args: argparse.Namespace, workload: WorkloadView | None) -> str:
    """Return the name that stands with the replica's number before each line; empty for a single replica."""
    if args.replica is not None or (args.node and workload and AT_NODE not in workload.name):
        return ""
    if workload is None:
        return str(args.workload)
    return workload.name if workload.wanted > 1 else ""


def _follow_successors(api: Api, item: WorkloadView, render: Renderer) -> None:
    """Follow each replica that replaces an ended one, until the workload is over."""
    shown = {assignment.assignment_id for assignment in item.assignments}
    while True:
        workload = _known(api, item.workload_id)
        if workload is None or workload.state in FINISHED or workload.state is WorkloadState.STOPPING:
            return
        others = (assignment for assignment in workload.assignments if assignment.assignment_id not in shown)
        successor = next((assignment for assignment in others if assignment.state not in TERMINAL), None)
        if successor is None:
            time.sleep(_LOOK_S)
            continue
        shown.add(successor.assignment_id)
        render.say(f"{item.name} continues on {successor.node}")
        _show_text(api, item.workload_id, {"follow": "true", "replica": str(successor.replica)}, render)


def _known(api: Api, reference: str) -> WorkloadView | None:
    """Return a workload, or ``None`` when the cluster no longer stores it; its output may still exist."""
    try:
        return api.workloads.get(reference)
    except NotFoundError:
        return None


def range_of(args: argparse.Namespace) -> dict[str, str]:
    """Return the query for the options of :func:`add_range`."""
    query: dict[str, str] = {}
    if args.follow:
        query["follow"] = "true"
    if args.tail is not None:
        query["tail"] = str(args.tail)
    if args.since is not None:
        query["since"] = str(moment(args.since, SystemClock().wall_ms()))
    return query


def _show_text(api: Api, workload: str, query: dict[str, str], render: Renderer) -> bool:
    """Show the output of one replica as it comes; return whether there was none."""
    read, silent = partial(api.workloads.logs, workload), True
    for chunk in follow(read, query, render.say) if "follow" in query else read(**query):
        silent = False
        render.output(chunk)
    return silent


def followed_lines(
    read: Open, query: dict[str, str], writer: Writer, render: Renderer
) -> Iterator[list[Line]]:
    """Yield lines as they come; unfinished ones too, if ``writer`` can continue them."""
    return follow_lines(read, (query | {"parts": "true"}) if writer.is_plain else query, render.say)


def show_lines(read: Open, query: dict[str, str], writer: Writer, render: Renderer) -> bool:
    """Show output line by line; return whether there was none."""
    silent = True
    reader = Reader()
    batches = (
        followed_lines(read, query, writer, render)
        if "follow" in query
        else (list(reader.feed(chunk)) for chunk in read(**query))
    )
    for lines in batches:
        for line in lines:
            if line.kind is LineKind.ASIDE:
                render.say(line.text.decode("utf-8", "replace"))
        if text := b"".join(writer.text(line, render) for line in lines if line.kind is not LineKind.ASIDE):
            silent = False
            render.output(text)
    return silent


class Writer:
    """Formats lines; the output of several replicas has the replica's name before each line."""

    def __init__(  # noqa: PLR0913 - the parts of a line
        self,
        name: str = "",
        last: int = 0,
        *,
        timestamps: bool = False,
        ours: bool = False,
        width: int = 0,
        is_numbered: bool = True,
        nodes: Mapping[int, str] | None = None,
    ) -> None:
        """Put the replicas of ``name``, up to ``last``, before lines; ``ours`` makes each text one line.

        A replica that is in ``nodes`` goes by the name of its node instead of its number.
        """
        self._ours = ours
        self._timestamps = timestamps
        self._name = name
        self._is_numbered = is_numbered
        self._titles = {number: at_node(name, node) for number, node in (nodes or {}).items()}
        self._width = max(width, len(f"{self._name}.{last}") * is_numbered, *map(len, self._titles.values()))
        self._is_open = False
        #: Whether it writes the output as it is.
        self.is_plain = not (name or timestamps or ours)

    def text(self, line: Line, render: Renderer) -> bytes:
        """Return what to write for a line."""
        remark = line.kind is LineKind.NOTE
        text = one_line(line.text.decode("utf-8", "replace")).encode() if self._ours or remark else line.text
        if remark:
            text = b"... " + text + b" ..."
        head = b""
        if self._name:
            name = f"{self._name}.{line.replica}" if self._is_numbered else self._name
            name = self._titles.get(line.replica, name)
            head = render.tinted(f"{name:<{self._width}} |", line.replica).encode() + b" "
        if self._timestamps:
            head += f"{exact(line.at_ms)} ".encode()
        if self._name or self._timestamps:
            return head + text + b"\n"
        # The output of a single replica stays as it is: an unfinished line continues in the next part.
        line_end = b"\n" if remark and self._is_open else b""
        self._is_open = line.kind in PARTS
        return line_end + text + (b"" if self._is_open else b"\n")


def _tail(text: str) -> int | None:
    """Return the number of lines for ``--tail``; none for Docker's ``all`` and kubectl's -1."""
    return None if text in {"all", "-1"} else whole(text)
