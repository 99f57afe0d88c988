"""Lets devices fetch the images of their next changes, each at the speed of its own line.

The results are only in memory: the next coordinator asks again, and a node with the images answers at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from swarmlet.coordinator.apps.records import Order, Target
from swarmlet.coordinator.apps.targets import list_keys
from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.control.fleets import safety_copies
from swarmlet.coordinator.nodes.image_requests import FetchedImage, fetch_image, remove_images
from swarmlet.coordinator.scheduling.replica_steps import ImageKey
from swarmlet.coordinator.scheduling.updates.image_fetches import RETRY_MOST_S, RETRY_S, fetch_version
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.model.records import InstanceId
from swarmlet.model.steps import all_images
from swarmlet.model.workload import WorkloadSpec, for_node, image_of
from swarmlet.system.open_files import most_downloads

#: Seconds for which a device counts as having its images while it waits; its owner may remove them.
_FRESH_S: Final = 900.0
#: Seconds until a device tries its backup again, at first.
_BACKUP_RETRY_S: Final = 30.0


@dataclass(slots=True)
class Errand:
    """The images of one order on one device.

    Attributes:
        order: That order.
        serial: That of the device's record when the change was planned.
        rollout: The number of the fleet's rollout then; a user who deploys again has them fetched again.
        fetched_s: When the device was found to have all of them, on the boot clock.
        failure: Why it has not got one, or could not back itself up.
        needs_backup: Whether it has yet to back itself up.
    """

    order: Order
    serial: int
    rollout: int
    task: asyncio.Task[None] | None = None
    fetched_s: float | None = None
    failure: str = ""
    needs_backup: bool = False


class DeviceImages:
    """The errands of all devices, by their instances; ``tasks`` owns their tasks."""

    def __init__(self, services: Services, tasks: asyncio.TaskGroup) -> None:
        self._services, self._tasks = services, tasks
        self._errands: dict[InstanceId, Errand] = {}
        self._turns = asyncio.Semaphore(most_downloads())

    def find(self, view: DeviceView, order: Order, *, needs_fresh: bool) -> Errand | None:
        """Return the errand for an order, unless it has to be begun."""
        errand = self._errands.get(view.instance.instance_id)
        key = order, view.device.serial, view.fleet.rollout.number
        if errand is None or (errand.order, errand.serial, errand.rollout) != key:
            return None
        is_stale = errand.fetched_s is not None and self._services.clock.boot() - errand.fetched_s > _FRESH_S
        return None if needs_fresh and is_stale else errand

    def begin(self, view: DeviceView, order: Order, starting: Sequence[Difference]) -> Errand:
        """Let a device fetch the images for some changes, in place of whatever it is fetching."""
        self.forget(view.instance.instance_id)
        errand = Errand(order, view.device.serial, view.fleet.rollout.number)
        errand.needs_backup = safety_copies.is_needed(view, starting)
        node_uid = view.device.node_uid
        wanted = [
            (ImageKey(row.workload_id if row else "", 0, node_uid), spec) for _, spec, row, _ in starting
        ]
        errand.task = self._tasks.create_task(self._fetch(node_uid, errand, wanted))
        self._errands[view.instance.instance_id] = errand
        return errand

    def back_up(self, view: DeviceView, errand: Errand) -> None:
        """Let a device that has its images back itself up, unless it does so already."""
        errand.task = errand.task or self._tasks.create_task(self._back_up(view, errand))

    async def _back_up(self, view: DeviceView, errand: Errand) -> None:
        pause_s = _BACKUP_RETRY_S
        while failure := await safety_copies.back_up(self._services, view):
            errand.failure = (
                f"it cannot back itself up before the update: {failure}; to go without, add"
                "  x-backup: {before_deploy: false}"
            )
            view.standings.touch_node(view.device.node_uid)
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, _FRESH_S)
        errand.failure, errand.needs_backup, errand.fetched_s = "", False, self._services.clock.boot()
        view.standings.touch_node(view.device.node_uid)

    def forget(self, instance_id: InstanceId) -> None:
        """End the errand of a device, if it has one."""
        if (errand := self._errands.pop(instance_id, None)) and errand.task:
            errand.task.cancel()

    async def _fetch(
        self, node_uid: str, errand: Errand, wanted: Sequence[tuple[ImageKey, WorkloadSpec]]
    ) -> None:
        """Ask until the device has all images, or will never get one."""
        services, pause_s = self._services, RETRY_S
        fetch = partial(fetch_image, services.members)
        while True:
            image = FetchedImage()
            for key, spec in wanted:
                async with self._turns:
                    image = await fetch_version(services.cluster, fetch, key, spec)
                if image.failure:
                    errand.failure = f"{spec.own_name}: {image.failure.what}"
                    break
            else:
                errand.failure, errand.fetched_s, errand.task = "", services.clock.boot(), None
            services.cluster.standings.touch_node(node_uid)
            if not (image.failure and image.may_pass):
                return
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, RETRY_MOST_S)

    def remove_older(self, view: DeviceView) -> None:
        """Let a device whose change has succeeded remove the fleet's images, except those of both sides."""
        device, apps = view.device, view.apps

        def list_images(*targets: Target) -> set[str]:
            keys = {key for target in targets for key in list_keys(view.app.app_id, target)}
            specs = (for_node(one.record.spec) for one in filter(None, map(apps.definitions.get, keys)))
            return {image_of(image) for spec in specs for image in all_images(spec)}

        if device.attempt is None or device.attempt.before.target == device.given.target:
            return
        sides = device.given.target, device.attempt.before.target
        others = [one.target for one in view.app.revisions if one.target not in sides]
        if others and (older := list_images(*others) - list_images(*sides)):
            self._tasks.create_task(
                remove_images(self._services.members, device.node_uid, tuple(sorted(older)))
            )
