"""The host names of a deployment, against each other and against those of the cluster."""

from __future__ import annotations

import pytest
from msgspec import UNSET

from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.coordinator.control.deployments.host_names import doubled, refuse_taken, spread, still_connected
from swarmlet.errors import SwarmletError
from swarmlet.model.spec import Together
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import MOST_NAMES, RestartPolicy
from tests.fakes.network import Named, service
from tests.unit.coordinator.api.test_api import WORK, api

MANY = tuple(f"/n{number}" for number in range(MOST_NAMES))


@pytest.mark.parametrize(
    ("together", "names", "kept"),
    [
        (Together(("db",)), UNSET, UNSET),
        (Together(("db", "sql")), ("proxy/db", "sql"), ("sql", "proxy/db")),
        (Together(("db", "sql")), (), ()),
        (Together(("sql",)), MANY, ("sql", *MANY[:-1])),
        (UNSET, ("/db",), ("/db",)),
    ],
)
def test_a_container_that_is_spread_keeps_the_names_that_its_engine_gave(together, names, kept) -> None:
    spec = spread(service("shop/db", together=together, names=names).spec)
    assert (spec.together, spec.names) == (UNSET, kept)


@pytest.mark.parametrize(
    ("rows", "refusal"),
    [
        ([service("shop/sql", "/DB")], "the name /db is already used by store"),
        ([service("shop/a", "/x"), service("shop/b", "/x")], "the name /x is already used by a"),
        ([service("shop/sql", "db", "proxy/db", "/other")], ""),
        ([service("blog/store", "/db")], ""),
        ([service("blog/new", "/db"), service("blog/store")], ""),
        ([service("shop/sql", "/stopped", "/failed")], ""),
    ],
)
def test_a_name_for_all_belongs_to_one_running_workload(rows, refusal) -> None:
    named = Named()
    named.run(service("blog/store", "/db", "proxy/db"), "a")
    named.run(service("blog/stopped", "/stopped", stopping=True), "a")
    named.run(service("blog/failed", "/failed", restart=RestartPolicy.ON_FAILURE), "a")
    named.change("blog-failed.0.1", state=AssignmentState.FAILED)
    if refusal:
        with pytest.raises(SwarmletError, match=refusal):
            refuse_taken(named.cluster, [row.spec for row in rows])
    else:
        refuse_taken(named.cluster, [row.spec for row in rows])


def test_a_name_of_two_workloads_is_warned_of_unless_their_engine_shares_it() -> None:
    specs = [service("shop/db").spec, service("shop/cache", "db").spec]
    assert [*doubled("shop", specs)] == [
        "db and cache both use the name db, which resolves to only one of them"
    ]
    assert not [*doubled("shop", [service(f"shop/{name}", together=Together(("x",))).spec for name in "ab"])]


async def test_a_deployment_that_prunes_passes_a_name_for_all_on(tmp_path) -> None:
    async with api(tmp_path, planning=False) as client:

        async def deploy(name: str, **more) -> int:
            workload = WORK | {"name": name, "mode": "service", "names": ["/db"]}
            body = {"app": "shop", "workloads": [workload], **more}
            return (await client.ask("POST", "/v1/deployments", body))[0]

        assert [await deploy("old"), await deploy("new"), await deploy("new", prune=True)] == [200, 400, 200]


@pytest.mark.parametrize(
    ("names", "fields", "is_warned"),
    [
        (["/db"], {}, True),
        (["office/db"], {}, True),
        (["office/sql", "/sql", "lab/db"], {}, False),  # the same apps can still connect
        ([], {"env": {"A": "1"}}, False),  # the update closes the connections
    ],
)
def test_leaving_a_shared_network_without_a_restart_warns_of_open_connections(names, fields, is_warned):
    named = Named()
    named.run(service("shop/db", "office/db", "/db"), "a")
    diffs = differences(named.cluster, "shop", [service("shop/db", *names, **fields).spec], prune=False)
    steps = [warning.rpartition("  ")[2] for warning in still_connected(named.cluster, diffs)]
    assert steps == ["stratoswarm restart db"] * is_warned
