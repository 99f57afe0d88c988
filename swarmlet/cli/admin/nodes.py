"""``stratoswarm nodes ...``."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from typing import TypeVar

from swarmlet.cli.numbers import age, gigabytes, instant, percent_of
from swarmlet.cli.output import listing, tables
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import CommaList, Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model.brief_views import NodeRow, Page
from swarmlet.model.gpus import spoken
from swarmlet.model.interpreter import explained, library, words
from swarmlet.model.membership import RETURNED, Availability, NodeState
from swarmlet.model.names import few
from swarmlet.model.profile import UNENFORCED
from swarmlet.model.requests import AvailabilityRequest, LabelsRequest, ReadmitRequest, RenameRequest
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState
from swarmlet.model.views import AssignmentView, NodeView

_View = TypeVar("_View")
#: Modes of workloads that a drained node still finishes.
_TO_THEIR_END = frozenset({Mode.BATCH, Mode.CRON})

_NODES = listing.ItemKind(
    lambda api: api.nodes.page,
    "NodeList",
    Page[NodeRow],
    lambda items, wide: tables.nodes(items, wide=wide),
    lambda node: node.name,
)


def add_ls(parser: Parser) -> None:
    """Add the options of ``nodes ls``."""
    add_common(parser)
    parser.add_argument(
        "--all", "-a", action="store_true", help="also show nodes that left or were removed or replaced"
    )
    parser.add_argument(
        "--watch",
        "-w",
        action="store_true",
        help="keep refreshing the list as it changes",
    )
    parser.add_argument(
        "--where",
        action="append",
        default=[],
        metavar="KEY==VALUE",
        help="show only nodes that match: room==lab, arch==arm64, class!=datacenter, name==shop-* (repeat"
        " for more)",
    )
    add_output(parser)
    parser.set_defaults(run=ls)


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List nodes."""
    query = {"all": "true"} if args.all else {}
    if args.where:
        query["where"] = ",".join(args.where)
    has_nodes = listing.show(_NODES, args, api, render, **query)
    if not has_nodes and args.output in ("table", "wide"):
        hint = "no node has joined yet; next: stratoswarm cluster create-join-token"
        render.say("no node matches; to see all: stratoswarm nodes ls" if args.where else hint)
    return Exit.DONE


def add_inspect(parser: Parser) -> None:
    """Add the options of ``nodes inspect``."""
    add_common(parser)
    parser.add_argument("node", help="the name or ID (a unique prefix is enough)")
    add_output(parser)
    parser.set_defaults(run=inspect)


def inspect(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show one node: its state, since when and why, its hardware, and what the cluster may run there."""
    node = api.nodes.get(args.node)
    if args.output in ("table", "wide"):
        for label, value in _facts(node):
            render.out(f"{label + ':':<14}{value}")
        from swarmlet.cli.output import legends  # noqa: PLC0415 - most listings need none

        legends.explain(render, tables.words_in(node.state, node.reason))
    else:
        render.emit(node, args.output, table=lambda _wide: ([], []), names=lambda: [node.name])
    return Exit.DONE


def _facts(node: NodeView) -> list[tuple[str, str]]:
    hardware = node.profile.hardware
    temperature = "-" if node.temperature_c is None else f"{node.temperature_c:.0f} C"
    facts = [
        ("name", node.name),
        ("uid", node.node_uid),
        ("state", f"{node.state} since {instant(node.since_ms)} ({node.reason or 'no reason given'})"),
        ("next", node.next_step),
        ("availability", node.availability),
        ("health", node.health or "-"),
        ("class", f"{node.node_class}: {', '.join(node.suitability)}"),
        ("because", node.class_reason),
        (
            "hardware",
            (
                f"{hardware.cpu_model or 'unknown architecture'}, {node.arch or '-'}, "
                f"{hardware.device_type or '-'}"
            ),
        ),
        ("cpu", percent_of(node.cpu_permille, node.cpu_cores)),
        ("memory", gigabytes(node.memory_used, node.memory_total)),
        ("temperature", temperature),
        ("limits", ", ".join(f"{key}={value:g}" for key, value in sorted(node.limits.items())) or "-"),
        ("allowed", ", ".join(node.capabilities) or "only processes, not docker, gpu or device"),
        ("enforced", _enforced(node)),
        ("metadata", _metadata(node)),
        ("containers", _engine(node)),
        ("gpus", _gpus(node)),
        ("python", _python(node)),
        ("devices", _lent(node, folders=False) or "none for workloads"),
        ("folders", _lent(node, folders=True)),
        ("labels", ", ".join(f"{key}={value}" for key, value in sorted(node.labels.items())) or "-"),
        ("address", node.seen),
        ("heartbeat", f"{age(node.heartbeat_age_ms)} ago" if node.heartbeat_age_ms is not None else "-"),
        ("peers", _peers(node)),
        ("joined", _joined(node)),
        ("certificate", f"{node.certificate_serial} until {instant(node.certificate_expires_ms)}"),
        ("version", node.version),
        ("behind", f"{node.behind}; next: stratoswarm nodes update {node.name}" if node.behind else ""),
    ]
    return [(label, value) for label, value in facts if value]


def _metadata(node: NodeView) -> str:
    """Return who reaches the metadata service of a node in a cloud, which has its user data and its role."""
    if not node.profile.cloud:
        return ""
    if node.profile.enforcement.network == UNENFORCED:
        return "the cloud's metadata service is open to all workloads (docs/guides/clouds.md)"
    return "the cloud's metadata service is blocked for workloads without cloud_metadata"


def _python(node: NodeView) -> str:
    closed, glibc = node.profile.python_closed, library(node.profile.glibc or "")
    if closed:
        return f"not available: {explained(closed)}"
    own = words(node.profile.python)
    return own if own.endswith(glibc) else f"{own}; the machine has {glibc}"


def _engine(node: NodeView) -> str:
    engine, other = node.profile.container_engine, node.profile.container_architecture
    if node.engine_fix:
        return (
            f"the agent has no permission to use {engine or 'the container engine'}; next: {node.engine_fix}"
        )
    return f"{engine}, for {other}" if engine and other else engine or "no container engine is reachable"


def _gpus(node: NodeView) -> str:
    gpus = node.profile.gpus or ()
    closed = "" if "gpu" in node.capabilities or not gpus else "; the node's join token did not allow gpu"
    return f"{spoken(gpus)}{closed}"


def _joined(node: NodeView) -> str:
    if node.token == RETURNED:
        return f"after the restored backup was made; reconnected {instant(node.joined_ms)}"
    by = f" with token {node.token[:12]}" if node.token else ""
    return f"{instant(node.joined_ms)}{by}"


def _peers(node: NodeView) -> str:
    mesh = node.mesh
    if mesh is None:
        return "-"
    trip = "" if mesh.rtt_ms is None else f", {mesh.rtt_ms:.1f} ms from the coordinator"
    reached = "" if mesh.udp else "; not reachable over UDP"
    note = f" ({mesh.note})" if mesh.note else ""
    return f"{mesh.state} for {age(mesh.age_ms)} at {mesh.address}{trip}{reached}{note}"


def _lent(node: NodeView, *, folders: bool) -> str:
    """Return the devices or the folders that the owner lends."""
    return ", ".join(
        f"{lent.name} ({lent.trouble or lent.path})" if lent.trouble or lent.path else lent.name
        for lent in node.profile.devices
        if bool(lent.path) is folders
    )


def _enforced(node: NodeView) -> str:
    enforcement = node.profile.enforcement
    return ", ".join(f"{name} {getattr(enforcement, name)}" for name in type(enforcement).__struct_fields__)


def add_rtt(parser: Parser) -> None:
    """Add the options of ``nodes rtt``."""
    add_common(parser)
    parser.add_argument("node", help="the node to measure from: its name or ID (a unique prefix is enough)")
    parser.add_argument("other", help="the node to measure the round-trip time to")
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=rtt)


def rtt(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show how one node sees another: its state by gossip and the round trip between them."""
    view = api.nodes.round_trip(args.node, args.other)
    trip = "-" if view.rtt_ms is None else f"{view.rtt_ms:.2f} ms"
    row = [view.node, view.to, view.state or "unknown", trip]
    render.emit(view, args.output, table=lambda _wide: (["NODE", "TO", "STATE", "RTT"], [row]), names=list)
    if view.rtt_ms is None:
        render.say(
            "the node has not measured the round-trip time yet: it probes another node about every second"
        )
    return Exit.DONE


def add_rm(parser: Parser) -> None:
    """Add the options of ``nodes rm``."""
    add_common(parser)
    parser.add_argument("node", nargs="+", help="the node's full name, or a prefix of its id")
    parser.add_argument(
        "--block",
        action="store_true",
        help="also block the device from joining again, until you run  stratoswarm nodes allow",
    )
    _add_leave_volumes(parser)
    parser.set_defaults(run=rm)


def _add_leave_volumes(parser: Parser) -> None:
    parser.add_argument(
        "--leave-volumes",
        action="store_true",
        help="leave the volumes on the node; their workloads start on other nodes with empty volumes",
    )


def rm(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove nodes: their certificates are refused from now on and their work ends."""
    return with_each(args.node, lambda name: _remove(name, args, api, render), render)


def _remove(name: str, args: argparse.Namespace, api: Api, render: Renderer) -> None:
    node = api.nodes.remove(name, block=args.block, leave_volumes=args.leave_volumes)
    render.out(node.name)
    render.say(f"removed {node.name}; the cluster refuses its certificate from now on")
    if node.profile.volumes:
        names = ", ".join(one.folder or f"{one.name} of {one.workload}" for one in node.profile.volumes[:5])
        render.warn(
            f"these volumes stay on the node's disk: {names}. If the node joins again, their workloads "
            "reuse them, unless they have newer data elsewhere"
        )
    if node.shared_secrets:
        render.warn(
            f"{node.name} has had these secrets of the cluster: {', '.join(node.shared_secrets)}. If it is in"
            f" other hands now, change them:  stratoswarm secret set {node.shared_secrets[0]}  or, for"
            " one that a Compose file reads from a file, change that file and deploy"
        )
    if args.block:
        render.say(
            "the device is blocked from joining again; to unblock it: stratoswarm nodes allow "
            f"{node.node_uid[:8]}"
        )


def add_allow(parser: Parser) -> None:
    """Add the options of ``nodes allow``."""
    add_common(parser)
    parser.add_argument("node", help="id or name of the removed node")
    parser.set_defaults(run=allow)


def allow(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Allow the hardware of a removed node to join again, with a new token."""
    node = api.nodes.allow(args.node)
    render.out(node.name)
    render.say(f"the device {node.name} can join again, with a new join token")
    return Exit.DONE


def add_readmit(parser: Parser) -> None:
    """Add the options of ``nodes readmit``."""
    add_common(parser)
    parser.add_argument("node", help="the name or ID (a unique prefix is enough)")
    parser.add_argument(
        "--allow",
        action=CommaList,
        default="",
        metavar="LIST",
        help="additional permissions for the node, comma separated: gpu, docker, device, root, ports,"
        " host-network, net-admin",
    )
    parser.set_defaults(run=readmit)


def readmit(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Allow a device that was away for too long to renew its certificate, or allow its node more."""
    allow = tuple(word.strip() for word in args.allow.split(",") if word.strip())
    node = api.nodes.readmit(args.node, ReadmitRequest(allow=allow))
    render.out(node.name)
    granted = [name for name in node.capabilities if name != "exec"]
    allowed = f"; the node now has these permissions: {', '.join(granted)}" if allow and granted else ""
    render.say(f"{node.name} {readmitted(node.state)}{allowed}")
    if "exec" in allow:
        advice = error(Code.EXEC_NOT_ALLOWED, node=node.name).next
        render.warn(f"only the owner of {node.name} can allow exec; next: {advice}")
    if "docker" in allow and node.engine_fix:
        render.warn(f"the agent on {node.name} may not use its container engine yet; next: {node.engine_fix}")
    return Exit.DONE


def readmitted(state: NodeState) -> str:
    """Return what a readmission means for a node in ``state``, as the end of a sentence."""
    if state is NodeState.READY:
        return "is already connected"
    return "can reconnect without a token; if its agent is running, the node reconnects within about a minute"


def add_rename(parser: Parser) -> None:
    """Add the options of ``nodes rename``."""
    add_common(parser)
    parser.add_argument("node", metavar="OLD", help="the name or ID (a unique prefix is enough)")
    parser.add_argument(
        "name", metavar="NEW", help="the new name: lowercase letters and digits, with hyphens between them"
    )
    _add_yes(parser)
    parser.set_defaults(run=rename)


def rename(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Give a node another name."""
    # By its id: a request that is sent again must find the node, which has its new name by then.
    node_uid = api.nodes.get(args.node).node_uid
    node = _with_consent(
        lambda: api.nodes.rename(node_uid, RenameRequest(name=args.name, stop_apps=args.yes)),
        args,
        api,
        render,
    )
    render.out(node.name)
    render.say(f"{node.was} is now {node.name}")
    if node.workloads:
        render.warn(
            "the rename changes where these workloads can run, because they refer to the node as "
            f"{node.was} or {node.name}: {', '.join(node.workloads)}; deploy them with the right name, or "
            f"undo the rename:  stratoswarm nodes rename {node.name} {node.was}"
        )
    return Exit.DONE


def add_label(parser: Parser) -> None:
    """Add the options of ``nodes label``."""
    add_common(parser)
    parser.add_argument("node", help="the name or ID (a unique prefix is enough)")
    parser.add_argument("labels", nargs="+", metavar="KEY=VALUE", help="set a label; KEY- removes it")
    _add_yes(parser)
    parser.set_defaults(run=label)


def _add_yes(parser: Parser) -> None:
    parser.add_argument(
        "--yes", "-y", action="store_true", help="do not ask before a fleet stops on the node"
    )


def _with_consent(change: Callable[[], _View], args: argparse.Namespace, api: Api, render: Renderer) -> _View:
    """Make a change of a node, which reads ``args.yes``; ask first if it would stop a fleet there."""
    try:
        return change()
    except SwarmletError as refusal:
        if not (stops := refusal.fields.get("stops")):
            raise
    from swarmlet.cli.output.confirm import agree  # noqa: PLC0415 - listings load as little as they can

    what = f"{stops} on {args.node}, and keep the data"
    agree(f"this would stop {what}", f"stop {what}", f"stratoswarm ps --node {args.node}", api, render)
    args.yes = True
    return change()


def label(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Set and remove labels."""
    changes = parse_labels(args.labels)
    node = _with_consent(
        lambda: api.nodes.label(args.node, LabelsRequest(labels=changes, stop_apps=args.yes)),
        args,
        api,
        render,
    )
    render.out(node.name)
    shown = ", ".join(f"{key}={value}" for key, value in sorted(node.labels.items()))
    render.say(f"{node.name} now has {shown or 'no labels'}")
    if node.misplaced:
        render.warn(
            f"{few(node.misplaced, 5)} will stay on {node.name}, which no longer meets the constraints;"
            " to change that, run  stratoswarm migrate NAME --to NODE  or  stratoswarm stop NAME"
        )
    return Exit.DONE


def parse_labels(words: list[str]) -> dict[str, str | None]:
    """Return ``KEY=VALUE`` and ``KEY-`` words as changes; the coordinator checks keys and values.

    Raises:
        SwarmletError: ``SWL-400`` for a word of neither form.
    """
    changes: dict[str, str | None] = {}
    for word in words:
        key, equals, value = word.partition("=")
        removed = not equals and word.endswith("-")
        key = key[:-1] if removed else key
        if not (equals or removed):
            detail = f"{word[:40]!r} is not KEY=VALUE or KEY-"
            raise usage_error(detail, "stratoswarm nodes label NODE zone=garden")
        changes[key] = None if removed else value
    return changes


def add_availability(parser: Parser, wanted: str) -> None:
    """Add the options of ``nodes cordon|drain|uncordon``."""
    add_common(parser)
    parser.add_argument("node", nargs="+", help="the name or ID (a unique prefix is enough)")
    parser.set_defaults(run=set_availability, wanted=Availability(wanted), leave_volumes=False)
    if wanted == Availability.DRAINING:
        _add_leave_volumes(parser)


def set_availability(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Set whether nodes accept new work."""

    def set_one(name: str) -> None:
        if args.wanted is Availability.DRAINING and not args.leave_volumes:
            _move_volumes(name, api, render)
        request = AvailabilityRequest(availability=args.wanted, leave_volumes=args.leave_volumes)
        node = api.nodes.set_availability(name, request)
        render.out(node.name)
        notice = node.profile.cloud.notice if node.profile.cloud else ""
        why = f"; the node has received an interruption notice: {notice}" if notice else ""
        render.say(f"{node.name} is {node.availability}{why}")
        if args.wanted is Availability.DRAINING and (unfinished := _unfinished_work(api, node)):
            render.say(
                f"these workloads stay on the node until their task or run finishes: {', '.join(unfinished)}"
            )

    code = with_each(args.node, set_one, render)
    if args.wanted is not Availability.ACTIVE and not _takes_work(api):
        render.warn(
            "no node accepts new workloads now, so workloads that need a node will wait; to undo this, run"
            "  stratoswarm nodes uncordon NODE"
        )
    return code


def _move_volumes(node: str, api: Api, render: Renderer) -> None:
    """Move the work that has volumes on a node to other nodes, with its data."""
    from swarmlet.client import transfers  # noqa: PLC0415 - other commands on nodes need none of it

    if job := transfers.begin_move(api, node):
        render.say(transfers.follow(api, render, job).stage)


def _unfinished_work(api: Api, node: NodeView) -> list[str]:
    """Return the names of workloads that a drained node still finishes."""
    workloads = (workload for workload in api.workloads.list().items if workload.spec.mode in _TO_THEIR_END)
    return [
        workload.name
        for workload in workloads
        if any(_runs_on(node, assignment) for assignment in workload.assignments)
    ]


def _runs_on(node: NodeView, assignment: AssignmentView) -> bool:
    return assignment.node_uid == node.node_uid and assignment.state is AssignmentState.RUNNING


def _takes_work(api: Api) -> bool:
    """Return whether any node accepts new work."""
    nodes = api.nodes.list().items
    return any(node.state is NodeState.READY and node.availability is Availability.ACTIVE for node in nodes)
