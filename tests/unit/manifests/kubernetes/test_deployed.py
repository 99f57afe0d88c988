"""A deployed pod keeps its data and its variables when its manifest is converted again."""

from __future__ import annotations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.scheduling.updates.rollout import starts_first
from swarmlet.manifests.kubernetes.deployed import Deployed
from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.steps import disk_scratch
from swarmlet.model.update_policy import Order
from swarmlet.model.workload import WorkloadSpec
from tests.unit.manifests.kubernetes.objects import Object, converted, service, workload

DROPS = "securityContext: {capabilities: {drop: [ALL]}}"


def caching(path: str, name: str = "cache", kind: str = "emptyDir") -> Object:
    return workload(
        container=f"volumeMounts: [{{name: {name}, mountPath: {path}}}]",
        pod=f"volumes: [{{name: {name}, {kind}: {{}}}}]",
    )


def spec_of(*objects: Object, app: str = "shop", **options: object) -> WorkloadSpec:
    return workload_spec(converted(*objects, **options).workloads[0], "0" * 16, app)


@pytest.mark.parametrize("path", ["/cache", "/data"])
def test_a_new_empty_dir_is_on_disk_without_a_volume(path: str) -> None:
    new = spec_of(caching(path))
    assert (disk_scratch(new), new.volumes) == ((path,), ())
    assert spec_of(caching(path), deployed=Deployed([new])) == new


def test_an_empty_dir_that_is_a_volume_keeps_its_data_until_it_is_renamed() -> None:
    web = caching("/data")
    old = spec_of(caching("/data", kind="ephemeral"))
    assert old.volumes
    for deployed in (Deployed([old]), Deployed(stopped=[old])):
        assert spec_of(web, deployed=deployed).volumes == old.volumes
        assert not spec_of(caching("/data", "other"), deployed=deployed).volumes


def test_a_load_balancer_leaves_a_port_to_the_namespace_that_has_it() -> None:
    objects = workload(), service("web", spec="type: LoadBalancer")
    assert spec_of(*objects, deployed=Deployed([spec_of(*objects)])).ports
    assert not spec_of(*objects, deployed=Deployed([spec_of(*objects, app="blog")])).ports


def test_a_pod_is_refused_if_its_program_would_keep_a_capability_of_an_init_container() -> None:
    chown = "{name: chown, image: a, securityContext: {capabilities: {drop: [ALL], add: [CHOWN]}}}"
    web = workload(container=DROPS, pod=f"initContainers: [{chown}]")
    assert "would keep CHOWN" in str(converted(web).refusals)
    options = converted(web, without=["capabilities"]).workloads[0].container
    assert {"CHOWN", "SETUID"}.intersection(options.cap_drop) == {"SETUID"}
    limited = "securityContext: {runAsUser: 5, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}"
    options = spec_of(workload(container=limited, pod=f"initContainers: [{chown}]")).container
    assert (options.no_new_privileges, "CHOWN" in options.cap_drop) == (True, False)


# ---- Services

CALLER = workload(container="args: ['db:80', '$(DB_SERVICE_HOST)']")
MOVED = service("db", "{port: 80, targetPort: 8080}")


def test_a_pod_that_was_deployed_without_service_addresses_keeps_its_variables_until_it_is_edited() -> None:
    objects = CALLER, workload("db"), MOVED
    new = spec_of(*objects)
    deployed = Deployed([replace(spec_of(*objects[start:], together=True), pod=UNSET) for start in (0, 1)])
    for _ in range(2):
        kept = spec_of(*objects, deployed=deployed)
        assert (kept.command[0], kept.pod.as_before) == ("db:8080", True)
        deployed = Deployed([*deployed.present.values(), kept])
    assert spec_of(*objects, deployed=deployed, edited=[key_of(CALLER)]).command == new.command
    assert new.command[0] == "db:80"


def test_a_pod_that_ran_together_stays_with_the_volumes_of_its_image_after_an_edit_or_a_stop() -> None:
    db = workload("db")
    old = replace(spec_of(db, MOVED, together=True), pod=UNSET)
    for options in (
        {"deployed": Deployed([old]), "edited": [key_of(db)]},
        {"deployed": Deployed(stopped=[old])},
    ):
        new = spec_of(db, MOVED, **options)
        assert (new.together.names, new.pod.as_before) == ((), False)
        assert not spec_of(db, MOVED, together=False, **options).together


def test_a_stateful_set_ends_its_old_pod_first() -> None:
    assert spec_of(workload("db", kind="StatefulSet")).update.order == "stop-first"


SIDECAR = "}, {name: b, image: b"
ROLLING = "strategy: {rollingUpdate: {maxUnavailable: 25%}}"


@pytest.mark.parametrize(
    ("objects", "options", "reason"),
    [
        ([workload(container=SIDECAR)], {}, ""),
        ([workload(container=SIDECAR, spec=ROLLING)], {}, ""),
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
    stops_first = replace(new := spec_of(pod), update=replace(new.update, order=Order.AUTO))
    for first, is_first in ((stops_first, False), (new, True)):
        assert starts_first(spec_of(pod, deployed=Deployed([first]), edited=[key_of(pod)])) is is_first
    assert starts_first(spec_of(workload(), deployed=Deployed([spec_of(pod)]))), "also without the sidecar"
