"""Turns views into the rows of tables. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from swarmlet.cli.numbers import age, gigabytes, instant, percent_of
from swarmlet.model.brief_views import NodeRow, TokenRow, WorkloadRow, shown_state, shown_wanted
from swarmlet.model.causes import is_unseen
from swarmlet.model.membership import NodeState
from swarmlet.model.states import TERMINAL, AssignmentState, WorkloadState

if TYPE_CHECKING:
    from swarmlet.model.views import AssignmentView, AuditView, EventView, NodeView, TokenView, WorkloadView

#: Final states of replicas that leave nothing to inspect on their nodes.
_HOMELESS = frozenset({AssignmentState.LOST, AssignmentState.STOPPED})

#: Runs of a schedule that are shown.
_RUNS = 10
#: Nodes that a line names, unless the table is wide.
_NODES = 8

Table = tuple[Sequence[str], list[list[str]]]


def nodes(items: Sequence[NodeRow | NodeView], *, wide: bool) -> Table:
    """Return the node table; ``wide`` adds address, age, labels and the state's reason.

    While nodes are behind, a further column has the version that they lack.
    """
    headers = ["NAME", "STATUS", "CLASS", "ARCH", "CPU", "MEM", "TEMP", "WORK", "HEARTBEAT", "VERSION"]
    rows = [
        [
            node.name,
            status_of(node),
            node.node_class.lower(),
            node.arch or "-",
            percent_of(node.cpu_permille, node.cpu_cores),
            gigabytes(node.memory_used, node.memory_total),
            "-" if node.temperature_c is None else f"{node.temperature_c:.0f}C",
            str(node.workloads),
            age(node.heartbeat_age_ms),
            node.version,
        ]
        for node in items
    ]
    if wide:
        from swarmlet.model import cloud  # noqa: PLC0415 - ``ps`` does without

        has_clouds = any(cloud.PROVIDER in node.labels for node in items)
        headers += ["ADDRESS", "LABELS", "UID", *(["CLOUD", "INSTANCE"] if has_clouds else ()), "WHY"]
        for row, node in zip(rows, items, strict=True):
            in_columns = cloud.LABELS if cloud.PROVIDER in node.labels else ()
            own = (f"{key}={value}" for key, value in sorted(node.labels.items()) if key not in in_columns)
            row += [node.seen, ",".join(own) or "-", node.node_uid]
            if has_clouds:
                row += [cloud.summary(node.labels) or "-", node.labels.get("cloud.id", "-")]
            row.append(node.reason or "-")
    if any(node.behind for node in items):
        at = len(headers) - wide  # the reason has blanks, so it stays the last column
        headers.insert(at, "BEHIND")
        for row, node in zip(rows, items, strict=True):
            row.insert(at, node.behind or "-")
    return headers, rows


def status_of(node: NodeRow | NodeView) -> str:
    """Return a node's state, with its availability, its health problems, and its state among its peers."""
    from swarmlet.model.low_data import LONG_LEASE  # noqa: PLC0415

    words: list[str] = [node.state, *([] if node.availability == "active" else [node.availability])]
    words += node.ailments
    if node.mesh is not None and node.mesh.note:
        words.append("alive" if node.mesh.state == "alive" else "no-udp")
    if LONG_LEASE in node.labels and node.state not in {"left", "revoked"}:
        words.append("low-data")
    return ",".join(words)


def words_in(*texts: str) -> list[str]:
    """Return the words about nodes in states and reasons that ``legends.py`` explains."""
    return re.findall(r"\b(?:suspect|(?<!long-)lease|(?<!/)low-data)\b", " ".join(texts))


def events(items: Sequence[EventView]) -> Table:
    """Return the events."""
    headers = ["TIME", "FROM", "EVENT", "NODE", "DETAIL"]
    return headers, [
        [instant(event.at_ms), event.source, event.what, event.node or "-", event.detail or "-"]
        for event in items
    ]


def tokens(items: Sequence[TokenRow | TokenView]) -> Table:
    """Return the token table."""
    headers = ["ID", "STATE", "USES", "EXPIRES", "CLASSES", "ALLOW"]
    rows = [
        [
            token.jti[:12],
            token.state,
            f"{token.uses}/{token.max_uses}" + (" at a time" if token.ephemeral else ""),
            instant(token.expires_ms),
            ",".join(token.node_classes) or "any",
            ",".join(token.allow) or "-",
        ]
        for token in items
    ]
    return headers, rows


def wide_tokens(items: Sequence[TokenView]) -> Table:
    """Return the token table with whole ids, limits and the nodes that joined with each token."""
    headers, rows = tokens(items)
    for row, token in zip(rows, items, strict=True):
        names = ",".join(node.name for node in token.nodes)
        row[0] = token.jti
        row += [",".join(token.cidrs) or "any", token.name_pattern or "any", names or "-"]
        row.append(",".join(f"{key}={value}" for key, value in token.labels.items()) or "-")
        row.append("-" if token.replaces is None else token.replaces.name)
    return [*headers, "CIDR", "NAME", "NODES", "LABELS", "REPLACES"], rows


def workloads(
    items: Sequence[WorkloadRow | WorkloadView], now_ms: int, *, wide: bool, all_nodes: bool = False
) -> Table:
    """Return the workload table; ``wide`` adds the id and the image or command, and implies ``all_nodes``."""
    headers = ["NAME", "STATE", "REPLICAS", "NODES", "SINCE", "WHY"]
    rows = [
        [
            item.name,
            shown_state(item),
            f"{item.running + item.succeeded}/{shown_wanted(item)}",
            _some(sorted(_places(item), key=_by_number), None if wide or all_nodes else _NODES)
            or ("each device" if item.is_fleet else "-"),
            age(now_ms - item.since_ms),
            "; ".join(filter(None, (_restarts(item), item.reason))) or "-",
        ]
        for item in items
    ]
    if wide:
        headers += ["ID", "RUNS"]
        for row, item in zip(rows, items, strict=True):
            row += [item.workload_id, item.spec.image or " ".join(item.spec.command)]
    return headers, rows


def _restarts(item: WorkloadRow | WorkloadView) -> str:
    """Return how often the current replicas have restarted; a schedule counts each run as a restart."""
    count = sum(replica.restarts for replica in item.assignments if replica.state not in TERMINAL)
    return f"{count} restart{'s' * (count > 1)}" if count and item.spec.mode != "cron" else ""


def _by_number(name: str) -> str:
    """Return the key that sorts ``pi-2`` before ``pi-10``."""
    return re.sub(r"\d+", lambda digits: digits[0].zfill(20), name)


def _some(names: Sequence[str], most: int | None) -> str:
    """Return at most so many names and the number of the others, as one word."""
    shown = names[:most]
    return ",".join(shown) + (f",+{len(names) - len(shown)}" if len(shown) < len(names) else "")


def _places(item: WorkloadRow | WorkloadView) -> Iterable[str]:
    """Return the nodes where a workload runs or begins, or else the nodes where it finished by itself.

    A node that is down does not count: nobody knows what runs there.
    """
    live = [replica for replica in item.assignments if replica.state not in TERMINAL]
    replicas = live or [replica for replica in item.assignments if replica.state not in _HOMELESS]
    return dict.fromkeys(
        replica.node for replica in replicas if not live or replica.node_state != NodeState.DOWN
    )


def assignments(item: WorkloadView, now_ms: int) -> Table:
    """Return the replicas of one workload; a node reports a schedule as preparing between its runs."""
    is_cron = item.spec.mode == "cron"
    headers = ["REPLICA", "NODE", "STATE", "SINCE", "EXIT", "RESTARTS", "EPOCH", "VERSION", "WHY"]
    rows = [
        [
            str(replica.replica),
            replica.node,
            _state_of(replica, is_cron=is_cron),
            age(now_ms - replica.since_ms),
            "-" if replica.exit_code is None else str(replica.exit_code),
            "0" if is_cron else str(replica.restarts),
            str(replica.epoch),
            str(replica.version),
            _why(replica),
        ]
        for replica in item.assignments
    ]
    return headers, rows


def _state_of(replica: AssignmentView, *, is_cron: bool) -> str:
    if is_unseen(replica):
        return "unknown"
    return (
        WorkloadState.SCHEDULED if is_cron and replica.state is AssignmentState.PREPARING else replica.state
    )


def runs(item: WorkloadView) -> Table:
    """Return the last runs of a schedule, the newest first, wherever they were."""
    from swarmlet.model.cron import run_name  # noqa: PLC0415 - ``ps`` does without

    pairs = [(run, replica.node) for replica in item.assignments for run in replica.runs]
    pairs.sort(key=lambda pair: pair[0].due, reverse=True)
    return ["RUN", "NODE", "ENDED", "EXIT", "HOW"], [
        [
            run_name(run.due),
            node,
            instant(run.ended_ms),
            "-" if run.exit_code is None else str(run.exit_code),
            run.reason + (f" (the results of {run.lost} earlier runs are unknown)" if run.lost else ""),
        ]
        for run, node in pairs[:_RUNS]
    ]


def _why(replica: AssignmentView) -> str:
    """Return the reason for a replica's state; a running replica that is not healthy yet always has one."""
    if replica.healthy is False and replica.state is AssignmentState.RUNNING:
        return replica.reason or "not healthy yet"
    return replica.reason or "-"


def audit(items: Sequence[AuditView]) -> Table:
    """Return the audit lines."""
    headers = ["SEQ", "TIME", "ACTOR", "ACTION", "SUBJECT", "DETAIL"]
    return headers, [
        [
            str(record.sequence),
            instant(record.at_ms),
            record.actor,
            record.action,
            record.called or record.subject,
            record.detail + _again(record),
        ]
        for record in items
    ]


def _again(record: AuditView) -> str:
    """Return how often the action of a record was repeated; empty for a single one."""
    if record.times == 1:
        return ""
    place = f" from {record.last_seen}" if record.last_seen else ""
    return f" ({record.times:,} times, last {instant(record.last_ms)}{place})"
