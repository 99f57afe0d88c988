"""What runs keeps what an earlier release made of its manifest."""

from __future__ import annotations

import pytest

from swarmlet.manifests.kubernetes.deployed import Deployed
from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.steps import disk_scratch
from swarmlet.model.workload import WorkloadSpec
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
        assert spec_of(web, deployed=deployed, renewed=[key_of(web)]) == old
        assert not spec_of(caching("/data", "other"), deployed=deployed, renewed=[key_of(web)]).volumes


@pytest.mark.parametrize("web", [caching("/cache"), workload(container=DROPS)])
def test_a_deployed_pod_changes_only_with_its_own_object_and_says_so(web: Object) -> None:
    old = spec_of(web, deployed=EARLIER)
    assert "of 0.3.0" in str(converted(web, deployed=EARLIER).warnings)
    assert spec_of(web, deployed=Deployed([old])) == old != spec_of(web)
    renewed = converted(web, deployed=Deployed([old]), renewed=[key_of(web)])
    assert renewed.workloads == converted(web).workloads
    assert "from this change on" in str(renewed.warnings)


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
