"""Creates objects that several commands of the agent need. Has no rules."""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial
from typing import TYPE_CHECKING

from swarmlet.agent.connection.node import Node
from swarmlet.agent.local.ports import is_beside_coordinator
from swarmlet.clock import Clock
from swarmlet.config import sharing
from swarmlet.config.node_settings import Config
from swarmlet.hardware.gather import cards
from swarmlet.link.metadata_block import has_net_admin
from swarmlet.report import logs
from swarmlet.workloads.driver_protocol import GiveUpPorts
from swarmlet.workloads.driver_protocol import Node as Owner
from swarmlet.workloads.limits import Limits
from swarmlet.workloads.supervisor import Settings, Supervisor

if TYPE_CHECKING:
    from swarmlet.agent.connection.neighbours import Neighbours


def supervisor(
    config: Config,
    node: Node,
    clock: Clock,
    give_up_ports: GiveUpPorts = lambda *_, **__: None,
) -> Supervisor:
    """Create the supervisor of ``node``; nothing runs before it is started."""
    memory = node.credentials.memory
    owner = Owner(memory.settings.cluster_id, memory.node_uid, memory.name)
    node.on_named = partial(setattr, owner, "name")
    limits = Limits.from_mapping(config.limits())
    hidden = (config.auth_token_file,) if config.auth_token_file else ()
    allow_exec = memory.allow_exec if config.allow_exec is None else config.allow_exec
    permissions = config.readable_dirs, config.host_ports, allow_exec, config.devices
    settings = Settings(
        config.data_dir,
        owner,
        limits,
        config.docker_host,
        hidden,
        *permissions,
        sharing=partial(sharing.in_effect, config),
        gpus=cards,
        give_up_ports=give_up_ports,
        allows_root=lambda: node.credentials.memory.settings.root is True,
        opens_ports=not is_beside_coordinator(config.data_dir),
        direct_port=config.direct_port,
        is_unisolated=config.is_unisolated(node.profile.enforcement),
        blocks_metadata=has_net_admin(),
        is_in_cloud=bool(node.profile.cloud),
    )
    workloads = Supervisor(settings, now_ms=node.now_ms, clock=clock)
    workloads.network.direct = partial(_neighbours, config, node, workloads)
    loop = asyncio.get_running_loop()

    def store_line(at_ms: int, line: str) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed: the agent ends
            loop.call_soon_threadsafe(workloads.logs.add_agent_line, at_ms, line)

    logs.listen(store_line)
    return workloads


def _neighbours(config: Config, node: Node, workloads: Supervisor) -> Neighbours:
    from swarmlet.agent.connection.neighbours import Neighbours  # noqa: PLC0415 - few nodes connect directly

    return Neighbours(node, workloads, config.direct_port)
