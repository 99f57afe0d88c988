"""Which workloads an application finds by which names, and where the border of a limited person lies."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from swarmlet.coordinator.state.service_directory import ServiceDirectory, acting_scopes
from swarmlet.model.container_setup import JoinedNetwork
from swarmlet.model.people import Granted
from swarmlet.model.spec import Isolation, Mode, Network, Together
from swarmlet.model.workload import Kind, OneOff
from tests.fakes.network import ANA, IN_LAB, LAB, service
from tests.fakes.records import workload

WEB = service("shop/web")
BOX = {"kind": Kind.CONTAINER, "image": "box"}


def found(directory: ServiceDirectory, caller=WEB) -> dict[str, str]:
    """Return the other workloads that one finds, by their host names."""
    targets = directory.found_by(caller).items()
    return {name: key for key, target in targets for name in target.names if key != caller.workload_id}


def missed(directory: ServiceDirectory) -> list[tuple[str, str, str | None]]:
    every = directory.reach_of("shop").missed
    return [(row.workload_id, name, rival and rival.workload_id) for row, name, rival in every]


@pytest.mark.parametrize(
    ("other", "names"),
    [
        (service("shop/db"), ["db"]),
        (service("shop/db", mode=Mode.DAEMON), ["db"]),
        (service("shop/db", "SQL", "db"), ["db", "sql"]),
        (service("shop/db", "/sql"), ["db", "sql"]),
        (service("shop/db", "back/sql"), ["db"]),
        (service("shop/db", **BOX, together=Together(("Store",))), ["db", "store"]),
        (service("blog/db", "sql"), []),
        (service("blog/db", "/SQL"), ["sql"]),
        (service("blog/db", "back/sql"), []),
        (service("shop/db", names=()), []),
        (service("shop/db", network=Network.NONE), []),
        (service("shop/db", isolation=Isolation.STRICT), []),
        (service("shop/db", "/sql", stopping=True), []),
        (service("shop/db", "/sql", mode=Mode.BATCH), []),
        (service("shop/db", "/sql", mode=Mode.CRON), []),
        (workload("db", mode=Mode.SERVICE), []),
    ],
)
def test_a_workload_finds_the_services_of_its_application_and_the_names_for_all(other, names) -> None:
    assert found(ServiceDirectory([WEB, other])) == dict.fromkeys(names, other.workload_id)


def test_one_name_in_a_network_lets_the_whole_application_find_the_others_there() -> None:
    gate, blog = service("shop/gate", "proxy/gate"), service("blog/app", "proxy/blog", "back/admin")
    directory = ServiceDirectory([WEB, gate, blog, service("blog/db"), service("wiki/app", "back/wiki")])
    assert found(directory) == {"gate": "shop-gate", "blog": "blog-app"}
    assert found(directory, blog) == {"db": "blog-db", "gate": "shop-gate", "wiki": "wiki-app"}
    assert directory.callers["blog-app"] == {"shop", "blog", "wiki"}
    assert "shop-web" not in directory.found_by(blog)


@pytest.mark.parametrize(
    ("winner", "loser"),
    [
        (service("shop/db", created_ms=2), service("shop/old", "db", created_ms=1)),
        (service("shop/new", "db", created_ms=2), service("blog/old", "/db", created_ms=1)),
        (service("shop/z", "db", created_ms=1), service("shop/a", "db", created_ms=2)),
        (service("wiki/z", "/db", created_ms=1), service("blog/a", "/db", created_ms=2)),
        (service("blog/a", "/db"), service("wiki/z", "/db")),
    ],
)
def test_a_name_of_two_leads_to_the_own_workload_and_else_to_the_older_one(winner, loser) -> None:
    for rows in ([WEB, winner, loser], [loser, winner, WEB]):
        directory = ServiceDirectory(rows)
        assert found(directory)["db"] == winner.workload_id
        assert missed(directory) == [(loser.workload_id, "db", winner.workload_id)]


def test_a_failed_service_keeps_its_own_names_and_shares_none() -> None:
    failed = service("shop/db", "sql", "/orders", "proxy/db")
    blog = service("blog/app", "proxy/blog")
    directory = ServiceDirectory([WEB, failed, blog], ended={"shop-db"})
    assert found(directory) == {"db": "shop-db", "sql": "shop-db"}
    assert found(directory, blog) == {}


@pytest.mark.parametrize(
    "task",
    [service("shop/job", mode=Mode.BATCH), workload("job", one_off=OneOff("shop-web", "shop"))],
    ids=["task", "one-off"],
)
def test_a_task_finds_the_services_of_its_application_and_has_no_name(task) -> None:
    directory = ServiceDirectory([WEB, task])
    assert (found(directory, task), found(directory)) == ({"web": "shop-web"}, {})
    assert directory.is_member(task)


@pytest.mark.parametrize(
    ("rows", "members"),
    [
        ([WEB], []),
        ([service("shop/web", "proxy/web")], ["shop-web"]),
        ([service(f"shop/{name}", **BOX, together=Together((name,))) for name in "ab"], []),
        ([service(f"shop/{name}", **BOX, network=Network.HOST) for name in "ab"], []),
        ([WEB, service("shop/db"), service("shop/apart", names=())], ["shop-web", "shop-db"]),
    ],
    ids=["alone", "awaits others", "together", "in the device's network", "two"],
)
def test_nodes_hear_only_of_workloads_that_need_service_addresses(rows, members) -> None:
    assert [row.workload_id for row in filter(ServiceDirectory(rows).is_member, rows)] == members


def test_a_name_of_the_engine_is_not_hidden_by_a_workload_that_is_called_so() -> None:
    green = service("shop/green", **BOX, together=Together(("green", "web")), created_ms=9)
    reach = ServiceDirectory([service("shop/web", **BOX), green]).reach_of("shop")
    assert [(key, target.names) for key, target in reach.targets.items()] == [
        ("shop-green", ("green", "web"))
    ]


# ---- limited people


@pytest.mark.parametrize(
    ("changes", "scopes"),
    [
        ({"exec": False}, {LAB}),
        ({"role": Granted.VIEWER}, {LAB}),
        ({"role": Granted.VIEWER, "exec": False}, set()),
        ({"scope": ""}, set()),
    ],
)
def test_only_a_limited_person_who_can_run_something_makes_a_border(changes, scopes) -> None:
    assert acting_scopes([replace(ANA, **changes)]) == scopes


def test_within_an_application_the_border_bars_only_the_callers_that_she_may_enter() -> None:
    mine, cache = service("shop/mine", **IN_LAB), service("shop/cache", **IN_LAB)
    directory = ServiceDirectory([WEB, mine, cache], {LAB})
    assert (found(directory, mine), [*directory.barred(mine)]) == ({"cache": "shop-cache"}, ["shop-web"])
    assert (found(directory), directory.barred(WEB)) == ({"mine": "shop-mine", "cache": "shop-cache"}, [])
    assert ServiceDirectory([WEB, mine, cache]).barred(mine) == []


@pytest.mark.parametrize("name", ["/db", "proxy/db"])
@pytest.mark.parametrize(("of_caller", "of_target"), [({}, {}), (IN_LAB, IN_LAB), (IN_LAB, {}), ({}, IN_LAB)])
def test_between_applications_no_name_crosses_the_border_either_way(name, of_caller, of_target) -> None:
    caller = service("shop/web", "proxy/web", **of_caller)
    directory = ServiceDirectory([caller, service("blog/db", name, **of_target)], {LAB})
    expected = ({"db": "blog-db"}, []) if of_caller == of_target else ({}, [("blog-db", "db", None)])
    assert (found(directory, caller), missed(directory)) == expected


def test_an_older_name_beyond_the_border_takes_nothing_from_a_newer_one() -> None:
    hers, theirs = service("hers/db", "proxy/db", **IN_LAB), service("blog/db", "proxy/db", created_ms=1)
    directory = ServiceDirectory([service("shop/web", "proxy/web"), hers, theirs], {LAB})
    assert found(directory) == {"db": "blog-db"}


SCOPES = st.frozensets(st.sampled_from([LAB, "floor=1"]))
NAMES = st.lists(st.sampled_from(["a", "x", "/a", "/x", "net/a", "net/x"]), unique=True, max_size=3)
PATHS = st.sampled_from([f"{app}/{name}" for app in ("shop", "blog") for name in "abc"])
KINDS = st.sampled_from([{}, {"mode": Mode.BATCH}, {"stopping": True}, BOX | {"together": Together(("x",))}])


@given(st.dictionaries(PATHS, st.tuples(NAMES, SCOPES, KINDS, st.integers(0, 2)), min_size=2), SCOPES)
def test_no_caller_finds_a_workload_that_is_hidden_from_a_scope_with_the_caller(drawn, acting) -> None:
    rows, seen_by = [], {}
    for path, (names, scopes, kind, created_ms) in drawn.items():
        constraints = tuple(f"label.{scope.replace('=', '==')}" for scope in scopes)
        rows.append(service(path, *names, constraints=constraints, created_ms=created_ms, **kind))
        seen_by[rows[-1].workload_id] = scopes & acting
    directory = ServiceDirectory(rows, acting)
    for row in rows:
        targets, own = directory.found_by(row), seen_by[row.workload_id]
        assert all(own <= seen_by[key] for key in targets)
        assert not any(own <= seen_by[key] for key in directory.barred(row))
        names = [name for target in targets.values() for name in target.names]
        assert len(names) == len(set(names))


def test_no_name_leads_out_of_the_networks_that_a_service_has_chosen() -> None:
    def joined(path: str, networks: tuple[str, ...], *names: str):
        together = Together(("Engine",), networks=tuple(map(JoinedNetwork, networks)))
        return service(path, *names, **BOX, together=together)

    web, api = joined("shop/web", ("", "front"), "proxy/web"), joined("shop/api", ("", "back"), "office/api")
    db, others = (
        joined("shop/db", ("back",)),
        [service("blog/gate", "proxy/gate"), service("hr/ldap", "office/ldap")],
    )
    directory = ServiceDirectory([web, api, db, *others, service("all/mail", "/mail")])
    assert found(directory, web).keys() - {"engine"} == {"api", "gate", "mail"}
    assert found(directory, api).keys() - {"engine"} == {"web", "db", "ldap", "mail"}
    assert found(directory, db) == {}
    assert "hr-ldap" in directory.barred(web)
