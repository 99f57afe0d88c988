"""Runs the coordinator as a hardened process until a signal ends it."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import sys
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final, NoReturn

from swarmlet import signals
from swarmlet._native import harden
from swarmlet.clock import SystemClock
from swarmlet.config.cluster_settings import ClusterConfig
from swarmlet.config.load import Loaded
from swarmlet.coordinator.api.api_switch import ApiSwitch
from swarmlet.coordinator.api.https_setup import ApiWish
from swarmlet.coordinator.host import process_limits
from swarmlet.coordinator.host.addresses import ANY_IPV4, usual_bind
from swarmlet.coordinator.host.exit_reason import note_end
from swarmlet.coordinator.host.listeners import Flood, ListenOptions
from swarmlet.coordinator.host.tasks import leaves_of, wait_for_first, waits_of
from swarmlet.coordinator.http.certificates import Own
from swarmlet.coordinator.http.proxies import Proxies
from swarmlet.coordinator.startup import serve
from swarmlet.coordinator.updating.own_program import OwnProgram
from swarmlet.coordinator.wiring import CoordinatorConfig
from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model import coordinator_paths
from swarmlet.model.address import Address, parse_address
from swarmlet.model.coordinator_updates import PROGRAM
from swarmlet.system import installation, open_files
from swarmlet.updates.parent import Parent

#: Seconds for an orderly stop; container engines kill after ten.
_STOP_S: Final = 8.0

logger = logging.getLogger("swarmlet.coordinator.service")


def run_coordinator(loaded: Loaded[ClusterConfig], *, accept_clock: bool = False) -> int:
    """Run the coordinator with these settings until a signal ends it; return its exit code.

    Args:
        loaded: The settings.
        accept_clock: Whether to accept this machine's clock as right, whatever times the cluster recorded.

    Raises:
        SwarmletError: The coordinator cannot start, or its engine failed.
    """
    config = loaded.config
    directory = Path(config.data_dir).resolve()
    program = OwnProgram(
        directory, config.update_keys or installation.release_keys(), is_allowed=config.updates
    )
    if (directory / coordinator_paths.PROGRAMS).is_dir():
        _start_newest(program, directory)
    program.parent = Parent.of_this_process()
    # The process memory has the keys that sign certificates and tokens.
    missing = harden()
    if missing:
        logger.debug("this process could not be hardened", extra={"missing": missing})
    is_port_configured = loaded.chosen("port") and config.port != 0
    bind = config.bind if loaded.chosen("bind") else usual_bind()
    options = ListenOptions(bind, config.port, is_port_configured, config.second_port, config.advertise)
    coordinator_config = CoordinatorConfig(
        directory,
        options,
        flood=Flood(config.max_unproven, config.max_per_address),
        accept_clock=accept_clock,
        announce=config.announce,
        gossip_ms=config.gossip_ms,
        fetches_images=config.fetch_images,
        logs_bytes=config.max_logs_mb * 1_000_000,
        api=None if config.api is None else _api_at(config, parse_address(config.api)),
        api_switch=ApiSwitch(directory, partial(_api_at, config), loaded.chosen("api")),
        local_logins=config.local_logins,
        agents_dir=_agents_dir(config),
        program=program,
    )
    open_files.raise_limit()
    process_limits.spare()
    try:
        with contextlib.ExitStack() as cleanup, asyncio.Runner(loop_factory=_loop_factory()) as runner:
            is_update = runner.run(_until_ended(coordinator_config, cleanup))
    except BaseExceptionGroup as failures:
        raise _noted(directory, _first_of(failures)) from None
    except SwarmletError as failure:
        note_end(directory, failure)
        raise
    if is_update:
        _restart(program)
    return 0


def _noted(directory: Path, failure: BaseException) -> BaseException:
    if isinstance(failure, SwarmletError):
        note_end(directory, failure)
    return failure


def _restart(program: OwnProgram) -> NoReturn:
    from swarmlet.updates.handover import restart  # noqa: PLC0415 - once for each update

    sys.argv = [word for word in sys.argv if word != "--accept-clock"]  # it was meant for one start
    restart(PROGRAM, program.parent)


def _start_newest(program: OwnProgram, directory: Path) -> None:
    """Become the newest version that came as an update, after its trial if that is due."""
    from swarmlet.coordinator.group.rollback import go_back, keep_copy  # noqa: PLC0415 - most starts need none
    from swarmlet.updates.handover import Data, hand_over  # noqa: PLC0415 - likewise

    hand_over(program.store, program.keys, Data(partial(keep_copy, directory), partial(go_back, directory)))


def _agents_dir(config: ClusterConfig) -> Path:
    """Return the directory with the agents: beside the program, or where ``make install`` puts them."""
    if config.agents_dir is not None and not installation.is_update():  # an update brings its own
        return Path(config.agents_dir)
    program = installation.launcher()
    return Path(sys.prefix, "share/swarmlet/agents") if program is None else Path(program).parent


def _api_at(config: ClusterConfig, address: Address) -> ApiWish:
    """Return the options of the API for other machines at an address."""
    proxies = Proxies(config.api_proxy, config.api_proxy_header)
    if address.host == ANY_IPV4:  # all addresses, also of a machine that has IPv6 only
        address = address._replace(host=usual_bind())
    if config.api_cert is None or config.api_key is None:
        if config.api_cert != config.api_key:
            detail = "a certificate of your own needs both STRATOSWARM_API_CERT and STRATOSWARM_API_KEY"
            raise usage_error(detail, "set both variables, or neither")
        return ApiWish(address, proxies=proxies)
    return ApiWish(address, Own(Path(config.api_cert), Path(config.api_key)), proxies=proxies)


def _loop_factory() -> Callable[[], asyncio.AbstractEventLoop]:
    try:
        import uvloop  # noqa: PLC0415 - faster where it is installed
    except ImportError:
        return asyncio.new_event_loop
    return uvloop.new_event_loop


def _first_of(failures: BaseExceptionGroup[BaseException]) -> BaseException:
    """Return the failure to show: an error of the catalogue if there is one among the failures."""
    return next(leaves_of(failures.subgroup(SwarmletError) or failures))


async def _until_ended(config: CoordinatorConfig, cleanup: contextlib.ExitStack) -> bool:
    """Serve until a signal, the end of a parent that waits, or an update; return whether it is an update.

    From then on the process has a deadline, until ``cleanup`` is closed.
    """
    stop, told, program, loop = asyncio.Event(), asyncio.Event(), config.program, asyncio.get_running_loop()
    for number, react in signals.reactions(lambda _number: told.set()).items():
        loop.add_signal_handler(number, react, number)
    program.parent.watch(told.set)
    deadline = threading.Timer(_STOP_S, _end_now, (loop, told, program))
    cleanup.callback(deadline.cancel)

    async def stop_when_told() -> None:
        await wait_for_first(told.wait(), program.restart.wait())
        deadline.start()
        stop.set()

    cleanup.callback(loop.create_task(stop_when_told()).cancel)
    await serve(config, SystemClock(), stop)
    return not told.is_set()


def _end_now(loop: asyncio.AbstractEventLoop, told: asyncio.Event, program: OwnProgram) -> NoReturn:
    """End a coordinator that is still stopping; all that it has acknowledged is on disk."""
    extra = {"tasks": waits_of(asyncio.all_tasks(loop))}
    logger.error("the coordinator did not stop within %g s, and is exiting immediately", _STOP_S, extra=extra)
    if not told.is_set():
        _restart(program)
    sys.stderr.flush()
    os._exit(0)
