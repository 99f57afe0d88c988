"""Answers the loader's questions about a cluster (``manifests/facts.py``), each with one request."""

# ruff: noqa: D102 - as in ``Facts``

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from functools import cached_property
from typing import Any

from swarmlet.client import wait
from swarmlet.client.api import Api
from swarmlet.errors import Code, NotFoundError, RefusedError, SwarmletError
from swarmlet.manifests.facts import removed_owners
from swarmlet.model.folder_list import FolderView
from swarmlet.model.views import NodeView, WorkloadView
from swarmlet.model.volume_list import VolumeView


class ClusterFacts:
    """Asks a coordinator when a fact is first needed."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._removed: dict[str, list[WorkloadView]] = {}
        #: False once the coordinator has refused to list objects of Kubernetes.
        self.stores_objects = True

    @cached_property
    def nodes(self) -> Sequence[NodeView]:
        return self._api.nodes.list().items

    @cached_property
    def workloads(self) -> Sequence[WorkloadView]:
        return self._api.workloads.list().items

    @property
    def running(self) -> Sequence[WorkloadView]:
        return [item for item in self.workloads if not wait.is_over(item)]

    @cached_property
    def all_workloads(self) -> Sequence[WorkloadView]:
        return self._api.workloads.list(ended=True).items

    @cached_property
    def volumes(self) -> Sequence[VolumeView]:
        try:
            return self._api.volumes.list().items
        except RefusedError:  # a user of a part of the cluster sees none
            return ()

    @cached_property
    def folders(self) -> Sequence[FolderView]:
        return self._api.deployments.folders().items

    @cached_property
    def secrets(self) -> set[str]:
        try:
            return {item.name for item in self._api.secrets.list().items}
        except SwarmletError:  # the user may not ask
            return set()

    @cached_property
    def can_build(self) -> bool:
        from swarmlet.client.docker.builds import find_builder  # noqa: PLC0415 - few files need it

        return find_builder() is not None

    def removed(self, app: str) -> Sequence[WorkloadView]:
        if app not in self._removed:
            self._removed[app] = []
            for name in removed_owners(app, self.volumes, self.all_workloads):
                with contextlib.suppress(NotFoundError):
                    self._removed[app].append(self._api.workloads.get(name))
        return self._removed[app]

    def objects(self, namespace: str, *, prune: bool) -> Sequence[dict[str, Any]]:
        try:
            return self._api.objects.list(namespace, prune=prune).items if self.stores_objects else ()
        except SwarmletError as refusal:
            if refusal.code != Code.OUTSIDE_THE_SCOPE:
                raise
            self.stores_objects = False
            return ()
