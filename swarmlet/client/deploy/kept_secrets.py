"""Keeps secrets of an application in the cluster, whose values come from files and variables here."""

from __future__ import annotations

from collections.abc import Mapping

from swarmlet.client.api import Api
from swarmlet.model.requests import SecretRequest


def keep(api: Api, values: Mapping[str, bytes]) -> None:
    """Set secrets; workloads get changed ones with their next version."""
    for name, value in values.items():
        api.secrets.put(name, SecretRequest(value=value, update=False))


def changed(api: Api, values: Mapping[str, bytes]) -> tuple[str, ...]:
    """Return the secrets that are new or have another value in the cluster, and change nothing."""
    views = {
        name: api.secrets.put(name, SecretRequest(value=value, update=False, dry_run=True))
        for name, value in values.items()
    }
    return tuple(name for name, view in views.items() if not view.is_same)
