"""Objects of Kubernetes in the admin API: ``deploy`` stores them with their workloads, for kubectl."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from swarmlet.model.requests import DeployRequest, Name
from swarmlet.model.responses import View
from swarmlet.model.spec import limits
from swarmlet.model.workload_requests import MOST_WORKLOADS

_Object = Annotated[dict[str, Any], limits(max_length=100, takes="a Kubernetes object")]


class ObjectsRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/namespaces/{name}/objects``: store objects, and deploy the workloads that they stand for.

    ``stop`` has the ids of workloads that end with it. ``together``, ``spread`` and ``without`` are the
    options with which the objects were converted; they hold when kubectl changes these objects.
    """

    objects: Annotated[tuple[_Object, ...], limits(max_length=5000)]
    deployment: DeployRequest
    stop: Annotated[tuple[Name, ...], limits(max_length=MOST_WORKLOADS)] = ()
    together: Annotated[bool, limits(flag="--together")] = False
    spread: Annotated[bool, limits(flag="--spread")] = False
    without: Annotated[tuple[Name, ...], limits(max_length=200, flag="--without")] = ()


class ObjectList(View, frozen=True, kw_only=True):
    """Stored objects of a namespace; the values of a Secret are empty."""

    items: tuple[dict[str, Any], ...] = ()
