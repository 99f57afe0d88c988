"""Starts the proxy of domains, or changes its options."""

from __future__ import annotations

import dataclasses

from swarmlet.coordinator.control import domains, nodes, volumes
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy
from swarmlet.errors import invalid_request
from swarmlet.model.proxy_options import ProxyOptions, lacks_ports, node_with_certificates, request_for
from swarmlet.model.requests import ProxyRequest
from swarmlet.model.views import DomainList


async def turn_on(context: Context, request: ProxyRequest) -> DomainList:
    """Deploy the proxy on a node; return the domains as soon as that is accepted.

    Raises:
        SwarmletError: ``SWL-608``: the node may not open ports, or another node has the certificates.
    """
    node, present = await nodes.get(context, request.node), (await domains.listing(context)).proxy
    home = node_with_certificates((await volumes.listing(context)).items)
    home = home and ((present and present.node) or home)  # a proxy without a volume has nothing to move
    if home not in {"", node.name}:
        raise invalid_request(
            f"the proxy's volume for certificates is on {home}, and only the command line can move it",
            f"stratoswarm domains on {node.name}",
        )
    if (refusal := lacks_ports(node)) and not request.grant_ports:
        raise invalid_request(*refusal)
    before = context.services.cluster.whole_spec(present.workload_id) if present else None
    options = ProxyOptions(email=request.email, program=request.program)
    deployment = request_for(options, before, node)(node.name)
    if refusal:
        await deploy.checked_specs(context, deployment)  # a refused request grants nothing
        await nodes.readmit(
            dataclasses.replace(context, key=f"{context.key} ports"), node.node_uid, ("ports",)
        )
    await deploy.deploy(context, deployment)
    return await domains.listing(context)
