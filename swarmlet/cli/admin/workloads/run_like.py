"""``stratoswarm run --like``: runs one command as a service would run, with this input and terminal."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from typing import Final

from swarmlet.cli.admin.workloads import run_each
from swarmlet.cli.admin.workloads.exec_command import converse, terminal_size
from swarmlet.cli.admin.workloads.run_request import environment_of
from swarmlet.cli.render import Renderer
from swarmlet.client import each, one_offs
from swarmlet.client.api import Api
from swarmlet.errors import usage_error
from swarmlet.manifests.compose import commands
from swarmlet.model.fleets import at_node
from swarmlet.model.requests import AttachRequest, OneOffRequest

#: The options of ``run`` that go with ``--like``, by their ``dest``.
_TAKEN: Final = frozenset({
    "attach", "container.entrypoint", "env", "env_file", "image", "like", "no_deps", "no_tty", "user", "wait",
    "each", "node",
})  # fmt: skip
_OF_EACH: Final = frozenset({"constraints", "detach", "timeout"})


def run_like(args: argparse.Namespace, api: Api, render: Renderer, options: list[argparse.Action]) -> int:
    """Run the command and return its exit code; ``options`` are those of ``run``."""
    for option in options:
        is_taken = option.dest in _TAKEN or (args.each and option.dest in _OF_EACH)
        if not is_taken and getattr(args, option.dest) != option.default:
            detail = (
                f"{option.option_strings[0]} cannot be combined with --like, which takes that setting"
                " from the service"
            )
            raise usage_error(
                detail,
                "remove the option; only --env, --env-file, --user and --entrypoint can override the "
                "service's settings",
            )
    has_terminal = sys.stdin.isatty() and sys.stdout.isatty() and not args.no_tty
    request = OneOffRequest(
        command=(*filter(None, [args.image]), *args.rest),
        entrypoint=_words(getattr(args, "container.entrypoint") or ()),
        env=environment_of(args, render.warn),
        user=args.user,
        terminal=has_terminal,
        no_deps=args.no_deps,
    )
    if args.each:
        where = [*(args.constraints or ()), *([f"name=={args.node}"] if args.node else [])]
        return run_each.report(each.begin_like(api, args.like, request, where), args, api, render)
    with one_offs.created(api, at_node(args.like, args.node), request, render) as item:
        size = terminal_size() if has_terminal else None
        joined = api.workloads.attach(item.workload_id, AttachRequest(terminal=size))
        return converse(joined, item.name, api, render, tty=has_terminal, interactive=True)


def _words(entrypoint: Sequence[str]) -> tuple[str, ...]:
    """Return the words of ``--entrypoint``, which ``docker compose run`` splits, unlike ``docker run``."""
    try:
        return tuple(word for text in entrypoint for word in commands.split(text).words)
    except ValueError as wrong:
        raise usage_error(
            f"--entrypoint cannot be read: {wrong}", "--entrypoint \"sh -c 'echo x'\""
        ) from None
