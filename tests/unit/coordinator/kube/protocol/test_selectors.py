"""Label and field selectors."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.kube.protocol.selectors import selector_of
from swarmlet.coordinator.kube.protocol.status import StatusError
from swarmlet.coordinator.kube.tables import length

POD = {
    "metadata": {"name": "web-0", "labels": {"app": "web", "example.com/tier": "3", "empty": ""}},
    "spec": {"nodeName": "a,b"},
    "status": {"phase": "Running"},
}


@pytest.mark.parametrize(
    ("holds", "fails"),
    [
        ("app=web", "app=db"),
        ("app == web", "app!=web"),
        ("other!=web", "other=web"),
        ("app in (db, web)", "app notin (db,web)"),
        ("other notin (a)", "other in (a)"),
        ("app,!other", "app,other"),
        ("empty=", "!empty"),
        ("example.com/tier>2,app in (web),empty", "example.com/tier<3"),
        ("", "app>1"),
    ],
)
def test_labels_select(holds, fails) -> None:
    assert selector_of("Pod", holds, "").matches(POD)
    assert not selector_of("Pod", fails, "").matches(POD)


@pytest.mark.parametrize(
    ("holds", "fails"),
    [
        ("status.phase!=Failed,status.phase!=Succeeded", "status.phase==Failed"),
        (r"spec.nodeName=a\,b", "spec.nodeName="),
        ("spec.hostNetwork=false,metadata.name=web-0", "metadata.name!=web-0"),
    ],
)
def test_fields_select(holds, fails) -> None:
    assert selector_of("Pod", "", holds).matches(POD)
    assert not selector_of("Pod", "", fails).matches(POD)


@pytest.mark.parametrize(
    ("labels", "fields", "words"),
    [
        ("app=web,", "", "use the form"),
        ("app in web", "", "use the form"),
        ("app>x", "", "whole number"),
        ("", "spec.image=x", "supported fields: metadata.name"),
        ("", "status.phase", "use the form"),
    ],
)
def test_a_malformed_selector_is_refused_with_what_to_write(labels, fields, words) -> None:
    with pytest.raises(StatusError, match=words):
        selector_of("Pod", labels, fields)


@given(st.text("a1 ,=!<>()\\.-in", max_size=20))
def test_any_text_selects_or_is_refused(text) -> None:
    for labels, fields in ((text, ""), ("", f"metadata.name{text}")):
        try:
            outcome = selector_of("Pod", labels, fields).matches(POD)
        except StatusError as refusal:
            outcome = refusal.code
        assert outcome in {True, False, 400}


def test_ages_are_short() -> None:
    ages = [length(seconds) for seconds in (-3, 119, 120, 303, 601, 11_000, 40_000, 200_000, 10**7)]
    assert ages == ["0s", "119s", "2m", "5m3s", "10m", "3h3m", "11h", "2d7h", "115d"]
