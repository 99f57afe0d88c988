"""Runs the agent as a process: reads its token, changes to its user, finds its cluster, runs, and ends."""

from __future__ import annotations

import asyncio
import contextlib
import gc
from collections.abc import Coroutine
from typing import Any, Final, NamedTuple

from msgspec import structs

from swarmlet._native import Token, harden
from swarmlet.agent.app import run_agent
from swarmlet.agent.connection.updater import PROGRAM, has_updates, open_interpreter, store_in, trusted_keys
from swarmlet.agent.host import startup
from swarmlet.agent.options import Options, Search, TokenSource
from swarmlet.agent.threads import end_within
from swarmlet.config.node_settings import Config
from swarmlet.errors import SwarmletError
from swarmlet.identity.store import Vault
from swarmlet.join.steps import Steps
from swarmlet.system import open_files
from swarmlet.updates.parent import RESTART, Parent

#: Seconds that threads which still write to the disk get at the end of the agent.
_LAST_S: Final = 2.0


class Start(NamedTuple):
    """The arguments of an agent's process.

    Args:
        config: Checked settings.
        token: Returns the join token, if there is one.
        options: How to start.
        in_file: Whether the token is in a file; a typed token is read only when it is needed.
        search: How to look for the cluster first. Without a token, the cluster that answers is asked for
            admission.
        offered: Returns an ephemeral token that was given, without a wait or an error.
    """

    config: Config
    token: TokenSource
    options: Options
    in_file: bool = False
    search: Search | None = None
    offered: TokenSource = lambda: None


def run_process(start: Start, steps: Steps) -> int:
    """Run the agent until it ends; return its exit code.

    The order matters: a token's file may belong to root, so it is read before the process changes to the
    agent's user; data from the network is read after that.

    Raises:
        SwarmletError: As :func:`swarmlet.agent.app.run_agent`, and when no user or cluster could be found.
    """
    config, token, options, in_file, search, offered = start
    harden()  # before this process, and the one that searches, has a token
    user = startup.credentials(config)
    options = options._replace(offered=offered())
    # A member needs no other token.
    is_new = bool(user or search) and startup.needs_token(config, reset_identity=options.reset_identity)
    join_token = token() if is_new and search else None
    if is_new and in_file and not search:
        token = read_now(token)
    if user is not None:
        options = options._replace(notes=startup.take_ownership(config, user))
        for note in options.notes:
            steps.warn(note)
    if not options.once and has_updates(config.data_dir):
        _start_newest(config)
        open_interpreter(config.data_dir)
    options = options._replace(parent=Parent.of_this_process())
    if search is None:
        return asyncio.run(
            _to_its_end(run_agent(config, token, steps=steps, options=options), options.parent)
        )
    from swarmlet.agent.connection.cluster_search import find  # noqa: PLC0415 - most starts do not need it

    address, ask = find(config, join_token, search, steps, is_new=is_new)
    config, options = structs.replace(config, cluster=address), options._replace(ask=ask)
    return asyncio.run(
        _to_its_end(run_agent(config, lambda: join_token, steps=steps, options=options), options.parent)
    )


def _start_newest(config: Config) -> None:
    """Become the newest version that came as an update, if this device is a member and there is one."""
    from swarmlet.updates.handover import hand_over  # noqa: PLC0415 - most starts do not need it

    with contextlib.suppress(SwarmletError):  # the agent tells what is wrong with its identity
        if credentials := Vault(config.data_dir).load():
            hand_over(store_in(config.data_dir), trusted_keys(config, credentials.memory))


async def _to_its_end(agent: Coroutine[Any, Any, int], parent: Parent) -> int:
    gc.freeze()  # loaded modules stay in memory, and the collector need not check them again
    open_files.raise_limit()
    code = await agent
    if code == RESTART:
        from swarmlet.updates.handover import restart  # noqa: PLC0415 - once for each update

        restart(PROGRAM, parent)
    end_within(_LAST_S, code)
    return code


def read_now(token: TokenSource) -> TokenSource:
    """Read a token while this process may; return a function that returns it, or raises its error, once."""
    results: list[Token | SwarmletError | None] = []
    try:
        results.append(token())
    except SwarmletError as failure:
        results.append(failure)

    def give() -> Token | None:
        result = results.pop() if results else None
        if isinstance(result, SwarmletError):
            raise result
        return result

    return give
