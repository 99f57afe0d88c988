"""Backs up the devices of a fleet, each into a file of its own."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from swarmlet.client import fleets
from swarmlet.client.api import Api
from swarmlet.client.reporter import Reporter
from swarmlet.client.transport import riding
from swarmlet.errors import Code, SwarmletError, error, retold
from swarmlet.model.backups import BackupRequest
from swarmlet.model.fleets import DeviceState, at_node
from swarmlet.model.names import few

#: The devices that send their data to a host folder at the same time.
_AT_ONCE: Final = 8
_PAUSE_S: Final = 0.1
_NAMED: Final = 5


class FleetBackup(NamedTuple):
    """The devices of ``app`` that are backed up, those that were offline, and why others have failed."""

    app: str
    done: list[str]
    offline: list[str]
    failed: dict[str, str]

    def __str__(self) -> str:
        """Return the result in one sentence."""
        total = len(self.done) + len(self.offline) + len(self.failed)
        parts = [f"{len(self.done)} of {total} device{'s are' if total != 1 else ' is'} backed up"]
        if self.offline:
            parts.append(f"{few(self.offline, _NAMED)} {'are' if self.offline[1:] else 'is'} offline")
        for reason in [*dict.fromkeys(self.failed.values())][:_NAMED]:
            names = [name for name, why in self.failed.items() if why == reason]
            parts.append(f"{few(names, _NAMED)}: {reason}")
        return "; ".join(parts)

    def refuse_partial(self) -> None:
        """Raise ``SWL-576`` unless every device is backed up."""
        if missing := [*self.offline, *self.failed]:
            raise error(
                Code.TRANSFER_FAILED,
                detail=f"{few(missing, _NAMED)} of {self.app} {'are' if missing[1:] else 'is'} not backed up",
                so_far="the backups of the other devices are whole",
                instead=f"back up one device later with  --where name=={missing[0]},  or add  --partial",
            )


def _begin(api: Api, app: str, where: Sequence[str]) -> tuple[FleetBackup, list[str]]:
    """Return the result before any backup, and the devices that are connected."""
    rows = sorted(fleets.fetch_all(api, app, where).devices, key=lambda row: row.node)
    offline = [row.node for row in rows if row.state is DeviceState.OFFLINE]
    return FleetBackup(app, [], offline, {}), [
        row.node for row in rows if row.state is not DeviceState.OFFLINE
    ]


def back_up_each(api: Api, app: str, where: Sequence[str], back_up: Callable[[str], object]) -> FleetBackup:
    """Back up one device after the other with a function that takes a name such as ``kiosk@shop1``."""
    result, nodes = _begin(api, app, where)
    for node in nodes:
        try:
            back_up(at_node(app, node))
        except SwarmletError as failure:
            _note_failure(result, node, failure)
        else:
            result.done.append(node)
    return result


def back_up_into(
    api: Api, app: str, where: Sequence[str], request: BackupRequest, reporter: Reporter
) -> FleetBackup:
    """Back up the devices of a fleet into a host folder, several at a time."""
    result, nodes = _begin(api, app, where)
    waiting, running = deque(nodes), dict[str, str]()
    while waiting or running:
        while waiting and len(running) < _AT_ONCE:
            node = waiting.popleft()
            try:
                running[api.volumes.back_up(at_node(app, node), request).items[0].id] = node
            except SwarmletError as failure:
                _note_failure(result, node, failure)
        time.sleep(_PAUSE_S)
        for node, ending in _list_ended(api, running, reporter):
            if ending:
                _note_failure(result, node, ending)
            else:
                result.done.append(node)
                reporter.say(f"{node} is backed up")
    return result


def _list_ended(
    api: Api, running: dict[str, str], reporter: Reporter
) -> Iterable[tuple[str, SwarmletError | None]]:
    """Take the jobs that have ended out of ``running``; yield the node and the failure of each."""
    jobs = {job.id: job for job in riding(api.volumes.transfers, reporter.say)().items}
    for key in [key for key in running if key not in jobs or jobs[key].ended]:
        node = running.pop(key)
        if key not in jobs:
            yield node, error(Code.TRANSFER_FORGOTTEN, name=f"the backup of {node}")
        else:
            yield node, retold(jobs[key].code, jobs[key].fields) if jobs[key].code else None
            for warning in jobs[key].warnings:
                reporter.warn(warning)


def _note_failure(result: FleetBackup, node: str, failure: SwarmletError) -> None:
    if failure.code == Code.USAGE:  # it is the same for all devices
        raise failure
    result.failed[node] = str(failure.fields.get("detail") or failure.what)
