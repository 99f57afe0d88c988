"""Fills the variables and secrets of one device into what its fleet runs. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Fleet
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.manifests.variables import NotSetError, filled, list_mentioned
from swarmlet.model.records import NodeRecord
from swarmlet.model.spec import Secret
from swarmlet.model.update_policy import UpdatePolicy
from swarmlet.model.workload import WorkloadSpec

#: What the values of variables are sealed as, together with their names.
SEALED_AS = "variable"


def open_variables(keys: DataKeys | None, node: NodeRecord, names: Iterable[str]) -> dict[str, str]:
    """Return the values that a node has for some variables."""
    own = node.values.variables
    if keys is None:
        return {}
    return {name: keys.unseal(own[name].value, SEALED_AS, name).decode() for name in names if name in own}


def fill_in(
    keys: DataKeys | None, fleet: Fleet, node: NodeRecord, spec: WorkloadSpec, missing: set[str]
) -> WorkloadSpec:
    """Return a service of a fleet as one device runs it, and add what that lacks to ``missing``."""
    names, unset = spec.device_variables or (), set[str]()
    values, env = open_variables(keys, node, names), dict(spec.env)
    for key in (key for key, text in spec.env.items() if names and any(list_mentioned(text, names))):
        try:
            env[key] = filled(env[key], values, unset)
        except NotSetError as lack:
            unset.add(lack.name)
    secrets = tuple(find_secret(fleet, node, one) or one for one in spec.secrets)
    missing.update(f"the variable {name}" for name in unset)
    missing.update(f"the secret {one.name}" for one in spec.secrets if not find_secret(fleet, node, one))
    # The fleet's own policy says how a device is judged.
    return replace(spec, env=env, secrets=secrets, device_variables=UNSET, update=UpdatePolicy())


def find_secret(fleet: Fleet, node: NodeRecord, secret: Secret) -> Secret | None:
    """Return today's version of a secret for a device: its own, or else the cluster's."""
    if not secret.version:  # the login of a registry
        return secret
    version = node.values.secrets.get(secret.name) or fleet.secrets.get(secret.name)
    return Secret(secret.name, version) if version else None
