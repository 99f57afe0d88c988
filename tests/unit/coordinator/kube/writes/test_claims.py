"""All users of a claim see the same data, or the newcomer is refused."""

from __future__ import annotations

from typing import Any

import pytest

from swarmlet.coordinator.kube.writes import delayed_start
from swarmlet.coordinator.nodes.volume_records import volumes_command
from swarmlet.manifests.kubernetes.convert import convert_all
from swarmlet.manifests.kubernetes.names import key_of
from swarmlet.model.volumes import Kept
from tests.fakes.records import AGENT, profile
from tests.unit.coordinator.kube.test_deploys import deploy
from tests.unit.coordinator.kube.writes.test_handlers import Kube, kube_api, thing, workload


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)


def claim(name: str = "store") -> dict[str, Any]:
    return thing("PersistentVolumeClaim", name, spec={"resources": {"requests": {"storage": "1Gi"}}})


def user(name: str, *mounts: str, kind: str = "Deployment") -> dict[str, Any]:
    """Return an object that mounts each ``CLAIM`` or ``CLAIM/SUBPATH``."""
    parts = [mount.partition("/") for mount in mounts]
    volumes = [{"name": one, "persistentVolumeClaim": {"claimName": one}} for one, _, _ in parts]
    entries = [{"name": one, "mountPath": f"/{one}", "subPath": path} for one, _, path in parts]
    return workload(name, kind, {"runtimeClassName": None, "volumes": volumes}, volumeMounts=entries)


async def node_with(kube: Kube, name: str, *volumes: Kept) -> None:
    parts = kube.far.parts
    uid = await parts.join(name, profile=profile(name, engine="docker"), capabilities=("docker",))
    parts.cluster.put_agent(uid, AGENT)
    if volumes:
        await parts.state_writer.apply(
            volumes_command(parts.cluster.nodes[uid], volumes, parts.clock.wall_ms())
        )


async def refusal(kube: Kube, manifest: dict[str, Any]) -> str:
    answer = await kube.send("POST", manifest["kind"], manifest)
    assert answer.status >= 400, answer.warnings
    return answer.body["message"]


@pytest.mark.parametrize(
    ("first", "volume", "second"),
    [
        ("store/db", "store-db", "store"),
        ("store", "store", "store/db"),
        ("store/a/b", "store-a-b", "store/a"),
    ],
)
async def test_no_pod_gets_an_empty_folder_above_or_below_the_data(tmp_path, first, volume, second) -> None:
    async with kube_api(tmp_path) as kube:
        await node_with(kube, "a", Kept("writer", 0, volume, used_ms=5))
        await kube.create(claim(), user("writer", first))
        assert "each subPath is stored as a separate volume" in await refusal(kube, user("reader", second))
        assert await deploy(kube, claim(), user("reader", second)) == (400, "SWL-400")
        await kube.ok("DELETE", "Deployment/writer")
        assert f"wrote to the claim is in {volume}:" in await refusal(kube, user("reader", second))
        await kube.create(user("reader", first))


async def test_a_pod_whose_claims_are_on_two_nodes_is_refused(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        await node_with(kube, "a", Kept("first", 0, "one", used_ms=5))
        await node_with(kube, "b", Kept("second", 0, "two", used_ms=5))
        await kube.create(claim("one"), claim("two"), user("first", "one"), user("second", "two"))
        text = await refusal(kube, user("both", "one", "two"))
        assert "one is on a, and two is on b" in text
        assert "stratoswarm migrate shop/second --to a" in text
        changed = await kube.send("PUT", "Deployment/second", user("second", "one"))
        assert "one is on a, and two is on b" in changed.body["message"]


async def test_a_claim_whose_user_waits_for_a_node_gets_no_second_volume(tmp_path) -> None:
    async with kube_api(tmp_path) as kube:
        assert await deploy(kube, claim(), user("writer", "store")) == (200, "")
        assert await deploy(kube, claim(), user("reader", "store")) == (200, "")
        specs = [row.spec for row in kube.rows().values()]
        assert [spec.volumes[0].of or spec.name for spec in specs] == ["writer", "writer"]


def refused(*manifests: dict[str, Any]) -> dict[str, list[str]]:
    """Return the words for ``--without`` of each refused object."""
    results = convert_all({key_of(manifest): manifest for manifest in manifests})
    return {
        key.name: [one.offered for one in result.refusals]
        for key, result in results.items()
        if result.refusals
    }


def test_the_claim_of_a_replica_is_not_mounted_as_another_volume() -> None:
    database = workload("db", "StatefulSet", volumeMounts=[{"name": "data", "mountPath": "/data"}])
    database["spec"]["volumeClaimTemplates"] = [claim("data")]
    assert not refused(database, claim("data-db-0"))
    assert refused(database, claim("data-db-0"), user("backup", "data-db-0")).keys() == {"db", "backup"}


@pytest.mark.parametrize(
    ("source", "offered"),
    [
        ({"nfs": {"path": "/"}}, ""),
        ({"hostPath": {"path": "/srv/db"}}, ""),
        ({"hostPath": {"path": "/proc"}}, "hostPath"),
    ],
)
def test_nobody_is_advised_to_leave_data_out(source: dict[str, Any], offered: str) -> None:
    mounts = [{"name": "v", "mountPath": "/v"}]
    assert refused(workload(pod={"volumes": [{"name": "v", **source}]}, volumeMounts=mounts)) == {
        "web": [offered]
    }
    assert refused(workload(pod={"volumeClaimTemplates": [claim()]})) == {"web": [""]}
