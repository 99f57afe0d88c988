"""Reads the objects of files, and finds the line of each remark about them. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from swarmlet.manifests import document
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.document import Fault, FaultyError, Line, Value
from swarmlet.manifests.kubernetes.names import DEFAULT, LAST_APPLIED, Key, Manifest, key_of
from swarmlet.manifests.kubernetes.object_reader import Remark, part_of
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.warning_classes import Harmless

#: The beginning of an action of Helm's templates, outside comments.
_ACTION: Final = re.compile(
    rb"(?m)^[^#\n]{0,400}?\{\{-? *"
    rb"(?:\$?\.(?:Values|Release|Chart)\b|(?:include|template|if|range|with|toYaml) )"
)
_OF_CHART: Final = re.compile(r"\{\{-? *(?:\$?\.(?:Values|Release|Chart)\b|include \")")
_LITERAL: Final = re.compile(r"(?:true|false|0|-?[1-9][0-9]{0,17})\Z")
_NOT_RENDERED: Final = (
    "this is a Helm chart template, which must be rendered first:  helm template NAME CHART | stratoswarm "
    "deploy -"
)
_TOO_LARGE: Final = (
    "the file is larger than 1 MiB: split it into several files in one folder, and put large data into an "
    "image"
)
_HOOK_AT_ONCE: Final = (
    "this Helm hook is deployed together with the other objects, as by  kubectl apply; to keep the order, "
    "use  helm install"
)
_HOOK_LEFT_OUT: Final = "is ignored: Helm runs this hook only for a test, a rollback or a deletion"
_KUSTOMIZATION: Final = (
    "this is a kustomization, which must be rendered first:  kubectl kustomize FOLDER | stratoswarm deploy -"
)


class Objects:
    """The objects of some files, and the faults of the files themselves."""

    def __init__(self, files: Mapping[str, bytes], namespace: str | None = None) -> None:
        """Read files by name; ``namespace`` is the one that the user named for all objects.

        Raises:
            TooLargeError: The files have too much together.
        """
        self.manifests: dict[Key, Manifest] = {}
        self.faults: list[Fault] = []
        self.notices: list[Loss] = []
        #: Whether all files could be read; else objects seem to be missing that are not.
        self.is_whole = True
        self._values: dict[Key, Value] = {}
        self._namespace = namespace
        budget = Budget()
        for name, data in files.items():
            try:
                values, faults = _documents(name, data, budget)
            except FaultyError as error:
                self.faults.append(error.fault)
                self.is_whole = False
                continue
            self.faults += faults
            for value in values:
                self._add(value)

    def _add(self, value: Value) -> None:
        top = parts_of(value)
        kind = text_of(top.get("kind"))
        if kind.endswith("List") and "items" in top:
            for item in items_of(top["items"]):
                self._add(item)
        elif not kind or not text_of(top.get("apiVersion")):
            self.faults.append(value.fault("this is not a Kubernetes object: it lacks apiVersion or kind"))
        elif text_of(top["apiVersion"]).startswith("kustomize.config.k8s.io/"):
            self.faults.append(top["kind"].fault(_KUSTOMIZATION))
        else:
            self._add_object(value)

    def _add_object(self, value: Value) -> None:
        manifest = _plain(value)
        key = key_of(manifest, self._namespace or DEFAULT)
        if events := part_of(manifest).at("metadata", "annotations", "helm.sh/hook").text():
            is_needed = "install" in events or "upgrade" in events
            text = _HOOK_AT_ONCE if is_needed else _HOOK_LEFT_OUT
            notice = Fault(value.line, f"{key.kind[:63]}/{key.name[:63]}", text)
            self.notices.append(classify(Harmless.AS_ORIGINAL if is_needed else Harmless.NO_EFFECT, notice))
            if not is_needed:
                return
        if key in self._values and key.name:
            first = self._values[key].line
            if manifest != self.manifests[key]:
                place = f"{getattr(first, 'file', '')}:{first}"
                text = f"this object is already defined in {place}: remove or rename one of the two"
                self.faults.append(Fault(value.line, f"{key.kind}/{key.name}", text))
            return
        self.manifests[key], self._values[key] = manifest, value
        if self._namespace not in {None, key.namespace} and key.kind != "Namespace":
            text = (
                f"the namespace is {key.namespace[:63]}, but --namespace is {self._namespace}: remove one "
                "of them"
            )
            self.faults.append(self.fault(key, Remark("metadata.namespace", text)))

    def typed(self, key: Key) -> dict[str, Any]:
        """Return an object with numbers and truth values, where these read exactly as they were written."""
        return dict(_plain(self._values[key], is_typed=True))

    def fault(self, key: Key, remark: Remark) -> Fault:
        """Return a remark with the line of its value, or of the nearest one above it that the file has."""
        value = self._values[key]
        wanted = f"{value.path}.{remark.path}".lstrip(".")
        while (child := _child_towards(value, wanted)) is not None:
            value = child
        return Fault(value.line, f"{key.kind[:63]}/{key.name[:63]} {remark.path}".strip(), remark.text)


def _documents(name: str, data: bytes, budget: Budget) -> tuple[list[Value], list[Fault]]:
    """Return the documents of a file and their faults.

    Raises:
        FaultyError: The file cannot be read, or is a template.
    """
    if len(data) > document.MOST_BYTES:
        raise FaultyError(Line(1, name), _TOO_LARGE)
    action = _ACTION.search(data)
    template = action and FaultyError(Line(data.count(b"\n", 0, action.end()) + 1, name), _NOT_RENDERED)
    try:
        values, faults = document.read_all(data, name, budget)
    except FaultyError as error:
        raise template or error from None
    if template and (faults or any(unrendered(list(map(_plain, values))))):
        raise template
    if b"{{" in data and (fault := next((one for one in faults if one.text == document.NAME_NOT_TEXT), None)):
        raise FaultyError(fault.line, "this file is a template: replace each {{ }} with a value")
    return values, faults


def unrendered(value: object, path: str = "") -> Iterator[Remark]:
    """Yield a remark for each action of a chart in an object; the files of a ConfigMap may be templates."""
    if isinstance(value, str) and _OF_CHART.search(value):
        yield Remark(path, _NOT_RENDERED)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from unrendered(item, f"{path}[{index}]")
    elif isinstance(value, dict):
        for name, part in value.items():
            has_files = name == "data" and isinstance(part, dict) and "\n" in "".join(map(str, part.values()))
            if not has_files and name != LAST_APPLIED:
                yield from unrendered(part, f"{path}.{name}".lstrip("."))


def _child_towards(value: Value, path: str) -> Value | None:
    """Return the value in a map or a list at which a longer path goes on; a name may have dots."""
    rest = path[len(value.path) :]
    if isinstance(value.content, list):
        index = re.match(r"\[(\d+)\]", rest)
        return value.content[int(index[1])] if index and int(index[1]) < len(value.content) else None
    rest = rest.removeprefix(".")
    ends = [len(rest), *reversed([sign.start() for sign in re.finditer(r"[.\[]", rest)])] if rest else []
    return next((parts_of(value)[rest[:end]] for end in ends if rest[:end] in parts_of(value)), None)


def _plain(value: Value, *, is_typed: bool = False) -> Any:
    """Return a value as JSON has it; numbers and truth values are texts unless it ``is_typed``."""
    if isinstance(value.content, dict):
        return {name: _plain(entry, is_typed=is_typed) for name, entry in value.content.items()}
    if isinstance(value.content, list):
        return [_plain(entry, is_typed=is_typed) for entry in value.content]
    if is_typed and value.content and not value.quoted and _LITERAL.match(value.content):
        return json.loads(value.content)
    return value.content
