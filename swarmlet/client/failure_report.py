"""Makes one error of all that has failed in the deployment of an app, with the log lines that explain it."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from swarmlet.client.api import Api
from swarmlet.client.progress import Ended, find_running
from swarmlet.errors import Code, Exit, SwarmletError, error
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few, to_node_name
from swarmlet.model.rollout import describe_running
from swarmlet.model.states import AssignmentState
from swarmlet.model.text import printable
from swarmlet.model.views import AssignmentView

_LOG_LINES, _LONGEST_LINE = 10, 300
#: Most workloads that an error names for one reason.
_NAMED: Final = 5
_COLOUR: Final = re.compile(r"\x1b\[[0-9;:]*m")


def report_failures(api: Api, failed: Iterable[Ended]) -> Iterator[Ended]:
    """Yield one result for each app, and for each failed workload that has no app."""
    by_app = defaultdict[str, list[Ended]](list)
    for one in failed:
        by_app[one.item.spec.app or one.item.workload_id].append(one)
    for results in by_app.values():
        main = join_failures(results)
        if main.failure and (logs := _fetch_logs(api, main)):
            main.failure.fields |= {"logs": logs, "logs_of": main.item.spec.full_name}
        yield main


def join_failures(results: Sequence[Ended]) -> Ended:
    """Return the failed workload of an app that explains the others, with one error for all of them."""
    blamed = {_find_blamed(one) for one in results}
    # The others only wait for one of these, or were rolled back with the deployment.
    causes = [one for one in results if not _find_blamed(one)]
    causes = [one for one in causes if one.item.spec.own_name in blamed or not _was_removed(one)]
    causes = causes or [max(results, key=lambda one: _find_failed_replica(one) is not None)]
    main = max(causes, key=lambda one: (_is_failure(one), one.failure.exit_code if one.failure else 0))
    if main.failure is None:
        return main
    fields = dict(main.failure.fields)
    if main.failure.code == Code.UPDATE_FAILED:
        fields |= _describe_knock_ons(main, [one for one in results if one not in causes], fields)
    others = [one.failure for one in causes if one is not main and one.failure]
    lines = [f"{other.code}: {other.what}; next: {other.next}" for other in others[:_NAMED]]
    lines += [f"{len(others) - _NAMED} more workloads; see  stratoswarm ps"] * (len(others) > _NAMED)
    if lines:
        fields["also"] = "\n".join(map(printable, lines))
    return main._replace(failure=error(main.failure.code, **fields))


def _is_failure(result: Ended) -> bool:
    """Return whether a workload has failed, and not only taken too long."""
    return result.failure is not None and result.failure.exit_code is not Exit.TIMED_OUT


def _has_gone_back(result: Ended) -> bool:
    return result.item.version < result.told.version


def _was_removed(result: Ended) -> bool:
    """Return whether the rollback of a deployment has stopped a workload that the deployment had added."""
    return cause_of(result.item).kind == CauseKind.ROLLED_BACK


def _find_blamed(result: Ended) -> str:
    """Return the name of the other service that made a workload fail; an empty text if there is none."""
    item = result.item
    other = cause_of(item.update if item.update and _has_gone_back(result) else item).other
    return other and (to_node_name(other) or other)


def _describe_knock_ons(main: Ended, others: Sequence[Ended], fields: dict[str, str]) -> dict[str, str]:
    """Return the fields of ``SWL-515`` that say what the failure of ``main`` did to the rest of its app."""
    item, serves, changed = main.item, fields["serves"], dict[str, str]()
    reverted = [one for one in others if _has_gone_back(one)]
    update = next((one.item.update for one in reverted if _find_blamed(one) == item.spec.own_name), None)
    if not _has_gone_back(main) and (update or _was_removed(main)):
        # A job or a new service has no version to go back to; the services that do say what stays new.
        reason = update.reason if update else cause_of(item).fields.get("failure", item.reason)
        changed, serves = {"subject": f"the deployment of {item.spec.app}", "reason": reason}, ""
    if _was_removed(main) and _find_failed_replica(main):
        changed["look"] = f"stratoswarm logs {item.spec.full_name}"
    unnamed = () if update or _has_gone_back(main) else others  # an update's reason names the stopped ones
    removed = sorted(one.item.spec.full_name for one in (main, *unnamed) if _was_removed(one))
    waiting = sorted(one.item.spec.full_name for one in others if not (one in reverted or _was_removed(one)))
    parts = (
        serves,
        describe_running([find_running(one.item) for one in reverted]),
        removed and f"{few(removed, _NAMED)} {'were' if removed[1:] else 'was'} stopped",
        waiting and f"{few(waiting, _NAMED)} cannot start",
    )
    return changed | {"serves": "; ".join(part for part in parts if isinstance(part, str) and part)}


def _find_failed_replica(result: Ended) -> AssignmentView | None:
    """Return the replica of the deployed version that has run, and whose logs best explain its failure."""

    def has_failed(one: AssignmentView) -> bool:
        return bool(one.restarts) or one.state is AssignmentState.FAILED

    replicas = (one for one in result.item.assignments if one.version == result.told.version)
    ran = (
        one
        for one in replicas
        if one.restarts or one.exit_code is not None or one.state is AssignmentState.RUNNING
    )
    best = max(ran, key=lambda one: (has_failed(one), one.node_state is NodeState.READY), default=None)
    return None if best is None or (_was_removed(result) and not has_failed(best)) else best


def _fetch_logs(api: Api, result: Ended) -> str:
    """Return the last log lines of a failed workload as plain text; an empty text if none can be read."""
    replica = _find_failed_replica(result)
    if result.failure is None or result.failure.code != Code.UPDATE_FAILED or replica is None:
        return ""
    if replica.node_state is not NodeState.READY or _find_blamed(result):
        return ""
    query = {"tail": str(_LOG_LINES), "replica": str(replica.replica)}
    query |= {"previous": "true"} if _has_gone_back(result) else {}
    try:
        output = b"".join(api.workloads.logs(result.item.workload_id, **query))
    except SwarmletError:  # the failure matters more, and its hint leads to the logs
        return ""
    lines = _COLOUR.sub("", output.decode(errors="replace")).rstrip().splitlines()[-_LOG_LINES:]
    return "\n".join(printable(line.expandtabs(), _LONGEST_LINE) for line in lines)
