"""Starts, moves and stops the proxy that serves the domains of a cluster, and gives the dashboard one."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Final

from swarmlet.client import rollout, transfers
from swarmlet.client.api import Api
from swarmlet.client.deploy import image_fetch
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model import coordinator_paths, proxy_workload
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few
from swarmlet.model.people import DashboardRequest
from swarmlet.model.proxy_options import ProxyOptions, lacks_ports, node_with_certificates, request_for
from swarmlet.model.requests import DeployRequest, MigrateRequest
from swarmlet.model.views import DomainList, DomainState, DomainView
from swarmlet.model.warning_classes import Harmless
from swarmlet.system import portable

#: Seconds in which a proxy that runs has to have its ports and its configuration.
_START_S: Final = 30.0
#: Seconds in which the dashboard has to get its certificate.
_CERTIFICATE_S: Final = 120.0


def turn_on(api: Api, options: ProxyOptions, reporter: Reporter) -> DomainList:
    """Start the proxy, or change or move it; return the domains once it serves.

    Raises:
        SwarmletError: ``SWL-400`` no node is known, or it may not open ports; ``SWL-551`` the proxy runs and
            does not serve; the failure of its deployment or its move.
    """
    present = api.domains.list().proxy
    before = api.workloads.get(present.workload_id).spec if present else None
    home = (present and present.node) or node_with_certificates(api.volumes.list().items)
    node = api.nodes.get(options.node or home or _usual_node(api))
    if refusal := lacks_ports(node):
        raise usage_error(*refusal)
    request = request_for(options, before, node)
    if home in {"", node.name}:
        _fetch_image(api, request(node.name), reporter)
        if options.leave_volumes:
            _forget_lost_certificates(api)
    elif options.leave_volumes:
        change, *_ = api.deployments.apply(request(node.name)).items
        api.workloads.migrate(change.workload_id, MigrateRequest(node=node.name, leave_volumes=True))
    else:
        if before is not None and before.kind is not request("").workloads[0].kind:
            detail = (
                "the certificates cannot be moved between a proxy that runs in a container and a proxy that "
                "runs as a process"
            )
            raise usage_error(detail, _without_certificates(node.name))
        _move(api, home, node.name, request, reporter)
    _deploy(api, request(node.name), reporter)
    for name in ("behind", "private") if before and before.proxy else ():
        given, earlier = getattr(options, name), getattr(before and before.proxy, name) or ()
        if given and (dropped := [one for one in earlier if one not in given]):
            reporter.warn(
                Harmless.AS_WRITTEN.note(
                    f"--{name} replaces the previous list, which removes {', '.join(dropped)}"
                )
            )
    return _served(api, reporter)


def turn_off(api: Api) -> bool:
    """Stop the proxy, whose volume keeps the certificates; return whether there was one."""
    if (present := api.domains.list().proxy) is not None:
        api.workloads.stop(present.workload_id)
    return present is not None


def serve_dashboard(api: Api, name: str, reporter: Reporter) -> DomainView:
    """Give the dashboard a domain; return that once it is served.

    Raises:
        SwarmletError: ``SWL-557``: it has the domain, and is not served there; the coordinator's refusal.
    """

    def failure(view: DomainView | None) -> SwarmletError:
        detail = view.why if view else "an administrator has turned the domain off"
        return error(Code.DASHBOARD_NOT_SERVED, url=view.url if view else name, detail=detail)

    def is_settled(view: DomainView | None) -> bool:
        return view is None or view.state is not DomainState.WAITING

    view = api.domains.set_dashboard(DashboardRequest(domain=name)).dashboard
    if view and not is_settled(view):
        reporter.say(f"waiting for the proxy to serve {view.url}")
        view = wait_until(
            lambda: api.domains.list().dashboard,
            is_settled,
            timeout_s=_CERTIFICATE_S,
            late=failure,
            say=reporter.say,
        )
    if view is None or view.state is DomainState.FAILED:
        raise failure(view)
    return view


def _usual_node(api: Api) -> str:
    """Return the node of ``stratoswarm up``, on this machine or on the coordinator's, or the only one."""
    if api.data_dir and portable.IS_LINUX:
        from swarmlet.identity.store import look_at  # noqa: PLC0415 - only Linux has the native extension

        if identity := look_at(f"{os.path.realpath(api.data_dir)}/{coordinator_paths.NODE}"):
            return identity.memory.node_uid
    ready = [node for node in api.nodes.list().items if node.state is NodeState.READY]
    names, able = [node.name for node in ready], [node.name for node in ready if "ports" in node.capabilities]
    local = [name for name in api.cluster.get().local_nodes if name in able]
    if len(local) == 1:
        return local[0]
    if len(names) != 1:
        detail = (
            "specify the node to which your router forwards ports 80 and 443: "
            f"{few(names, 8) or 'no node is ready'}"
        )
        raise usage_error(detail, f"stratoswarm domains on {able[0] if len(able) == 1 else 'NODE'}")
    return names[0]


def _without_certificates(node: str) -> str:
    return f"stratoswarm domains on {node} --leave-volumes  requests new certificates"


def _forget_lost_certificates(api: Api) -> None:
    """Let the proxy start empty on a node that has lost its disk."""
    for volume in api.volumes.list().items:
        if volume.lost and volume.app == proxy_workload.APP:
            api.volumes.remove(volume.node_uid, volume.workload, volume.replica, volume.name)


def _fetch_image(api: Api, request: DeployRequest, reporter: Reporter) -> None:
    """Let the node fetch the proxy's image first: a deployment would try that for ever."""
    if not request.workloads[0].image:
        return
    try:
        image_fetch.fetch(api, request, reporter, None)
    except SwarmletError as failure:
        if failure.code == Code.IMAGES_UNUSABLE:
            reporter.say(
                "to run the proxy without an image, specify a Caddy program on the node:  stratoswarm "
                "domains on --program PATH"
            )
        raise


def _deploy(api: Api, request: DeployRequest, reporter: Reporter) -> str:
    """Deploy the proxy, and return its id once it runs."""
    changes = api.deployments.apply(request).items
    for result in rollout.follow(api, changes, reporter):
        if result.failure is not None:
            raise result.failure
    return changes[0].workload_id


def _move(
    api: Api, home: str, node: str, request: Callable[[str], DeployRequest], reporter: Reporter
) -> None:
    """Bring the proxy to another node, with its certificates; it stays bound to ``home`` if that fails."""
    if api.nodes.get(home).state is not NodeState.READY:
        raise usage_error(
            f"the certificates are on {home}, which is not responding", _without_certificates(node)
        )
    try:
        if job := transfers.begin_move(api, node, _deploy(api, request(""), reporter)):
            transfers.follow(api, reporter, job)
    except BaseException:
        api.deployments.apply(request(home))
        raise


def _served(api: Api, reporter: Reporter) -> DomainList:
    def failure(listed: DomainList) -> SwarmletError:
        return error(
            Code.PROXY_NOT_SERVING, detail=listed.proxy.why if listed.proxy else "the proxy was stopped"
        )

    def is_settled(listed: DomainList) -> bool:
        return listed.proxy is None or listed.proxy.state is not DomainState.WAITING

    listed = wait_until(api.domains.list, is_settled, timeout_s=_START_S, late=failure, say=reporter.say)
    if listed.proxy is None or listed.proxy.state is DomainState.FAILED:
        raise failure(listed)
    return listed
