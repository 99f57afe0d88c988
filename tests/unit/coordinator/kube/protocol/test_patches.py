"""The three kinds of patches, and that no patch breaks them."""

from __future__ import annotations

import contextlib
import copy
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.kube.protocol import ownership
from swarmlet.coordinator.kube.protocol.patches import (
    PatchError,
    check_size,
    json_patch,
    merge_patch,
    strategic_patch,
)
from swarmlet.manifests.kubernetes.names import LAST_APPLIED

A, B, C = ({"name": name, "value": name.lower()} for name in "ABC")
TCP, UDP = {"containerPort": 53}, {"containerPort": 53, "protocol": "UDP"}


def test_a_merge_patch_removes_by_null_and_replaces_lists() -> None:
    target = {"a": {"b": 1, "c": 2}, "env": [A]}
    assert merge_patch(target, {"a": {"b": None, "d": {"e": None}}, "env": [B]}) == {
        "a": {"c": 2, "d": {}},
        "env": [B],
    }


@pytest.mark.parametrize(
    ("operation", "result"),
    [
        ({"op": "add", "path": "/l/-", "value": 3}, {"l": [1, 2, 3], "a/b": 0}),
        ({"op": "add", "path": "/l/0", "value": 3}, {"l": [3, 1, 2], "a/b": 0}),
        ({"op": "replace", "path": "/l/1", "value": 3}, {"l": [1, 3], "a/b": 0}),
        ({"op": "remove", "path": "/a~1b"}, {"l": [1, 2]}),
        ({"op": "move", "from": "/l/0", "path": "/l/1"}, {"l": [2, 1], "a/b": 0}),
        ({"op": "copy", "from": "/l/1", "path": "/a~1b"}, {"l": [1, 2], "a/b": 2}),
        ({"op": "test", "path": "/l", "value": [1, 2]}, {"l": [1, 2], "a/b": 0}),
    ],
)
def test_each_operation_of_a_json_patch(operation: dict[str, Any], result: object) -> None:
    assert json_patch({"l": [1, 2], "a/b": 0}, [operation]) == result


@pytest.mark.parametrize(
    ("operations", "words"),
    [
        ([{"op": "replace", "path": "/l/2", "value": 0}], "has no '/l/2'"),
        ([{"op": "remove", "path": "/l/-"}], "has no '/l/-'"),
        ([{"op": "test", "path": "/l/0", "value": 2}], "the test of /l/0 failed"),
        ([{"op": "add", "path": "l", "value": 0}], "must begin with /"),
        ([{"op": "add", "path": "/m"}], "needs a  value"),
        ([{"op": "copy", "from": "/l", "path": "/l/-"}] * 30, "more than 50000 values"),
        ({}, "must be a list"),
    ],
)
def test_a_json_patch_that_does_not_fit_says_why(operations: object, words: str) -> None:
    with pytest.raises(PatchError, match=words):
        json_patch({"l": [1, 2]}, operations)


@pytest.mark.parametrize("verb", ["add", "remove", "replace", "test", "move", "copy"])
@pytest.mark.parametrize("path", ["/env/x/y", "/env/PASS/0", "/env/PASS/9/9", "/none", "/l/7"])
def test_a_json_patch_quotes_no_value_and_takes_no_text_apart(verb: str, path: str) -> None:
    target = {"env": {"PASS": "marker"}, "l": []}
    operation = {"op": verb, "from": path, "path": "/out/a" if path == "/none" else path, "value": "m"}
    if verb in {"move", "copy"}:
        operation["path"] = "/out"
    with pytest.raises(PatchError) as refused:
        json_patch(target, [operation])
    assert "marker" not in str(refused.value)
    assert target == {"env": {"PASS": "marker"}, "l": []}


@pytest.mark.parametrize(
    ("target", "patch", "result"),
    [
        ({"env": [A, B]}, {"env": [{"name": "B", "value": "x"}, C]}, {"env": [A, B | {"value": "x"}, C]}),
        ({"env": [A, B]}, {"env": [{"name": "A", "$patch": "delete"}]}, {"env": [B]}),
        ({"env": [A, B]}, {"env": [{"$patch": "replace"}, C]}, {"env": [C]}),
        ({"env": [A, B]}, {"$setElementOrder/env": [{"name": "C"}, {"name": "A"}], "env": [C]},
         {"env": [C, B, A]}),
        ({"args": ["a"]}, {"args": ["b"]}, {"args": ["b"]}),
        ({"s": {"type": "a", "more": 1}}, {"s": {"$retainKeys": ["type"], "type": "b"}},
         {"s": {"type": "b"}}),
        ({"s": {"a": 1}}, {"s": {"$patch": "replace", "b": 2}}, {"s": {"b": 2}}),
        ({"s": {"a": 1}}, {"s": {"$patch": "delete"}}, {}),
        ({"finalizers": ["a", "b"]}, {"finalizers": ["c"], "$deleteFromPrimitiveList/finalizers": ["a"]},
         {"finalizers": ["b", "c"]}),
        ({"ports": [TCP, UDP]}, {"ports": [UDP | {"name": "x"}]}, {"ports": [TCP, UDP | {"name": "x"}]}),
        ({"spec": {"ports": [{"port": 1}]}}, {"spec": {"ports": [{"port": 2}]}},
         {"spec": {"ports": [{"port": 1}, {"port": 2}]}}),
    ],
)  # fmt: skip
def test_a_strategic_patch_merges_by_keys_and_follows_directives(
    target: Any, patch: Any, result: Any
) -> None:
    assert strategic_patch(target, patch) == result


def test_an_item_without_its_key_and_a_value_that_is_too_deep_are_refused() -> None:
    with pytest.raises(PatchError, match="each item of containers must have the field name"):
        strategic_patch({}, {"containers": [{"image": "x"}]})
    deep: list[Any] = []
    for _ in range(50):
        deep = [deep]
    with pytest.raises(PatchError, match="more than 40 levels"):
        check_size(deep)


# ---- on the server's side


def manifest(*env: object, **spec: object) -> dict[str, Any]:
    return {"apiVersion": "v1", "metadata": {"name": "web"}, "spec": {"env": list(env), **spec}}


def test_what_a_manager_no_longer_applies_is_removed_and_what_others_set_stays() -> None:
    first = ownership.applied({}, manifest(A, B, limits={"cpu": 1}, empty={}), "kubectl", force=False)
    edited = ownership.updated(first, strategic_patch(first, {"spec": {"env": [C]}}), "kubectl-set")
    second = ownership.applied(edited, manifest(B), "kubectl", force=False)
    assert second["spec"] == {"env": [B, C]}
    assert ownership.applied(second, manifest(B), "kubectl", force=False) == second


def test_a_field_that_another_manager_changed_is_a_conflict_unless_it_is_forced() -> None:
    first = ownership.applied({}, manifest(A), "kubectl", force=False)
    edited = ownership.updated(first, manifest(A | {"value": "other"}), "kubectl-set")
    with pytest.raises(ownership.FieldConflictError) as refusal:
        ownership.applied(edited, manifest(A), "kubectl", force=False)
    assert refusal.value.conflicts == [("kubectl-set", '.spec.env["name":"A"].value')]
    assert ownership.applied(edited, manifest(A), "kubectl", force=True) == first


def test_a_field_with_two_owners_stays_until_both_leave_it_out() -> None:
    shared = ownership.applied(
        ownership.applied({}, manifest(A), "a", force=False), manifest(A), "b", force=False
    )
    left = ownership.applied(shared, manifest(), "a", force=False)
    assert left["spec"] == {"env": [A]}
    assert ownership.applied(left, manifest(), "b", force=False)["spec"] == {"env": []}


def test_kubectl_takes_over_what_it_applied_on_the_clients_side() -> None:
    live = manifest(A, old=1, edited=2)
    live["metadata"]["annotations"] = {LAST_APPLIED: '{"spec":{"old":1}}'}
    after = ownership.applied(live, manifest(A), "kubectl", force=False)
    assert after["spec"] == {"env": [A], "edited": 2}
    assert '"env"' in after["metadata"]["annotations"][LAST_APPLIED]


_WORDS = st.sampled_from([
    "name", "env", "ports", "containerPort", "protocol", "finalizers", "$patch", "delete", "replace",
    "$retainKeys", "$setElementOrder/env", "$deleteFromPrimitiveList/env", "op", "path", "from", "value",
    "move", "add", "/env", "/env/0", "",
])  # fmt: skip
_VALUES = st.recursive(
    st.none() | st.integers(0, 2) | _WORDS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(_WORDS, inner, max_size=3),
    max_leaves=12,
)


@given(_VALUES, _VALUES)
def test_any_patch_is_applied_or_refused_and_changes_no_argument(target: Any, patch: Any) -> None:
    before = copy.deepcopy((target, patch))
    for apply in (merge_patch, json_patch, strategic_patch):
        with contextlib.suppress(PatchError):
            apply(target, patch)
    with contextlib.suppress(PatchError):
        live = ownership.applied({}, {"spec": target}, "a", force=False)
        ownership.updated(live, ownership.applied(live, {"spec": patch}, "a", force=False), "b")
    assert (target, patch) == before
