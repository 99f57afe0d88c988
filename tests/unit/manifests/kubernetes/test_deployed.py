"""What runs keeps what an earlier release made of its manifest."""

from __future__ import annotations

from unittest.mock import ANY

import pytest
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.manifests.kubernetes.deployed import Deployed
from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.network_spec import PodNetwork
from swarmlet.model.steps import disk_scratch
from swarmlet.model.workload import WorkloadSpec, for_node
from tests.unit.manifests.kubernetes.objects import Object, converted, service, workload

DROPS = "securityContext: {capabilities: {drop: [ALL]}}"
EARLIER = Deployed(versions=["0.3.0", "0.2.0"])


def caching(path: str, name: str = "cache") -> Object:
    return workload(
        container=f"volumeMounts: [{{name: {name}, mountPath: {path}}}]",
        pod=f"volumes: [{{name: {name}, emptyDir: {{}}}}]",
    )


def spec_of(*objects: Object, app: str = "shop", **options: object) -> WorkloadSpec:
    return workload_spec(converted(*objects, **options).workloads[0], "0" * 16, app)


@pytest.mark.parametrize("path", ["/cache", "/data"])
def test_a_new_empty_dir_is_on_disk_without_a_volume_and_stays_so_beside_an_old_agent(path: str) -> None:
    new = spec_of(caching(path))
    assert (disk_scratch(new), new.volumes) == ((path,), ())
    assert spec_of(caching(path), deployed=Deployed([new], versions=["0.2.0"])) == new


def test_an_empty_dir_that_is_a_volume_keeps_its_data_until_it_is_renamed() -> None:
    web = caching("/data")
    old = spec_of(web, deployed=EARLIER)
    assert old.volumes
    for deployed in (Deployed([old]), Deployed(stopped=[old])):
        assert spec_of(web, deployed=deployed, renewed=[key_of(web)]) == replace(old, pod=ANY)
        assert not spec_of(caching("/data", "other"), deployed=deployed, renewed=[key_of(web)]).volumes


@pytest.mark.parametrize("web", [caching("/cache"), workload(container=DROPS)])
def test_a_deployed_pod_changes_only_with_its_own_object_and_says_so(web: Object) -> None:
    old = spec_of(web, deployed=EARLIER)
    assert "run 0.3.0" in str(converted(web, deployed=EARLIER).warnings)
    assert spec_of(web, deployed=Deployed([old])) == replace(old, pod=PodNetwork(as_before=True))
    assert for_node(old) != for_node(spec_of(web))
    renewed = converted(web, deployed=Deployed([old]), renewed=[key_of(web)])
    assert [replace(request, pod=PodNetwork()) for request in renewed.workloads] == [
        *converted(web).workloads
    ]
    assert "after this change," in str(renewed.warnings)


def test_a_load_balancer_leaves_a_port_to_the_namespace_that_has_it() -> None:
    objects = workload(), service("web", spec="type: LoadBalancer")
    assert spec_of(*objects, deployed=Deployed([spec_of(*objects)])).ports
    assert not spec_of(*objects, deployed=Deployed([spec_of(*objects, app="blog")])).ports


def test_an_init_container_keeps_the_capabilities_that_only_the_program_drops() -> None:
    chown = "{name: chown, image: a, securityContext: {capabilities: {drop: [ALL], add: [CHOWN]}}}"
    web = workload(container=DROPS, pod=f"initContainers: [{chown}]")
    options = spec_of(web).container
    assert options
    assert {"CHOWN", "SETUID"}.intersection(options.cap_drop) == {"SETUID"}
    assert "root keeps CHOWN" in str(converted(web).warnings)


# ---- Services

CALLER = workload(container="args: ['db:80', '$(DB_SERVICE_HOST)']")
MOVED = service("db", "{port: 80, targetPort: 8080}")


@pytest.mark.parametrize(
    "objects",
    [
        (CALLER, workload("db"), MOVED),
        (workload("db"), MOVED),
        (CALLER, workload("db", kind="DaemonSet"), MOVED, service("web")),
        (
            workload("web", "args: ['$(WEB_SERVICE_PORT)']", kind="StatefulSet"),
            service("web", spec="type: NodePort"),
        ),
        (workload(container="}, {name: b, image: b, args: ['db:80']"), workload("db"), MOVED),
    ],
    ids=["caller", "server", "caller of a daemon", "spread", "sidecar"],
)
def test_a_pod_with_services_runs_on_when_it_is_converted_or_deployed_again(objects) -> None:
    def specs(deployed: Deployed, **options: object) -> list[WorkloadSpec]:
        results = (converted(first, *objects, deployed=deployed, **options) for first in objects)
        return [workload_spec(request, "0" * 16, "shop") for one in results for request in one.workloads]

    old = running = specs(EARLIER)
    assert not any(spec.pod for spec in old)
    for _ in range(2):
        running = specs(Deployed(running), renewed=[*map(key_of, objects)])
        assert [*map(for_node, running)] == [*map(for_node, old)]
        assert running[0].pod.as_before  # which keeps its host name


def test_a_pod_that_ran_together_stays_with_the_volumes_of_its_image_after_an_edit_or_a_stop() -> None:
    db = workload("db")
    old = spec_of(db, MOVED, deployed=EARLIER)
    for options in (
        {"deployed": Deployed([old]), "edited": [key_of(db)]},
        {"deployed": Deployed(stopped=[old])},
    ):
        new = spec_of(db, MOVED, **options)
        assert (new.together.names, new.pod.as_before) == ((), False)
        assert not spec_of(db, MOVED, together=False, **options).together


def test_a_stateful_set_ends_its_old_pod_first_once_no_old_agent_is_left() -> None:
    db = workload("db", kind="StatefulSet")
    assert spec_of(db, deployed=EARLIER).update == spec_of(workload("db")).update
    assert spec_of(db).update.order == "stop-first"


def test_a_namespace_keeps_its_service_addresses_when_an_old_agent_joins() -> None:
    objects = workload("db", kind="StatefulSet"), MOVED
    new = spec_of(*objects)
    assert spec_of(*objects, deployed=Deployed([new], versions=["0.2.0"])) == new


SIDECAR = "}, {name: b, image: b"
ROLLING = "strategy: {rollingUpdate: {maxUnavailable: 25%}}"


@pytest.mark.parametrize(
    ("objects", "options", "reason"),
    [
        ([workload(container=SIDECAR)], {}, ""),
        ([workload(container=SIDECAR, spec=ROLLING)], {}, ""),
        ([workload(container=SIDECAR)], {"deployed": EARLIER}, "older than 0.3.0"),
        (
            [workload(container=f"{SIDECAR}, ports: [{{containerPort: 1, hostPort: 2000}}]")],
            {},
            "the same port",
        ),
        ([workload(container=SIDECAR), service("web", "{port: 53, protocol: UDP}")], {}, "UDP clients"),
        (
            [
                workload(
                    container=f"{SIDECAR}, volumeMounts: [{{name: v, mountPath: /v}}]",
                    pod="volumes: [{name: v, ephemeral: {}}]",
                    spec=ROLLING,
                )
            ],
            {},
            "the same volume",
        ),
        ([workload(), service("web", spec="clusterIP: None")], {}, "the pods run together"),
        ([workload(spec=ROLLING), service("web", spec="clusterIP: None")], {}, ""),
    ],
)
def test_a_new_pod_starts_before_the_old_one_ends_or_a_warning_says_why_not(objects, options, reason) -> None:
    warned = [remark.text for remark in converted(*objects, **options).warnings if "old pod" in remark.text]
    assert starts_first(spec_of(*objects, **options)) is not bool(reason)
    assert [reason in text for text in warned] == [True] * bool(reason)


def test_a_pod_with_sidecars_keeps_the_order_of_updates_with_which_it_was_deployed() -> None:
    pod = workload(container=SIDECAR)
    for first, is_first in ((spec_of(pod, deployed=EARLIER), False), (spec_of(pod), True)):
        assert starts_first(spec_of(pod, deployed=Deployed([first]), edited=[key_of(pod)])) is is_first
    assert starts_first(spec_of(workload(), deployed=Deployed([spec_of(pod)]))), "also without the sidecar"
