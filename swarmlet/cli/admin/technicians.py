"""Asks before a restricted user gets into the devices of fleets, which have secrets of the whole cluster."""

from __future__ import annotations

from swarmlet.cli.output.confirm import agree
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.model.names import few


def confirm_exec(name: str, scope: str, api: Api, render: Renderer) -> None:
    """Ask for consent if ``--exec`` on the nodes with a label leads into a fleet.

    Raises:
        SwarmletError: As :func:`agree`.
    """
    items, where = api.workloads.list().items, ["label." + scope.replace("=", "==", 1)]
    apps = {one.spec.app for one in items if one.is_fleet}
    if not (apps := {app for app in apps if api.fleets.get(app, limit=0, where=where).total}):
        return
    shared = {one.name for one in api.secrets.list().items}
    secrets = {secret.name for one in items if one.spec.app in apps for secret in one.spec.secrets} & shared
    central = {one.spec.app or one.spec.name for one in items if not one.is_fleet and one.spec.ports}
    gains = [
        f"the variables that all devices of {few(sorted(apps), 5)} share",
        *([f"the secrets {', '.join(sorted(secrets))}"] if secrets else []),
        *([f"the services that those devices reach, such as {few(sorted(central), 5)}"] if central else []),
    ]
    warning = f"with  --exec,  {name} gets {'; '.join(gains)}"
    agree(warning, f"{warning}; continue", "leave  --exec  out", api, render)
