"""The records of apps and instances: the store keeps them, or adopts them from its workloads."""

from __future__ import annotations

import itertools

from hypothesis import given
from hypothesis import strategies as st
from msgspec import UNSET

from swarmlet.coordinator.apps.adoption import adopt_names
from swarmlet.coordinator.store import commands as c
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store import work_commands as cw
from swarmlet.model.requests import AppSource
from tests.fakes.history import T0, Bench, dump, init
from tests.fakes.records import spec

ADOPT = cw.AdoptApps(at_ms=T0, actor="coordinator")


class Apps(Bench):
    def __init__(self, *, keeps_apps=True):
        super().__init__()
        self.do(init(keeps_apps=keeps_apps))
        self._numbers = itertools.count(1)

    def start(self, app, service, name="", *, at_ms=None):
        """Stop what has the service's place or its name on nodes, submit it, and return its id."""
        number, name = next(self._numbers), name or service
        rows = queries.workloads(self.db)
        stop = (
            row
            for row in rows
            if row.spec.name == name or (row.spec.app, row.spec.own_name) == (app, service)
        )
        new = cw.Asked(f"w{number}", spec(name, app=app, service=UNSET if name == service else service))
        ids = tuple(row.workload_id for row in stop)
        self.do(cw.Deploy(at_ms=at_ms or T0 + number, actor="uid:0", app=app, stop=ids, submit=(new,)))
        return new.workload_id

    def delete(self, workload_id):
        self.do(cw.StopWorkload(at_ms=T0, actor="uid:0", workload_id=workload_id))
        return self.do(c.Prune(at_ms=T0, actor="coordinator", workloads=(workload_id,)))

    def describe(self):
        """Return the names on nodes and the latest workloads of each app."""
        found = queries.snapshot(self.db)
        workloads = {instance.app_id: instance.workloads for instance in found.instances}
        return {app.name: (app.names, workloads[app.app_id]) for app in found.apps}


def test_the_latest_workload_of_a_service_is_the_last_one_submitted_whatever_the_clock_said() -> None:
    store = Apps()
    store.start("shop", "web", at_ms=T0 + 9000)
    later = store.start("shop", "web", at_ms=T0 + 1)
    assert store.describe() == {"shop": ({"web": "web"}, {"web": later})}
    assert len({row.instance for row in queries.workloads(store.db)}) == 1


def test_a_service_that_takes_the_name_of_another_in_its_app_replaces_it() -> None:
    store = Apps()
    store.start("shop", "db")
    heir = store.start("shop", "postgres", "db")
    assert store.describe() == {"shop": ({"postgres": "db"}, {"postgres": heir})}


def test_a_name_that_passes_to_another_app_leaves_the_first_one_its_service() -> None:
    store = Apps()
    first, second = store.start("shop", "web"), store.start("blog", "web")
    assert store.describe() == {"shop": ({}, {"web": first}), "blog": ({"web": "web"}, {"web": second})}


def test_an_app_ends_with_its_last_service_and_its_id_is_not_used_again() -> None:
    store = Apps()
    old, web, db = store.start("shop", "web"), store.start("shop", "web"), store.start("shop", "db")
    store.do(cw.Deploy(at_ms=T0, actor="uid:0", app="shop", source=AppSource("pc:/shop")))
    (before,) = queries.snapshot(store.db).apps
    store.delete(old)
    store.delete(db)
    assert store.describe() == {"shop": ({"web": "web"}, {"web": web})}
    assert queries.snapshot(store.db).apps[0].source == AppSource("pc:/shop")
    assert store.delete(web).instances == (before.app_id,)
    assert [dump(store.db)[table] for table in ("app", "app_name", "instance", "definition")] == [[]] * 4
    store.start("shop", "web")
    (after,) = queries.snapshot(store.db).apps
    assert (after.app_id != before.app_id, after.source) == (True, None)


STEPS = st.lists(
    st.tuples(
        st.sampled_from(["shop", "blog"]), st.sampled_from(["web", "db"]), st.sampled_from(["web", "db", "x"])
    ),
    max_size=8,
)


@given(STEPS, STEPS)
def test_an_adopted_store_has_the_records_of_one_that_always_kept_them(before, after) -> None:
    kept, adopted = Apps(), Apps(keeps_apps=False)
    for step in before:
        kept.start(*step)
        adopted.start(*step)
    rows = queries.workloads(adopted.db)
    assert adopted.describe() == {}
    assert adopted.do(ADOPT).changed
    assert queries.workloads(adopted.db) == rows
    assert {one.instance_id: one.workloads for one in queries.snapshot(adopted.db).instances} == {
        key: one.workloads for key, one in adopt_names(rows).instances.items()
    }
    for step in after:
        kept.start(*step)
        adopted.start(*step)
    assert not adopted.do(ADOPT).changed
    assert adopted.describe() == kept.describe()
