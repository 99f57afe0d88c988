"""Sets and shows the variables and secrets that fleets fill in on one node."""

from __future__ import annotations

import re

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup, secrets
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.deploy import TRIES
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.device_values import SEALED_AS, open_variables
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.fleet_commands import SetVariables
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.coordinator.store.work_commands import SetSecret
from swarmlet.coordinator.views.fleets import show_device
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.fleets import UNDER_WAY, NodeValuesView, VariablesRequest
from swarmlet.model.records import NodeRecord, NodeVariable
from swarmlet.model.requests import SecretRequest
from swarmlet.model.spec import CALLED, REGISTRY


async def get(context: Context, ref: str) -> NodeValuesView:
    """Return the variables of a node; those who may not set them get no values."""
    return _show(context, await lookup.member(context, ref))


async def put(context: Context, ref: str, request: VariablesRequest) -> NodeValuesView:
    """Set and remove variables of a node. The fleets that use one restart its services on that node alone."""
    node, keys, now_ms = await lookup.member(context, ref), context.services.keys, context.now_ms()
    apps, before = context.services.cluster.apps, open_variables(keys, node, request.variables)
    for app_id in apps.list_on_node(node.node_uid):  # a variable may decide what a privileged service does
        if not request.variables.keys().isdisjoint(apps.fleets[app_id].settings.variables):
            refuse_privileged(context, (), apps.apps[app_id].name)

    def seal(name: str, value: str) -> NodeVariable:
        earlier = node.values.variables.get(name)
        version = max(now_ms, earlier.version + 1 if earlier else 0)
        return NodeVariable(version, keys.seal(value.encode(), SEALED_AS, name))

    changed = {name: value for name, value in request.variables.items() if value != before.get(name)}
    variables = {name: None if value is None else seal(name, value) for name, value in changed.items()}
    intent = context.intent(request, secret=True) + node.node_uid
    await context.writer.apply(
        SetVariables(
            at_ms=now_ms,
            actor=context.actor,
            key=context.key,
            intent=intent,
            node_uid=node.node_uid,
            variables=variables,
        )
    )
    return _show(context, context.services.cluster.nodes[node.node_uid])


async def put_secret(context: Context, ref: str, name: str, request: SecretRequest) -> NodeValuesView:
    """Give a node its own value of a secret, which fleets use there in place of the cluster's."""
    if not re.search(CALLED, name):
        why = (
            "a registry login is the same for all nodes"
            if name.startswith(REGISTRY)
            else "use lowercase letters, digits and inner . _ -"
        )
        raise invalid_request(
            f"a node cannot have a secret named {name[:63]!r}: {why}",
            "stratoswarm secret set api_key --node NODE",
        )
    _refuse_short_name(context.services.cluster, name)
    for tries_left in reversed(range(0 if request.dry_run else TRIES)):
        node = await lookup.member(context, ref)
        record = await context.reader.read(queries.secret, name, node.values.secrets.get(name, 0))
        if record is None or not secrets.is_same_value(context, record, request.value):
            record = await secrets.make_version(context, name, request.value)
        command = SetSecret(
            at_ms=context.now_ms(),
            actor=context.actor,
            name=name,
            version=record.version,
            value=record.value,
            node_uid=node.node_uid,
        )
        try:
            await context.writer.apply(
                replace(
                    command,
                    key=context.key,
                    intent=context.intent(request, secret=True) + node.node_uid + name,
                )
            )
            break
        except LostRaceError:  # another node has got its value in the same millisecond
            if not tries_left:
                raise
    return await get(context, ref)


def _refuse_short_name(cluster: ClusterState, name: str) -> None:
    """Refuse the name that a secret has in a Compose file if the cluster knows it under that of its app."""
    rows = (row for row in cluster.listed.values() if row.is_pattern and not row.stopping)
    used = {secret.name: row.spec.app for row in rows for secret in row.spec.secrets}
    longer = sorted(one for one, app in used.items() if one == f"{app}.{name}")
    if longer and name not in used:
        raise invalid_request(
            f"no fleet uses a secret named {name}; a secret from a file has the name of its app in front",
            f"stratoswarm secret set {longer[0]} --node NODE",
        )


async def remove_secret(context: Context, ref: str, name: str) -> NodeValuesView:
    """Remove a node's own value of a secret; its fleets then use the cluster's."""
    node = await lookup.member(context, ref)
    if name not in node.values.secrets:
        raise error(
            Code.SECRET_UNKNOWN, name=name[:63], instead=f"{node.name} has no value of its own for it"
        )
    await context.writer.apply(
        replace(
            secrets.removal_of(context, name), node_uid=node.node_uid, intent=f"remove:{name}@{node.node_uid}"
        )
    )
    return await get(context, ref)


def _show(context: Context, node: NodeRecord) -> NodeValuesView:
    cluster, names = context.services.cluster, node.values.variables
    is_trusted = context.role >= Role.OPERATOR
    variables = open_variables(context.services.keys, node, names) if is_trusted else dict.fromkeys(names, "")
    tallies = cluster.whole.standings.tallies
    ids = (key for key in cluster.apps.list_on_node(node.node_uid) if node.node_uid in tallies[key].standings)
    apps = sorted((cluster.apps.apps[key] for key in ids), key=lambda app: app.name)
    fleets = {
        app.name: show_device(cluster, app, node.node_uid, tallies[app.app_id].standings[node.node_uid])
        for app in apps
    }
    is_busy = cluster.whole.standings.is_due(node.node_uid) or any(
        row.state in UNDER_WAY for row in fleets.values()
    )
    return NodeValuesView(
        node=node.name,
        is_busy=is_busy,
        variables=variables,
        secrets=tuple(sorted(node.values.secrets)),
        fleets=fleets,
    )
