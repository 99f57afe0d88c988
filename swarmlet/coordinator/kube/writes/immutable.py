"""Refuses other values for a ConfigMap or a Secret that is ``immutable``."""

from __future__ import annotations

from swarmlet.coordinator.control import secrets
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.writes.bodies import invalid
from swarmlet.manifests.kubernetes.names import Key, secret_name
from swarmlet.manifests.kubernetes.object_reader import Remark, part_of
from swarmlet.manifests.kubernetes.objects import data_of
from swarmlet.model.requests import SecretRequest


async def refuse_immutable(context: Context, key: Key, before: Object, after: Object) -> None:
    """Raise a ``StatusError`` if an immutable object would get other values, or cease to be immutable."""
    if key.kind not in {"ConfigMap", "Secret"} or before.get("immutable") is not True:
        return
    if after.get("immutable") is not True or not await _has_same_values(context, key, before, after):
        sentence = "the object is immutable: delete it and create it again, or create one with another name"
        raise invalid(key, [Remark("immutable", sentence)])


async def _has_same_values(context: Context, key: Key, before: Object, after: Object) -> bool:
    old, new = data_of(part_of(before)), data_of(part_of(after))
    if key.kind == "ConfigMap" or old.keys() != new.keys():
        return old == new
    for name in filter(new.get, new):  # an empty value keeps the stored one
        trial = SecretRequest(value=new[name], dry_run=True)
        if not (await secrets.put(context, secret_name(*key[1:], name), trial)).is_same:
            return False
    return True
