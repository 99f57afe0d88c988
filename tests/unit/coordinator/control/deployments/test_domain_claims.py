"""A domain has one application, and a cluster one proxy, by whichever request a workload starts."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from swarmlet.coordinator.control.deployments.deploy import steer_of
from swarmlet.coordinator.control.deployments.domain_claims import claimed
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import SteerWorkload
from swarmlet.errors import SwarmletError
from swarmlet.model.network_spec import Domain, Proxy
from swarmlet.model.proxy_workload import proxy_deployment
from swarmlet.model.redeploy_request import as_copy, deployment_of
from swarmlet.model.rollout import Rollout
from swarmlet.model.states import AssignmentState
from tests.fakes.network import service
from tests.fakes.records import AGENT
from tests.unit.coordinator.api.test_api import Client, api
from tests.unit.coordinator.domains.samples import SHOP, with_proxy


@pytest.mark.parametrize(
    ("path", "fields", "why"),
    [
        ("blog/web", {"domains": (Domain(SHOP, "/blog"),)}, "belongs to the app shop"),
        ("shop/api", {"domains": (Domain(SHOP, "/ADMIN/"),)}, "with different settings"),
        ("shop/api", {"domains": (Domain(SHOP, certificate="new"),)}, "already uses the certificate tls"),
        ("blog/proxy", {"proxy": Proxy()}, "one proxy"),
    ],
)
def test_a_deployment_is_refused_what_another_workload_has(path, fields, why) -> None:
    named = with_proxy(Domain(SHOP, "/admin", visitors=("10.0.0.1",), certificate="tls"))
    with pytest.raises(SwarmletError, match=why):
        claimed(named.cluster, [service(path, **fields).spec])


def test_labels_lose_the_paths_above_a_guarded_one_that_is_taken() -> None:
    implied = Domain(SHOP, "/admin", visitors=("10.0.0.1",), implied=True), Domain(SHOP, implied=True)
    asked = service("shop/api", domains=(*implied, Domain("api.local"))).spec
    (spec,), (warning,) = claimed(with_proxy(Domain(SHOP, "/admin")).cluster, [asked])
    assert (spec.domains, "gets no domain from its labels" in warning) == ((Domain("api.local"),), True)


def test_labels_keep_their_other_paths_which_would_go_to_another_workload() -> None:
    taken, free = (Domain(SHOP, path, visitors=("10.0.0.1",), implied=True) for path in ("/api", "/admin"))
    named = with_proxy(Domain(SHOP), Domain(SHOP, "/api"))
    (spec,), _ = claimed(named.cluster, [service("shop/admin", domains=(taken, free)).spec])
    assert spec.domains == (free,)


def test_labels_do_not_get_the_domain_of_the_dashboard_and_a_workload_that_has_it_gets_no_site() -> None:
    named = with_proxy(Domain(SHOP))
    named.cluster.cluster = msgspec.structs.replace(named.cluster.cluster, dashboard=SHOP)
    named.state.follow(Result())
    asked = service("shop/api", domains=(Domain(SHOP, "/v1", implied=True),)).spec
    (spec,), (warning,) = claimed(named.cluster, [asked])
    assert (bool(spec.domains), "belongs to the dashboard" in warning) == (False, True)
    assert not named.state.directory.sites


def at(name: str, path: str = "/", host: str = SHOP) -> dict[str, object]:
    usual = {"kind": "process", "mode": "service", "command": ["true"]}
    return usual | {"name": name, "domains": [{"name": host, "path": path}]}


async def deployed(client: Client, *workloads: object, **options: object) -> Any:
    body = {"app": "shop", "workloads": workloads, **options}
    status, answer = await client.ask("POST", "/v1/deployments", body)
    assert status == 200, answer
    return answer


async def reasons(client: Client) -> dict[str, str]:
    return {item["path"]: item["why"] for item in (await client.ask("GET", "/v1/domains"))[1]["items"]}


@pytest.mark.parametrize("is_stopped_first", [True, False])
async def test_a_workload_gives_its_path_up_when_it_is_pruned(tmp_path, is_stopped_first: bool) -> None:
    async with api(tmp_path, planning=False) as client:
        await deployed(client, at("web"), at("admin", "/admin"))
        if is_stopped_first:
            await client.ask("POST", "/v1/workloads/admin/stop", {})
            (warning,) = (await deployed(client, at("web")))["warnings"]
            assert warning.startswith(
                f"{SHOP}/admin returns error 503, because it is routed to admin, which is stopped;"
            )
            await deployed(client, at("web"), prune=True, dry_run=True)
            assert (await reasons(client))["/admin"].startswith("visitors get error 503: admin is stopped;")
        assert (await deployed(client, at("web"), prune=True))["warnings"] == []
        assert [*await reasons(client)] == ["/"]


async def deploy(client: Client, app: str, name: str, word: str = "first") -> int:
    web = {
        "kind": "process",
        "name": "web",
        "mode": "service",
        "command": [word],
        "domains": [{"name": name}],
    }
    web |= {"restart": "never", "update": {"healthy_for_s": 0}}
    status, answer = await client.ask("POST", "/v1/deployments", {"app": app, "workloads": [web]})
    assert status == 200 or "belongs to" in str(answer)
    return status


async def replica_in(client: Client, state: AssignmentState) -> str:
    """Bring the only replica into a state; return the id of its workload."""
    await client.parts.until(lambda: client.parts.cluster.assignments)
    (record,) = client.parts.cluster.assignments.values()
    await client.parts.observe(record.assignment_id, state)
    return record.workload_id


async def test_a_failed_service_does_not_come_back_to_a_domain_that_another_has_taken(tmp_path) -> None:
    async with api(tmp_path) as client:
        client.parts.cluster.put_agent(await client.parts.join("pi"), AGENT)
        assert await deploy(client, "shop", SHOP) == 200
        shop = await replica_in(client, AssignmentState.FAILED)
        assert await deploy(client, "blog", SHOP) == 200
        for action, body in (("restart", {}), ("scale", {"replicas": 2})):
            _, answer = await client.ask("POST", f"/v1/workloads/{shop}/{action}", body)
            assert "belongs to another app now" in str(answer)


async def test_an_update_keeps_the_domain_to_which_it_may_go_back(tmp_path) -> None:
    async with api(tmp_path) as client:
        client.parts.cluster.put_agent(await client.parts.join("pi"), AGENT)
        await deploy(client, "shop", SHOP)
        await replica_in(client, AssignmentState.RUNNING)
        assert await deploy(client, "shop", "new.example.com", "second") == 200
        assert await deploy(client, "blog", SHOP) == 400


async def test_a_revert_does_not_take_a_domain_back_from_another_application(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        await deploy(client, "shop", SHOP)
        (shop,) = client.parts.cluster.workloads
        await deploy(client, "shop", "new.example.com", "second")
        row = client.parts.cluster.workloads[shop]
        settled = steer_of(row, Rollout(newest=2, previous=1), 2)
        await client.parts.apply(SteerWorkload, steer=settled)
        assert await deploy(client, "blog", SHOP) == 200
        _, answer = await client.ask("POST", f"/v1/workloads/{shop}/update", {"action": "revert"})
        assert "belongs to another app now" in str(answer)


async def test_neither_scaling_nor_a_restored_copy_makes_a_second_proxy(tmp_path) -> None:
    request = proxy_deployment(Proxy(email="ana@example.com"), "")
    async with api(tmp_path) as client:
        await client.ask("POST", "/v1/deployments", raw=msgspec.json.encode(request))
        _, answer = await client.ask("POST", "/v1/workloads/domains/scale", {"replicas": 2})
        restored = deployment_of([row.spec for row in client.parts.cluster.workloads.values()])
    assert "one proxy" in str(answer)
    assert restored.workloads[0].proxy == request.workloads[0].proxy
    assert not as_copy(restored, "copy", {}).workloads[0].proxy


async def test_a_new_proxy_stops_the_one_that_failed_before_it(tmp_path) -> None:
    proxy = {"kind": "process", "mode": "service", "command": ["caddy"], "restart": "never", "proxy": {}}
    async with api(tmp_path) as client:
        client.parts.cluster.put_agent(await client.parts.join("pi"), AGENT)
        await client.ask("POST", "/v1/workloads", proxy | {"name": "first"})
        await replica_in(client, AssignmentState.FAILED)
        _, second = await client.ask("POST", "/v1/workloads", proxy | {"name": "second"})
        rows = client.parts.cluster.workloads.values()
        assert {row.spec.name: row.stopping for row in rows} == {"first": True, "second": False}
        assert (await client.ask("GET", "/v1/domains"))[1]["proxy"]["workload_id"] == second["workload_id"]


async def test_a_dry_run_names_domains_with_what_keeps_them_from_being_served(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:
        view = await deployed(client, at("web", "/a"), at("wiki", host="wiki.locl"), dry_run=True)
    off = "domains are off; to start the proxy that serves them, run  stratoswarm domains on"
    assert [item["domains"] for item in view["items"]] == [
        {f"https://{SHOP}/a": off},
        {"https://wiki.locl": off},
    ]
    assert view["warnings"] == [
        "wiki.locl is treated as a public domain, which needs a DNS record: did you mean wiki.local?"
    ]
