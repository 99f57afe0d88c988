"""``restart``, ``stop`` and ``start`` with ``--node``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.render import Renderer
from swarmlet.client import on_node
from swarmlet.client.api import Api
from swarmlet.errors import Exit, NotFoundError

HELP: Final = "only on this node: one device of a fleet, or the replica of a daemon there"
_DONE: Final = {"restart": "restarted", "stop": "stopped", "start": "started"}


def change_on_node(  # noqa: PLR0913 - the parts of three command lines
    action: on_node.Action,
    names: Sequence[str],
    node: str,
    api: Api,
    render: Renderer,
    *,
    apps: Sequence[str] = (),
    waits: bool = True,
    limit_s: float | None = None,
) -> Exit:
    """Change some workloads and apps on one node."""

    def change(name: str) -> None:
        try:
            changes = on_node.change(api, action, name, node, is_app=name in apps)
        except NotFoundError as unknown:
            if not unknown.fields.get("app"):
                raise
            changes = on_node.change(api, action, name, node, is_app=True)
        if waits:
            on_node.follow(api, changes, node, render, limit_s)
        render.out(name)
        render.say(f"{name} is {_DONE[action] if changes else 'unchanged'} on {node}")

    return with_each([*names, *apps], change, render)
