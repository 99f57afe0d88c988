"""The further keywords of the library's methods, for type checkers. ``None`` means that one is not given."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Literal, TypedDict

from swarmlet.client.arguments import AnyPath

Words = str | Sequence[AnyPath]


class WorkerFields(TypedDict, total=False):
    """The fields of a deploy file that workers take."""

    constraints: Words | None
    devices: Words | None
    env: Mapping[str, object] | None
    files: AnyPath | Sequence[AnyPath] | Mapping[str, object] | None
    isolation: str | None
    cloud_metadata: bool | None
    node_type: str | None
    outputs: AnyPath | Sequence[AnyPath] | None
    priority: int | None
    resources: Mapping[str, str | float] | None
    secret_env: Mapping[str, str] | None
    secret_files: Mapping[str, str] | None
    secrets: Words | None


class ProcessFields(WorkerFields, total=False):
    """The fields of a deploy file that Dask's workers take."""

    backup: Mapping[str, object] | None
    before: Sequence[object] | None
    container: Mapping[str, object] | None
    count: int | None
    deadline_s: float | None
    domain: str | Mapping[str, object] | Sequence[object] | None
    domains: str | Mapping[str, object] | Sequence[object] | None
    folders: Sequence[object] | None
    health: Mapping[str, object] | None
    logs: Mapping[str, object] | None
    names: Words | None
    network: str | None
    outputs_keep: str | None
    outputs_keep_s: int | None
    overlap: str | None
    privileges: str | None
    pull: str | None
    scratch: Words | None
    source: AnyPath | None
    spread_by: Words | None
    stop_grace: str | None
    stop_grace_s: float | None
    stop_signal: str | None
    timezone: str | None
    together: Mapping[str, object] | None
    update: Mapping[str, object] | None
    user: str | int | None
    volumes: Sequence[object] | None


class RunFields(ProcessFields, total=False):
    """All fields of a workload in a deploy file."""

    after: Mapping[str, str] | None
    command: Words | None
    deadline: str | None
    image: str | None
    kind: str | None
    mode: str | None
    on_partition: str | None
    parallel: int | None
    port: int | None
    ports: Sequence[object] | None
    python_version: str | None
    replicas: int | None
    requirements: AnyPath | Sequence[AnyPath] | None
    restart: str | None
    retries: int | None
    schedule: str | None


class MapOptions(WorkerFields, total=False):
    """The keywords of ``Swarm.map`` that do not change the type of its results."""

    workers: int | None
    initializer: Callable[[], object] | None
    requirements: AnyPath | Sequence[AnyPath] | None
    retries: int
    repeat_slow: bool
    ordered: bool
    results: Literal["pickle", "json"]
    progress: bool | None
    timeout: float | None


class DeployKeywords(TypedDict, total=False):
    """The options of ``stratoswarm deploy`` that the library takes."""

    build: bool
    canary: Sequence[str]
    environment: Mapping[str, str] | None
    every: str | None
    in_place: bool
    namespace: str | None
    no_adopt: bool
    no_backup: bool
    no_copy: Sequence[str]
    overwrite: Sequence[str]
    privileged: bool
    project_name: str | None
    prune: bool
    pull: bool
    spread: bool
    timezone: str | None
    together: bool
    use_shared: bool
    without: Sequence[str]
