"""Makes requests from manifests of Kubernetes: one for each namespace. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.errors import usage_error
from swarmlet.manifests.budget import MOST_FAULTS
from swarmlet.manifests.document import Fault
from swarmlet.manifests.facts import Facts
from swarmlet.manifests.kubernetes.convert import Converted, Options, convert_all, deployment
from swarmlet.manifests.kubernetes.deployed import Deployed
from swarmlet.manifests.kubernetes.files import Objects
from swarmlet.manifests.kubernetes.names import Key, key_of, pod_of, secret_name, workload_name
from swarmlet.manifests.kubernetes.object_reader import Remark, Wait, part_of
from swarmlet.manifests.kubernetes.objects import data_of
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.options import LoadOptions
from swarmlet.model.names import is_node_name
from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.requests import DeployRequest
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import WorkloadView
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload_requests import MOST_WORKLOADS

_SPREAD: Final = (
    "the pods of {namespace} are spread over nodes: they reach each other through Services, but not at their"
    " own IP addresses. If they need those, as Spark does, deploy with  --together"
)


class Manifests:
    """The requests, files and secrets of some manifests, or their faults.

    Attributes:
        faults: All that is refused.
        optional: The words with which ``--without`` leaves out faults; with ``is_all_optional`` all of them.
        contents: The files of ConfigMaps.
        notices: The warnings, each sentence once.
    """

    def __init__(self, files: Mapping[str, bytes], facts: Facts, options: LoadOptions) -> None:
        """Convert files by name.

        Raises:
            SwarmletError: ``SWL-400`` when the namespace is no name, or the files have nothing to deploy.
        """
        if options.namespace is not None and not is_node_name(options.namespace):
            raise usage_error(
                "--namespace can contain only lowercase letters and digits, with hyphens between them",
                "--namespace shop",
            )
        self._objects = objects = Objects(files, options.namespace)
        self._options = options
        self._running: Sequence[WorkloadView] = []
        self._stored = {
            key_of(item, namespace): item
            for namespace in filter(is_node_name, {key.namespace for key in objects.manifests})
            for item in facts.objects(namespace, prune=options.prune)
        }
        self._results = results = self._converted(facts, options) if objects.is_whole else {}
        refusals = [(key, remark) for key, result in results.items() for remark in result.refusals]
        self.faults = [*objects.faults, *(objects.fault(*pair) for pair in refusals), *self._conflicts()]
        with_data = {remark.without for _, remark in refusals if remark.has_data}
        self.optional = sorted({remark.offered for _, remark in refusals} - {"", *with_data})
        self.is_all_optional = len(self.faults) == sum(
            remark.offered in self.optional for _, remark in refusals
        )
        warnings = [(key, remark) for key, result in results.items() for remark in result.warnings]
        self.notices = _grouped(
            classify(remark.row, objects.fault(key, remark))
            for key, remark in (*warnings, *self._immutable(), *self._spread(facts))
        )
        self.notices += objects.notices[:MOST_FAULTS]
        self.secrets = {name: value for item in results.values() for name, value in item.secrets.items()}
        self.contents = [content for result in results.values() for content in result.contents.values()]
        self.requests = [replace(request, prune=options.prune) for request in self._requests()]
        if not (self.faults or self.requests or self.secrets):
            raise usage_error(
                "these manifests contain no workload, and Services, ConfigMaps and PersistentVolumeClaims "
                "cannot be deployed alone",
                "deploy them together with the manifests of their workloads:  stratoswarm deploy FOLDER",
            )

    def _converted(self, facts: Facts, options: LoadOptions) -> dict[Key, Converted]:
        manifests = self._objects.manifests
        self._running = facts.running
        conversion = Options(
            together=options.together or (False if options.spread else None),
            without=options.without,
            deployed=_deployed(facts),
            own_without=dict.fromkeys(self._stored.keys() - manifests.keys(), ()),
            may_lack_secrets=True,
        )
        among = {**self._stored, **manifests}
        results = convert_all(among, conversion, manifests)
        if any(
            key.kind == "Secret" and key not in manifests for item in results.values() for key in item.uses
        ):
            return convert_all(
                among, conversion._replace(stored_secrets=self._stored_secrets(facts)), manifests
            )
        return results

    def _stored_secrets(self, facts: Facts) -> set[str]:
        """Return the secrets of the cluster for which the files have no key."""
        secrets = ((key, item) for key, item in self._objects.manifests.items() if key.kind == "Secret")
        return set(facts.secrets) - {
            secret_name(*key[1:], name) for key, item in secrets for name in data_of(part_of(item))
        }

    def _immutable(self) -> Iterator[tuple[Key, Remark]]:
        """Yield a warning for each immutable object of the cluster that the files have too."""
        for key in sorted(self._results.keys() & self._stored.keys()):
            if self._stored[key].get("immutable"):
                yield (
                    key,
                    Remark(
                        "immutable",
                        "applies only to kubectl: deploying these files replaces the values",
                        row=Harmless.AS_WRITTEN,
                    ),
                )

    def _spread(self, facts: Facts) -> Iterator[tuple[Key, Remark]]:
        """Yield a warning for each new namespace whose pods are spread without the user's choice."""
        pods = defaultdict[str, list[Key]](list)
        for key, result in self._results.items():
            for pod in (one for one in result.workloads[:1] if not (one.together or result.is_idle)):
                pods[key.namespace] += [key] * min(pod.replicas or 1, 2)
        running = {item.spec.app for item in self._running}
        new = [keys[0] for namespace, keys in pods.items() if keys[1:] and namespace not in running]
        if new and not (self._options.spread or self._options.together) and facts.nodes[1:]:
            yield from (
                (key, Remark("", _SPREAD.format(namespace=key.namespace), row=Harmless.DETAIL)) for key in new
            )

    def _conflicts(self) -> Iterator[Fault]:
        """Yield faults for missing objects, ports that are published twice, and too many workloads."""
        holders: dict[tuple[int, bool], Key] = {}
        counts: defaultdict[str, int] = defaultdict(int)
        for key, result in self._results.items():
            remarks = [_missing(wait) for wait in result.waits]
            for port in (port for item in result.workloads for port in item.ports if not result.is_idle):
                if port.publish and (holder := holders.setdefault((port.publish, port.is_udp), key)) != key:
                    text = (
                        f"the Service of this workload publishes port {port.publish}, which the Service of "
                        f"{holder} also publishes: choose another port"
                    )
                    remarks.append(Remark("", text))
            counts[key.namespace] += len(result.workloads)
            if counts[key.namespace] - len(result.workloads) <= MOST_WORKLOADS < counts[key.namespace]:
                remarks.append(
                    Remark(
                        "", f"one deployment can have at most {MOST_WORKLOADS} workloads: deploy fewer files"
                    )
                )
            yield from (self._objects.fault(key, remark) for remark in remarks)

    def _requests(self) -> Iterator[DeployRequest]:
        results = sorted(pair for pair in self._results.items() if pair[1].workloads)
        for namespace in dict.fromkeys(key.namespace for key, _ in results):
            yield deployment(
                namespace, (item for key, item in results if key.namespace == namespace and not item.is_idle)
            )

    @property
    def stored_uses(self) -> list[Key]:
        """The objects of the cluster that these manifests use."""
        used = {key for result in self._results.values() for key in result.uses} - self._results.keys()
        return [*(used & self._stored.keys())]

    @property
    def namespaces(self) -> set[str]:
        """The namespaces of all objects."""
        return {key.namespace for key in self._results}

    def idle(self, namespace: str) -> list[Key]:
        """Return the objects of a namespace that have no replicas or are suspended."""
        return [key for key, item in self._results.items() if key.namespace == namespace and item.is_idle]

    def whole(self, request: DeployRequest) -> ObjectsRequest:
        """Return a request with its objects; idle objects and removed containers stop."""
        own = {key: item for key, item in self._results.items() if key.namespace == request.app}
        pods = {workload_name(key.name) for key, item in own.items() if item.workloads}
        staying = {workload.name for workload in request.workloads}
        return ObjectsRequest(
            objects=tuple(map(self._objects.typed, own)),
            deployment=request,
            stop=tuple(
                item.workload_id
                for item in self._running
                if item.spec.app == request.app and pod_of(item.spec)[0] in pods
                if item.spec.own_name not in staying
            ),
            together=self._options.together,
            spread=self._options.spread,
            without=tuple(self._options.without),
        )


def _deployed(facts: Facts) -> Deployed:
    every = sorted(facts.all_workloads, key=lambda item: item.created_ms)
    stopped = {WorkloadState.STOPPING, WorkloadState.STOPPED}
    return Deployed(
        running=(item.spec for item in facts.running if item.state not in stopped),
        ended=(item.spec for item in every if item.state not in stopped),
        stopped=(item.spec for item in every),
    )


def _missing(wait: Wait) -> Remark:
    """Return the refusal for an object that a workload would wait for, and that no file has."""
    way = f", or run  stratoswarm secret set {wait.secret}  first" if wait.secret else ""
    return Remark(
        wait.path, f"{wait.missing} is not defined in these files: deploy it together with them{way}"
    )


def _grouped(notices: Iterable[Loss]) -> list[Loss]:
    """Return the first of the notices that say the same about a field, with the number of the others."""
    groups: defaultdict[tuple[str, str], list[Loss]] = defaultdict(list)
    for notice in notices:
        groups[re.sub(r"\[\d+\]", "", notice.path.partition(" ")[2]), notice.text].append(notice)
    return [
        first.move(f"{first.path} (and {len(others)} more)") if others else first
        for first, *others in groups.values()
    ]
