"""Objects of kubectl change together with what follows from them, or not at all."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.store import objects, queries
from swarmlet.coordinator.store import work_commands as cw
from swarmlet.coordinator.views.audit import audit_view
from tests.fakes.history import T0, Bench, submit


def change(*stored: cw.StoredObject, steps: tuple[cw.ObjectStep, ...] = ()) -> cw.ChangeObjects:
    return cw.ChangeObjects(at_ms=T0, actor="uid:0", name="ConfigMap page", objects=stored, steps=steps)


def page(revision: int = 0, value: bytes | None = b"closed", name: str = "page") -> cw.StoredObject:
    return cw.StoredObject("ConfigMap", "shop", name, revision, value)


def deploy(name: str) -> cw.Deploy:
    return cw.Deploy(at_ms=T0, actor="uid:0", app="shop", submit=(cw.Asked(name, submit(name).spec),))


SECRET = cw.SetSecret(at_ms=T0, actor="uid:0", name="password", version=1, value=b"closed")


def test_an_object_has_the_number_of_its_last_change_and_refuses_a_change_of_an_earlier_one(
    bench: Bench,
) -> None:
    first = bench.do(change(page())).seq
    assert objects.objects(bench.db) == [page(first)]
    assert bench.refusal(change(page())) == "SWL-546"
    second = bench.do(change(page(first, b"other"))).seq
    assert bench.refusal(change(page(first, None))) == "SWL-546"
    bench.do(change(page(second, None)))
    assert objects.objects(bench.db) == []


def test_a_step_that_is_refused_leaves_no_object_and_no_secret(bench: Bench) -> None:
    bench.do(submit("taken"))
    assert bench.refusal(change(page(), steps=(SECRET, deploy("taken")))) == "SWL-505"
    assert bench.do(change(page(), steps=(SECRET, deploy("free")))).workloads == ("free",)
    assert queries.secret(bench.db, "password") is not None


def test_objects_have_limits_and_can_shrink_beyond_them(
    bench: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    revision = bench.do(change(page(), page(name="b"), page(name="c"))).seq
    monkeypatch.setattr(objects, "MOST_OBJECTS", 1)
    monkeypatch.setattr(objects, "MOST_BYTES", 6)
    assert bench.refusal(change(page(value=b"", name="d"))) == "SWL-547"
    assert bench.refusal(change(page(revision, b"a longer one"))) == "SWL-547"
    bench.do(change(page(revision, None)))
    assert [stored.name for stored in objects.objects(bench.db)] == ["b", "c"]


def test_the_audit_log_names_objects_and_steps_without_their_values(bench: Bench) -> None:
    bench.do(change(page(), steps=(SECRET, deploy("web"))))
    view = audit_view(queries.audit(bench.db, limit=1)[0])
    assert (view.action, view.subject) == ("change-objects", "ConfigMap page")
    assert view.detail == (
        "name=ConfigMap page objects=ConfigMap shop/page"
        " steps=set-secret name=password version=1; deploy app=shop submit=web"
    )
