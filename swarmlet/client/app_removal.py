"""Removes an application, and with consent its volumes."""

from __future__ import annotations

from functools import partial

from swarmlet.client import transfers, wait
from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, SwarmletError, usage_error
from swarmlet.model.names import to_node_name
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.volume_list import VolumeView


def volumes_of(api: Api, name: str) -> list[VolumeView]:
    """Return the volumes of an application, or of the workload of this name that has none."""
    items = api.volumes.list().items
    of_app = [one for one in items if one.app and one.app in {name, to_node_name(name)}]
    return of_app or [one for one in items if not one.app and one.workload == name]


def remove(api: Api, name: str, reporter: Reporter, *, with_volumes: bool) -> list[VolumeView]:
    """Remove an application once it has ended, and return its volumes that stay.

    Raises:
        SwarmletError: There is no such application, it does not end, or a volume cannot be removed.
    """
    if name == OFFSITE_APP and api.offsite.get().on:
        raise usage_error(
            f"{name} is the built-in app for off-site copies, and cannot be removed directly",
            "to turn off-site copies off:  stratoswarm offsite off",
        )
    if with_volumes:
        transfers.follow(api, reporter, api.deployments.remove_with_volumes(name).items[0])
        return []
    removed = api.deployments.remove(name)
    for change in removed.items:
        fetch = partial(api.workloads.get, change.workload_id)
        limit = fetch().spec.stop_grace_s + wait.PLACE_S
        wait_until(fetch, wait.is_over, timeout_s=limit, late=partial(wait.late, limit), say=reporter.say)
    try:
        names = {change.name for change in removed.items}
        listed = (one for one in api.volumes.list().items if one.app == removed.app)
        return [one for one in listed if one.app or one.workload in names]
    except SwarmletError as refusal:
        if refusal.code != Code.OUTSIDE_THE_SCOPE:
            raise
        return []
