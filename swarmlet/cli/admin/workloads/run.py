"""``stratoswarm run``."""

from __future__ import annotations

import argparse
import signal
from functools import partial

from msgspec.structs import replace

from swarmlet.cli import foreign_commands
from swarmlet.cli.admin.workloads import run_options
from swarmlet.cli.admin.workloads.open_ports import check_open
from swarmlet.cli.admin.workloads.run_request import build_request
from swarmlet.cli.parser import Parser, add_common, add_node, add_output
from swarmlet.cli.render import ReaderGoneError, Renderer
from swarmlet.client import inputs, wait
from swarmlet.client.api import Api
from swarmlet.client.deploy import programs
from swarmlet.client.shells import unreplaced
from swarmlet.errors import Exit, SwarmletError, usage_error
from swarmlet.model.spec import LogsPolicy, Mode
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import WorkloadView
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.tokens.durations import length_of_time

#: Only kept output is whole, however fast a workload writes and however slowly the user's pipe reads.
_WHILE_ATTACHED = LogsPolicy(keep_s=600)
_DAEMONS_REPEAT = "with --global, the command starts again whenever it exits, until you stop the workload"
#: Seconds for the output of a workload that was stopped to arrive.
_LAST_WORDS_S = 10.0
_NO_INPUT = (
    "standard input is not passed to the workload. Upload the data as a file with  --file PATH,  or pipe it "
    "into a running workload:  stratoswarm exec -i NAME -- COMMAND"
)


def add_run(parser: Parser) -> None:
    """Add the options of ``run``."""
    add_common(parser)
    parser.takes_command = True
    parser.equivalents = foreign_commands.RUN
    common = len(parser.options)
    run_options.add_options(parser)
    parser.add_argument(
        "--like",
        metavar="APP/SERVICE",
        help="run the command interactively with the image, variables, volumes and network of this service, "
        "like  docker compose run --rm",
    )
    parser.add_argument(
        "--each",
        action="store_true",
        help="run the command once on each node that matches --constraint, or with --like on each device of"
        " that fleet; one that is offline runs it when it returns",
    )
    add_node(parser, "with --like: the device of a fleet")
    parser.add_argument(
        "--no-deps",
        action="store_true",
        help="with --like: do not start or wait for the service's dependencies",
    )
    parser.add_argument("--no-tty", "-T", action="store_true", help="with --like: do not allocate a terminal")
    parser.add_argument(
        "--wait", action="store_true", help="wait until the workload exits, and return its exit code"
    )
    parser.add_argument(
        "--attach", "-a", action="store_true",
        help="like --wait, but also show the workload's output; Ctrl-C stops the workload",
    )  # fmt: skip
    parser.add_argument(
        "--timeout",
        metavar="TIME",
        help="stop waiting after this time and exit with code 7; without --wait or --attach, this is the"
        f" time for the workload to start, at least {wait.PLACE_S:g}s",
    )
    parser.add_argument(
        "--detach", "-d", action="store_true", help="return as soon as the cluster has accepted the workload"
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="only check the workload, and show on which nodes it would run"
    )
    add_output(parser, ("table", "json", "name"))
    parser.set_defaults(run=partial(run, parser.options[common:]))


def run(options: list[argparse.Action], args: argparse.Namespace, api: Api, render: Renderer) -> Exit | int:
    """Submit a workload and follow its placement; ``options`` are those of this command alone."""
    if (args.attach or args.like) and not args.each:
        _interrupt_on_signals()
    if args.like:
        from swarmlet.cli.admin.workloads.run_like import run_like  # noqa: PLC0415 - loads threads

        return run_like(args, api, render, options)
    _refuse_contradictions(args)
    request = _with_files(args, api, build_request(args, args.rest, render.warn), render)
    if literal := unreplaced(request.command, request.env):
        render.warn(Harmless.AS_ORIGINAL.note(literal))
    if args.each:
        return _run_each(args, api, request, render)
    if (args.attach or args.wait) and request.mode is Mode.DAEMON:
        render.warn(Harmless.ADVICE.note(_DAEMONS_REPEAT))
    if args.attach and inputs.has_waiting_data():
        render.warn(Harmless.AS_ORIGINAL.note(_NO_INPUT))
    request = replace(request, logs=request.logs or _WHILE_ATTACHED) if args.attach else request
    limit = None if args.timeout is None else float(length_of_time(args.timeout))
    if args.dry_run:
        return _dry_run(api, request, args.output, render)
    return _submit(args, api, request, render, limit)


def _run_each(args: argparse.Namespace, api: Api, request: SubmitRequest, render: Renderer) -> Exit:
    from swarmlet.cli.admin.workloads import run_each  # noqa: PLC0415 - for this option alone
    from swarmlet.client import each  # noqa: PLC0415 - as above

    if args.dry_run or request.mode not in {None, Mode.BATCH} or request.replicas != 1:
        detail = (
            "--each runs one task on each node, now: it takes no other mode, count, schedule or --dry-run"
        )
        raise usage_error(detail, "remove that option")
    return run_each.report(each.begin_on_nodes(api, request), args, api, render)


def _with_files(
    args: argparse.Namespace, api: Api, request: SubmitRequest, render: Renderer
) -> SubmitRequest:
    """Return a request with the program and the files that the options name; upload them, unless dry."""
    send = not args.dry_run
    if args.python is not None:
        version = args.python_version or ""
        return programs.with_script(
            api, request, args.python, args.file, args.requirements, render, python_version=version, send=send
        )
    if args.file or args.source:
        return programs.with_files(api, request, args.source, args.file, send=send)
    return request


def _submit(
    args: argparse.Namespace, api: Api, request: SubmitRequest, render: Renderer, limit: float | None
) -> Exit | int:
    """Submit a workload, wait as long as the options ask, and return the exit code."""
    item = api.workloads.submit(request)
    if args.attach or args.wait:  # these end with the exit code of the workload
        check_open(api, item, render, is_new=False)
    missing = programs.unbrought_file(request)
    if args.attach:
        return _attached(api, item, request, render, limit, missing=missing)
    item = _followed(args, api, item, render, limit, may_miss_file=bool(missing))
    _refuse_unstarted(item, request, render)
    _advise_of_file(item, missing, render)
    if args.wait or item.state is WorkloadState.FAILED:
        then = f"; next: {wait.why_failed(item)}" if item.state is WorkloadState.FAILED else ""
        render.say(_outcome(item) + then)
        return wait.exit_code_of(item) if args.wait else Exit.FAILED
    return check_open(api, item, render, is_new=True)


def _dry_run(api: Api, request: SubmitRequest, output: str, render: Renderer) -> Exit:
    from swarmlet.cli.admin.workloads.deploy import report_dry_run  # noqa: PLC0415 - for this option alone

    view = api.deployments.dry_run(request)
    return report_dry_run(view, output, render)


def _followed(  # noqa: PLR0913 - a workload, the options, and how long to wait
    args: argparse.Namespace,
    api: Api,
    item: WorkloadView,
    render: Renderer,
    limit_s: float | None,
    *,
    may_miss_file: bool,
) -> WorkloadView:
    """Wait for a workload as long as the options ask, and print its name whatever ends the wait."""
    try:
        if args.wait:
            item = wait.until_over(api, item, render, limit_s)
        elif args.detach:
            wait.delay_reporter(api, render)(item)
        else:
            item = wait.until_placed(api, item, render, limit_s)
            item = wait.after_first_moments(api, item) if may_miss_file else item
    except KeyboardInterrupt:
        _show_submitted(item, args.output, render)
        render.say(f"{item.name} keeps running; to stop it: stratoswarm stop {item.name}")
        raise
    except SwarmletError:
        _show_submitted(item, args.output, render)  # the cluster accepted it, so print its name
        raise
    _show_submitted(item, args.output, render)
    return item


def _interrupt_on_signals() -> None:
    """Treat a cancelled job and a closed terminal as Ctrl-C, so that the workload ends with this command."""
    for number in filter(None, (signal.SIGTERM, getattr(signal, "SIGHUP", None))):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)


def _refuse_contradictions(args: argparse.Namespace) -> None:
    if args.node:
        raise usage_error(
            "--node requires --like", f"to choose the node, use  --constraint name=={args.node}"
        )
    if args.no_deps or args.no_tty:
        raise usage_error(
            "--no-deps and --no-tty require --like", "stratoswarm run --like APP/SERVICE -- COMMAND"
        )
    waits = "--attach" if args.attach else "--wait" if args.wait else ""
    if waits and args.schedule is not None:
        detail = f"{waits} waits for the workload to finish, and a scheduled workload never does"
        raise usage_error(detail, f"remove {waits}; stratoswarm ps  shows the next run")
    if args.attach and (args.detach or args.output != "table"):
        other = "--detach" if args.detach else "--output"
        raise usage_error(
            f"--attach prints the workload's output, so it cannot be combined with {other}",
            "remove one of them",
        )


def _attached(  # noqa: PLR0913 - as _followed
    api: Api,
    item: WorkloadView,
    request: SubmitRequest,
    render: Renderer,
    limit_s: float | None,
    *,
    missing: str,
) -> Exit | int:
    """Show a workload's output, and return its exit code; stop it when nobody wants the output any more."""
    from swarmlet.cli.admin.workloads.attach import Attachment  # noqa: PLC0415 - loads threads

    attachment = Attachment(api, render)
    try:
        item = wait.until_over(api, item, render, limit_s, attachment.observe)
    except (KeyboardInterrupt, ReaderGoneError) as cause:
        api.workloads.stop(item.workload_id)
        render.say(f"{item.name} is stopping")
        if isinstance(cause, KeyboardInterrupt):  # for its last words; another Ctrl-C ends the wait
            attachment.finish(item.spec.stop_grace_s + _LAST_WORDS_S)
        raise
    _refuse_unstarted(item, request, render)
    attachment.finish()
    _advise_of_file(item, missing, render)
    if item.state is not WorkloadState.SUCCEEDED:
        render.say(_outcome(item))
    return wait.exit_code_of(item)


def _refuse_unstarted(item: WorkloadView, request: SubmitRequest, render: Renderer) -> None:
    """Raise the error of a workload that failed without having run; its program may have stayed here."""
    if unstarted := wait.not_started(item):
        if program := programs.unbrought_file(request, is_program=True):
            render.say(programs.how_to_bring(program, is_program=True))
        raise unstarted


def _advise_of_file(item: WorkloadView, missing: str, render: Renderer) -> None:
    """Say how to bring the file of this machine that a failed workload named."""
    if missing and item.state is WorkloadState.FAILED:
        render.say(programs.how_to_bring(missing))


def _show_submitted(item: WorkloadView, output: str, render: Renderer) -> None:
    if output == "json":
        render.emit(item, "json", table=lambda _wide: ([], []), names=list)
    else:
        render.out(item.name)


def _outcome(item: WorkloadView) -> str:
    return f"{item.name} {item.state}" + (f": {item.reason}" if item.reason else "")
