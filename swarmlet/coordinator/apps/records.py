"""Defines what the cluster stores of an app. Values only."""

from __future__ import annotations

import msgspec

from swarmlet.model.records import InstanceId
from swarmlet.model.requests import AppSource


class App(msgspec.Struct, frozen=True):
    """An app, for as long as it has a workload or data.

    Attributes:
        app_id: Never used again, also if a later app gets the same name.
        name: What users call it.
        names: The name on nodes of each service. Nodes find volumes by it, and it belongs to one app.
        source: The project that it was last deployed from, if the client knew one.
    """

    app_id: str
    name: str
    names: dict[str, str] = {}
    source: AppSource | None = None


class Instance(msgspec.Struct, frozen=True):
    """One copy of an app, with workloads and data of its own. An ordinary app has one.

    Attributes:
        instance_id: The first instance of an app has the app's id.
        app_id: Its app.
        workloads: The id of the latest workload of each service, whether that runs, has ended or was dropped.
    """

    instance_id: InstanceId
    app_id: str
    workloads: dict[str, str] = {}
