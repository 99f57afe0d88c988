"""A fleet, as programs use it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from swarmlet.client import each, fleet_backups, fleets, on_node
from swarmlet.client.api import Api
from swarmlet.client.arguments import checked
from swarmlet.client.log_reporter import LogReporter
from swarmlet.client.workload import Workload
from swarmlet.model.backups import BackupRequest
from swarmlet.model.fleets import DeviceRow, FleetView, PinRequest, at_node
from swarmlet.model.requests import OneOffRequest
from swarmlet.model.versions import AppRollbackRequest


class Fleet:
    """An app that runs on each of many devices. :meth:`~swarmlet.Swarm.fleet` returns one.

    Methods that wait for a rollout raise :class:`~swarmlet.WorkError` if it fails.

    Attributes:
        name: The name of the app.
    """

    def __init__(self, api: Api, name: str) -> None:
        self._api, self._reporter, self.name = api, LogReporter(), api.fleets.get(name, limit=0).app

    def __repr__(self) -> str:
        return f"<Fleet {self.name}>"

    @checked
    def status(self, *, where: Sequence[str] = ()) -> FleetView:
        """Return the rollout with every device, or with those that meet conditions such as ``ring==test``."""
        return fleets.fetch_all(self._api, self.name, _listed(where))

    @checked
    def wait(self, *, timeout: float | None = None) -> FleetView:
        """Return the status once no device is about to change."""
        fleets.follow(self._api, self.name, self._reporter, timeout)
        return self.status()

    @checked
    def pause(self) -> FleetView:
        """Admit no further device to the rollout."""
        self._api.fleets.pause(self.name)
        return self.status()

    @checked
    def resume(self, *, wait: bool = True) -> FleetView:
        """Let the rollout reach all devices: after the test devices, a pause or a failure."""
        self._api.fleets.resume(self.name)
        return self.wait() if wait else self.status()

    @checked
    def roll_back(self, *, revision: int | None = None, wait: bool = True) -> FleetView:
        """Undo the last deployment on all devices, or give them a ``revision``."""
        self._api.deployments.roll_back(self.name, AppRollbackRequest(revision=revision))
        return self.wait() if wait else self.status()

    @checked
    def pin(self, node: str, *, revision: int = 0, previous: bool = False) -> DeviceRow | None:
        """Keep a device at its own, its ``previous`` or another ``revision``; return it once it has that."""
        self._api.fleets.pin(self.name, node, PinRequest(revision=revision, is_previous=previous))
        return fleets.follow_device(self._api, node, self._reporter).fleets.get(self.name)

    @checked
    def unpin(self, node: str) -> DeviceRow | None:
        """Let a pinned device follow the fleet again; return it once it has."""
        self._api.fleets.unpin(self.name, node)
        return fleets.follow_device(self._api, node, self._reporter).fleets.get(self.name)

    @checked
    def workload(self, service: str, *, node: str) -> Workload:
        """Return one service on one device, for its logs, commands and files."""
        return Workload(self._api, self._api.workloads.get(at_node(f"{self.name}/{service}", node)))

    @checked
    def restart(self, *, node: str) -> None:
        """Restart all services on one device."""
        self._change("restart", node)

    @checked
    def stop(self, *, node: str) -> None:
        """Stop the app on one device, which then gets no update until :meth:`start`."""
        self._change("stop", node)

    @checked
    def start(self, *, node: str) -> None:
        """Start what was stopped on one device."""
        self._change("start", node)

    def _change(self, action: on_node.Action, node: str) -> None:
        changes = on_node.change(self._api, action, self.name, node, is_app=True)
        on_node.follow(self._api, changes, node, self._reporter)

    @checked
    def run_each(
        self,
        service: str,
        command: Sequence[str],
        *,
        env: Mapping[str, str] | None = None,
        where: Sequence[str] = (),
        timeout: float | None = None,
    ) -> each.Tasks:
        """Run a command as a service would on each device; return once all that are connected have ended."""
        request = OneOffRequest(command=(*_listed(command),), env={**(env or {})})
        tasks = each.begin_like(self._api, f"{self.name}/{service}", request, _listed(where))
        return each.wait_for(self._api, tasks, self._reporter, timeout)

    @checked
    def back_up(
        self, *, folder: str, node: str = "", keep: int = 0, where: Sequence[str] = ()
    ) -> fleet_backups.FleetBackup:
        """Back up each connected device into a host folder; the result names those that are left out."""
        request = BackupRequest(folder=folder, node=node, keep=keep)
        return fleet_backups.back_up_into(self._api, self.name, _listed(where), request, self._reporter)


def _listed(words: Sequence[str]) -> Sequence[str]:
    return (words,) if isinstance(words, str) else words
