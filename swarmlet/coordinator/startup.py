"""Runs a coordinator until it is stopped: alone, or in a group."""

from __future__ import annotations

import asyncio

from swarmlet.clock import Clock
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.group.identity import read_own
from swarmlet.coordinator.host import lock
from swarmlet.coordinator.host.exit_reason import forget_end
from swarmlet.coordinator.host.listeners import ListenOptions
from swarmlet.coordinator.host.reach import follow_settings
from swarmlet.coordinator.leader import Means, decide
from swarmlet.coordinator.nodes.restore_fencing import RestoreFencing
from swarmlet.coordinator.service import Ending
from swarmlet.coordinator.store.reserve import RESERVE
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.wiring import CoordinatorConfig
from swarmlet.model import coordinator_paths
from swarmlet.model.notes import Note


async def serve(config: CoordinatorConfig, clock: Clock, stop: asyncio.Event) -> None:
    """Run a coordinator until ``stop`` is set.

    Raises:
        SwarmletError: ``SWL-601`` when no cluster was founded, ``SWL-624`` when it was restored elsewhere, or
            any error that prevents the start.
    """
    with lock.locked(config.directory):
        forget_end(config.directory)
        rank = RestoreFencing(config.directory, stop, clock.boot())
        rank.check()
        config = (_off_the_network(config) if rank.is_trial else _with_names(config))._replace(rank=rank)
        while not stop.is_set():
            identity = read_own(config.directory)
            if identity is None and await _alone(config, clock, stop) is not Ending.RESTART_IN_GROUP:
                continue
            from swarmlet.coordinator.group_startup import take_company, with_room  # noqa: PLC0415 - most are alone

            if identity is None:
                await take_company(config, clock)
            else:
                await with_room(config, clock, stop, identity)
        rank.check()


def _with_names(config: CoordinatorConfig) -> CoordinatorConfig:
    """Record the settings that a backup needs; return them with the DNS names of a restored cluster."""
    is_off = config.api_switch is not None and config.api_switch.is_set
    api = str(config.api.address) if config.api else "" if is_off else None
    advertise = follow_settings(config.directory, config.options.advertise, api)
    return config._replace(options=config.options._replace(advertise=advertise))


def _off_the_network(config: CoordinatorConfig) -> CoordinatorConfig:
    """Return the configuration of a trial, which no node of the living cluster can find."""
    options = ListenOptions("127.0.0.1", 0, asked=False, second=None, advertise=())
    why = "the cluster's nodes do not connect to this coordinator, and no port is published"
    note = Note("start:this is a trial of a backup", "this is a test restore of a backup", why)
    return config._replace(options=options, announce=False, api=None, api_switch=None, notes=(note,))


async def _alone(config: CoordinatorConfig, clock: Clock, stop: asyncio.Event) -> Ending:
    keys = Keys.open(config.directory)
    database = config.directory / coordinator_paths.DATABASE
    async with await Store.open(database, clock, keys.data, reserve=RESERVE) as store:
        return await decide(Means(config, clock, keys, store), stop.wait)
