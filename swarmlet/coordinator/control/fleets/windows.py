"""Tells when the update window of a fleet opens on one device, by that device's own clock."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.host import time_zones
from swarmlet.coordinator.scheduling.updates.update_window import Wait, wait_for_hours
from swarmlet.coordinator.state.devices import DeviceView

#: The label that gives a node another time zone than its system has.
ZONE_LABEL: Final = "timezone"


def check_zone(view: DeviceView) -> str:
    """Return why the label of a device does not tell when its window opens."""
    zone = view.node.labels.get(ZONE_LABEL) if view.fleet.settings.update.window else None
    problem = time_zones.unknown(zone) if zone else None
    return f"its label {ZONE_LABEL} is wrong: {problem[0]}; {problem[1]}" if problem else ""


def find_wait(view: DeviceView, now_ms: int) -> Wait | None:
    """Return until when a device has to wait for its window; ``None`` if it may switch now."""
    if not (hours := view.fleet.settings.update.window):
        return None
    agent = view.agent_of(view.node.node_uid)
    for zone in filter(None, (view.node.labels.get(ZONE_LABEL), agent.zone)):
        if not time_zones.unknown(zone):
            return wait_for_hours(hours, zone, time_zones.shifts_of(zone, now_ms), now_ms)
    return wait_for_hours(hours, "local time", ((0, agent.offset_s),), now_ms)
