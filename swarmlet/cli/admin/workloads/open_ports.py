"""Shows which published ports did not open after ``run`` and ``deploy``."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.deploy import ports
from swarmlet.errors import Exit
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.views import WorkloadView


def check_accepted(api: Api, changes: Iterable[ChangeView], render: Renderer) -> Exit:
    """Report the published ports that did not open, for a deployment that is not followed."""
    kept = (change for change in changes if change.change not in {Change.GONE, Change.REMOVE})
    items = (api.workloads.get(change.workload_id) for change in kept)
    return max((check_open(api, item, render, is_new=False) for item in items), default=Exit.DONE)


def check_open(api: Api, item: WorkloadView, render: Renderer, *, is_new: bool) -> Exit:
    """Report the published ports of a workload that did not open; of a new one also the addresses."""
    failure = ports.not_open(api, item, render, is_new=is_new)
    return Exit.DONE if failure is None else render.fail(failure)
