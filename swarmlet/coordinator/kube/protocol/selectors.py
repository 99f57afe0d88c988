"""Reads the label and field selectors of a request. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final, NamedTuple

from swarmlet.coordinator.kube.protocol.status import Object, bad_request
from swarmlet.coordinator.kube.views.values import dig, mapping

_KEY: Final = r"[A-Za-z0-9][\w./-]*"
_LABEL: Final = re.compile(
    rf"\s*(?:!\s*(?P<absent>{_KEY})|(?P<key>{_KEY})(?:\s*(?P<sign>==|!=|[=<>])\s*(?P<value>[\w.:/@+-]*)"
    r"|\s+(?P<word>in|notin)\s*\((?P<values>[\w.:/@+,\s-]*)\))?)\s*(?:,(?!\Z)|\Z)",
    re.ASCII,
)
_FIELD: Final = re.compile(r"\s*([\w.]+)\s*(==|!=|=)((?:[^\\,]|\\[\\,=])*)(?:,|\Z)")
_ABOUT: Final = "apiVersion fieldPath kind name namespace resourceVersion uid"
#: The fields that select objects of a kind, beside the name and the namespace.
_FIELDS: Final = {
    "Pod": "spec.nodeName spec.restartPolicy spec.schedulerName spec.serviceAccountName spec.hostNetwork"
    " status.phase status.podIP status.nominatedNodeName",
    "Event": "reason type source reportingComponent "
    + " ".join(f"involvedObject.{name}" for name in _ABOUT.split()),
    "Node": "spec.unschedulable",
    "Namespace": "status.phase",
    "Secret": "type",
    "Service": "spec.clusterIP spec.type",
    "Job": "status.successful",
    "ReplicaSet": "status.replicas",
    "ReplicationController": "status.replicas",
}
_PATHS: Final = {"source": "source.component", "status.successful": "status.succeeded"}
_UNSET: Final = {"spec.unschedulable": "false", "spec.hostNetwork": "false", "status.successful": "0"}
_LONGEST: Final = 4096


class Selector(NamedTuple):
    """Conditions on objects; ``name`` is the one name that they allow, or empty."""

    tests: tuple[Callable[[Object], bool], ...] = ()
    name: str = ""

    def matches(self, view: Object) -> bool:
        """Return whether an object meets all conditions."""
        return all(test(view) for test in self.tests)


def selector_of(kind: str, labels: str, fields: str) -> Selector:
    """Return the conditions of ``labelSelector`` and ``fieldSelector``.

    Raises:
        StatusError: One is malformed, or names a field that does not select this kind.
    """
    by_label = [_label_test(term) for term in _terms(_LABEL, labels, "app=web,tier in (a,b),!old")]
    terms = [
        (term[1], term[2] != "!=", re.sub(r"\\(.)", r"\1", term[3]))
        for term in _terms(_FIELD, fields.strip(","), "status.phase!=Running")
    ]
    by_field = [_field_test(kind, field, value, is_equal=is_equal) for field, is_equal, value in terms]
    names = (value for field, is_equal, value in terms if field == "metadata.name" and is_equal)
    return Selector((*by_label, *by_field), next(names, ""))


def _terms(pattern: re.Pattern[str], text: str, example: str) -> list[re.Match[str]]:
    terms, at, text = [], 0, text.strip()
    while at < len(text):
        term = pattern.match(text, at) if len(text) <= _LONGEST else None
        if term is None:
            raise bad_request(f"invalid selector at {text[at : at + 40]!r}: use the form  {example}")
        terms.append(term)
        at = term.end()
    return terms


def _label_test(term: re.Match[str]) -> Callable[[Object], bool]:
    key, sign = term["absent"] or term["key"], term["sign"] or term["word"]
    values = [value.strip() for value in (term["value"] or term["values"] or "").split(",")]
    if sign in {"<", ">"} and _number(values[0]) is None:
        raise bad_request(
            f"the selector compares {key} with {values[0][:40]!r}, which must be a whole number"
        )

    def test(view: Object) -> bool:
        label = mapping(view, "metadata", "labels").get(key)
        if sign is None:
            return (label is None) == bool(term["absent"])
        if sign in {"<", ">"}:
            number, bound = _number(str(label)), int(values[0])
            return number is not None and (number < bound if sign == "<" else number > bound)
        return (label in values) != (sign in {"!=", "notin"})

    return test


def _number(text: str) -> int | None:
    return int(text) if re.fullmatch(r"-?[0-9]{1,18}", text) else None


def _field_test(kind: str, field: str, value: str, *, is_equal: bool) -> Callable[[Object], bool]:
    known = ["metadata.name", "metadata.namespace", *_FIELDS.get(kind, "").split()]
    if field not in known:
        raise bad_request(
            f"the field {field[:60]} cannot be used to select a {kind}; supported fields: {', '.join(known)}"
        )
    path = _PATHS.get(field, field).split(".")

    def test(view: Object) -> bool:
        actual = dig(view, *path)
        text = _UNSET.get(field, "") if actual is None else str(actual)
        return ((text.lower() if isinstance(actual, bool) else text) == value) == is_equal

    return test
