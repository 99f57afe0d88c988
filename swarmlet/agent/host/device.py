"""Reads the properties of the device at the agent's start."""

from __future__ import annotations

import asyncio
import random
import threading
from concurrent.futures import Future
from typing import NamedTuple

from swarmlet.agent.host.engine_watch import EngineWatch
from swarmlet.clock import Clock, ClusterTime, boot_id
from swarmlet.config import sharing
from swarmlet.config.node_settings import Config
from swarmlet.hardware.engine import EngineView, find_engine
from swarmlet.hardware.probe import probe
from swarmlet.identity.store import Birth
from swarmlet.model.profile import Profile


class Device(NamedTuple):
    """The device's profile, the id of this boot, its clocks, and its container engine."""

    profile: Profile
    boot_id: str
    clock: Clock
    cluster_time: ClusterTime
    engine: EngineWatch

    def birth(self, jti: bytes) -> Birth:
        """Return the facts of a join of this device with the token of this id."""
        return Birth(jti, self.boot_id, self.profile.fingerprint, self.profile.marks or ())


async def read_device(config: Config, clock: Clock) -> Device:
    """Read the profile and the boot id of this device; cluster time is still unknown."""
    engine: Future[EngineView] = Future()

    def ask() -> None:  # an engine takes longer to answer than all files take to read
        try:
            engine.set_result(find_engine(config.docker_host))
        except BaseException as fault:  # noqa: BLE001 - the other thread raises it
            engine.set_exception(fault)

    def read() -> Device:
        allowed = sharing.in_effect(config)
        hardware = probe(
            node_name=config.node_name,
            data_dir=config.data_dir,
            found=engine.result,
            listed=config.devices,
            folders=allowed.folders,
            cloud=config.cloud,
        )
        boot = boot_id() or f"unknown-{random.getrandbits(64):016x}"
        watch = EngineWatch(config.docker_host, engine.result(), privileged=allowed.privileged)
        return Device(hardware, boot, clock, ClusterTime(clock), watch)

    threading.Thread(target=ask, name="engine", daemon=True).start()
    return await asyncio.to_thread(read)
