"""Encrypts the environment of a workload, which may hold secrets. Pure.

All stored data (records, commands and their log, backups) has the names in plain text and the values
encrypted. They are decrypted for the nodes that run the workload, and for an administrator who requests them.
"""

from __future__ import annotations

from typing import Final

import msgspec

from swarmlet.coordinator.sealing.copied_values import filled, masked
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.model.records import VersionRecord, WorkloadRecord
from swarmlet.model.steps import all_env, with_env
from swarmlet.model.text import HIDDEN
from swarmlet.model.workload import ClosedEnv, WorkloadSpec

_encoder: Final = msgspec.msgpack.Encoder()
_values: Final = msgspec.msgpack.Decoder(tuple[str, ...])


def close(keys: DataKeys, workload_id: str, env: dict[str, str]) -> ClosedEnv | None:
    """Return an environment with its values encrypted together, bound to their workload and names."""
    if not env:
        return None
    names = tuple(env)
    return ClosedEnv(names, keys.seal(_encoder.encode(tuple(env.values())), "env", workload_id, *names))


def opened(keys: DataKeys, workload_id: str, env: ClosedEnv) -> dict[str, str]:
    """Return the environment that :func:`close` encrypted.

    Raises:
        SealError: Another key encrypted it, or it was changed.
    """
    values = _values.decode(keys.unseal(env.values, "env", workload_id, *env.names))
    return dict(zip(env.names, values, strict=True))


def whole_spec(keys: DataKeys, workload: WorkloadRecord | VersionRecord) -> WorkloadSpec:
    """Return a workload's specification with its environment decrypted, also where commands have copies.

    Raises:
        SealError: Any error of :func:`opened`.
    """
    if workload.env is None:
        return workload.spec
    return filled(with_env(workload.spec, opened(keys, workload.workload_id, workload.env)))


def shown_spec(whole: WorkloadSpec, *, with_copies: bool = False) -> WorkloadSpec:
    """Return a specification with only the names of its environment; ``with_copies`` commands stay whole."""
    return with_env(whole if with_copies else masked(whole), dict.fromkeys(all_env(whole), HIDDEN))
