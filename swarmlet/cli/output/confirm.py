"""Asks for consent before a change that nobody can undo."""

from __future__ import annotations

import sys

from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import usage_error


def agree(consequence: str, question: str, otherwise: str, api: Api, render: Renderer) -> None:
    """Ask a question, which names the cluster unless it is the cluster of this machine.

    Args:
        consequence: The result of the change, for the error where there is no terminal.
        question: The same as a question, without its mark.
        otherwise: The command to advise after a no.
        api: The cluster.
        render: Asks the question.

    Raises:
        SwarmletError: ``SWL-400``: there is no terminal, or the answer is no.
    """
    where = f" in the context {api.context}" if api.context else ""
    if not sys.stdin.isatty():
        raise usage_error(consequence + where, "add  --yes  to confirm")
    answer = render.ask(f"{question}{where} ? [y/N] ")
    if answer.strip().lower() not in {"y", "yes"}:
        raise usage_error("cancelled, because you did not confirm", otherwise)
