"""The commands about fleets: the status of a rollout, pins, and the variables of a node."""

from __future__ import annotations

import argparse

from swarmlet.cli.numbers import age, whole
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client import fleets
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.fleets import TROUBLED, DeviceRow, FleetView, PinRequest, VariablesRequest
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Harmless


def show_status(view: FleetView, output: str, render: Renderer) -> None:
    """Print how far the rollout of a fleet has got, and the devices that the view has."""
    if output == "json":
        render.emit(view, "json", table=lambda _wide: ([], []), names=list)
        return
    render.out(fleets.summarize(view).removeprefix("is "))
    if view.reverted:
        render.out(f"revision {view.reverted} was rolled back: {view.failure}")
    elif view.failure:
        render.out(f"the rollout has stopped: {view.failure}")
    now_ms = SystemClock().wall_ms()
    if view.devices:
        rows = ([row.node, str(row.revision or "-"), _describe(row, now_ms)] for row in view.devices)
        render.table(["NODE", "REVISION", "STATE"], rows)
    if view.omitted:
        render.say(f"and {view.omitted} more; to list every device, add  --all")
    if step := fleets.advise(view):
        render.say(f"next: {step}")


def _describe(row: DeviceRow, now_ms: int) -> str:
    text = fleets.describe_device(row)
    return (
        text.replace("offline", f"offline for {age(now_ms - row.offline_ms)}", 1) if row.offline_ms else text
    )


def show_revisions(fleet: FleetView, output: str, api: Api, render: Renderer) -> Exit:
    """List the revisions of a fleet, the newest first, with the number of devices that run each."""
    listed, now_ms = api.deployments.revisions(fleet.app), SystemClock().wall_ms()
    rows = [
        [
            str(one.revision),
            f"{age(now_ms - one.at_ms)} ago" if one.at_ms else "-",
            one.by or "-",
            str(fleet.revisions.get(one.revision, 0)),
            ", ".join(part.service for part in one.parts) or "-",
            f"failed: {one.failure}" if one.failure else "current" if one.is_current else "-",
        ]
        for one in listed.items
    ]
    headers = ["REVISION", "DEPLOYED", "BY", "DEVICES", "CHANGES", "RESULT"]
    render.emit(listed, output, table=lambda _wide: (headers, rows), names=list)
    if rows[1:] and output == "table":
        render.say(f"to roll back: stratoswarm rollback {fleet.app} --to REVISION")
    return Exit.DONE


def add_pin(parser: Parser) -> None:
    """Add the options of ``update pin``."""
    add_unpin(parser)
    parser.add_argument(
        "--to", type=whole, default=0, metavar="N", help="the revision (default: the one that the device has)"
    )
    parser.set_defaults(run=pin)


def add_unpin(parser: Parser) -> None:
    """Add the options of ``update unpin``."""
    add_common(parser)
    parser.add_argument("app", metavar="APP", help="the fleet")
    parser.add_argument("--node", required=True, metavar="NODE", help="the device")
    parser.add_argument(
        "--detach", "-d", action="store_true", help="do not wait until the device has changed"
    )
    parser.set_defaults(run=unpin)


def pin(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Keep one device of a fleet at a revision."""
    app = api.fleets.pin(args.app, args.node, PinRequest(revision=args.to)).app
    return report_pin(app, args.node, api, render, waits=not args.detach)


def unpin(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Let a pinned device follow its fleet again."""
    return report_pin(
        api.fleets.unpin(args.app, args.node).app, args.node, api, render, waits=not args.detach
    )


def report_pin(app: str, node: str, api: Api, render: Renderer, *, waits: bool) -> Exit:
    """Print what a device runs after a change of its pin."""
    row = fleets.follow_device(api, node, render, waits=waits).fleets.get(app)
    if row is None:
        render.out(f"{node} does not match {app} now; the change holds when it does")
        return Exit.DONE
    render.out(
        f"{row.node} is pinned to revision {row.pin}" if row.pin else f"{row.node} follows {app} again"
    )
    return _report_device(app, row, render)


def _report_device(app: str, row: DeviceRow, render: Renderer) -> Exit:
    state = _describe(row, SystemClock().wall_ms())
    if row.state not in TROUBLED:
        render.say(f"{app} on {row.node} has revision {row.revision or '-'}: {state}")
        return Exit.DONE
    serves, look = f"it has revision {row.revision or '-'}", f"stratoswarm logs --app {app} --node {row.node}"
    return render.fail(
        error(Code.UPDATE_FAILED, subject=f"{app} on {row.node}", reason=state, serves=serves, look=look)
    )


def add_set(parser: Parser) -> None:
    """Add the options of ``nodes set``."""
    add_common(parser)
    parser.epilog = "A fleet names its variables under  x-fleet: variables,  and uses them as  ${NAME}."
    parser.add_argument("node", help="the name or ID (a unique prefix is enough)")
    parser.add_argument(
        "variables",
        nargs="*",
        metavar="NAME=VALUE",
        help="set a variable; NAME- removes it. Without any, list them",
    )
    add_output(parser, ("table", "json"))
    parser.set_defaults(run=set_variables)


def set_variables(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Set, remove and list the variables of a node."""
    changes = dict(map(_parse_variable, args.variables))
    view = (
        api.fleets.set_variables(args.node, VariablesRequest(variables=changes))
        if changes
        else api.fleets.values(args.node)
    )
    rows = [*map(list, view.variables.items()), *([name, "(secret)"] for name in view.secrets)]
    render.emit(view, args.output, table=lambda _wide: (["NAME", "VALUE"], rows), names=list)
    used = {app: api.fleets.get(app, limit=0).settings.variables for app in view.fleets if changes}
    if users := [app for app, names in used.items() if changes.keys() & {*names}]:
        render.say(f"the services of {few(users, 5)} that use a changed variable restart on {view.node}")
    unused = [
        name for name, value in changes.items() if value and all(name not in one for one in used.values())
    ]
    if used and unused:
        known = few(sorted({name for names in used.values() for name in names}), 8) or "none"
        text = f"no fleet on {view.node} has the variable {few(unused, 5)}; they have {known}"
        render.warn(Harmless.NO_EFFECT.note(text))
    return Exit.DONE


def _parse_variable(word: str) -> tuple[str, str | None]:
    name, equals, value = word.partition("=")
    if not (equals or word.endswith("-")):
        raise usage_error(f"{word[:40]!r} is not NAME=VALUE or NAME-", "stratoswarm nodes set NODE STORE=114")
    return (name, value) if equals else (name[:-1], None)
