"""Runs a command for several names; the failure of one does not stop the others."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from swarmlet.cli.render import Renderer
from swarmlet.errors import Code, Exit, SwarmletError


def with_each(names: Sequence[str], act: Callable[[str], None], render: Renderer) -> Exit:
    """Call ``act`` for each name, and print of each failure that nothing about its name was changed.

    Raises:
        SwarmletError: The only name failed, or the coordinator does not answer for the first one.
    """
    code = Exit.DONE
    for position, name in enumerate(names):
        try:
            act(name)
        except SwarmletError as failure:
            is_away = failure.code == Code.COORDINATOR_NOT_RUNNING
            if len(names) == 1 or (is_away and position == 0):
                raise
            code = render.fail(failure, about=name)
            if is_away:
                break
    return code
