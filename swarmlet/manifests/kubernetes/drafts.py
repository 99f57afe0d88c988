"""Collects the fields of the workload that one container becomes, each with its place in the object. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any, Final

from swarmlet import decoding
from swarmlet.errors import SwarmletError
from swarmlet.manifests import body
from swarmlet.manifests.kubernetes.names import HELM_RELEASE, Key, app_of, secret_name
from swarmlet.manifests.kubernetes.namespaces import Namespace
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.manifests.validation import refusals, workload_spec
from swarmlet.model.workload_requests import SubmitRequest

#: An option of ``run``, which the coordinator's sentences name beside a field.
_OPTION: Final = re.compile(r" \((?:--[a-z-]+|after --|IMAGE)\)")


@dataclass
class Sources:
    """The other objects that one object uses, the contents of its files by digest, and its shared volumes."""

    namespace: Namespace
    uses: set[Key] = field(default_factory=set)
    contents: dict[str, bytes] = field(default_factory=dict)
    claims: set[str] = field(default_factory=set)

    def find(self, kind: str, name: Part, *, optional: bool = False) -> Part | None:
        """Return the object that ``name`` names; wait for a missing one unless it is ``optional``."""
        key = Key(kind, self.namespace.name, name.required().text())
        self.uses.add(key)
        top = self.namespace.find(kind, key.name)
        if top is None and name and not optional:
            name.wait(str(key))
        return top

    def keys(self, kind: str, name: Part, *, optional: bool) -> list[str]:
        """Return the keys of a ConfigMap or a Secret."""
        self.find(kind, name, optional=optional)
        return list(self.namespace.data(kind, name.text()))

    def config(self, name: Part, key: Part, *, optional: bool) -> bytes | None:
        """Return the value of a key of a ConfigMap."""
        top = self.find("ConfigMap", name, optional=optional)
        value = self.namespace.data("ConfigMap", name.text()).get(key.required().text())
        if top is not None and key and value is None and not optional:
            key.wait(f"the key {key.text()} of ConfigMap {name.text()}")
        return value

    def secret(self, name: Part, key: Part, *, optional: bool) -> str | None:
        """Return the cluster's secret for a key of a Secret: empty if its value is, ``None`` if missing."""
        top = self.find("Secret", name, optional=True)
        stored = secret_name(self.namespace.name, name.text(), key.required().text())
        value = self.namespace.data("Secret", name.text()).get(key.text())
        if value or ((top is None or value is not None) and stored in self.namespace.options.stored_secrets):
            return stored
        if top is not None and top.at("type").text() == HELM_RELEASE:
            name.refuse("this Secret stores a Helm release, which pods cannot use: specify another Secret")
        if value is None and name and key and not optional:
            name.wait(f"the key {key.text()} of Secret {name.text()}", stored)
        return None if value is None else ""


@dataclass
class Draft:
    """The fields of a request so far, for one container of a pod."""

    pod: Pod
    container: Part
    sources: Sources
    fields: dict[str, Any] = field(default_factory=dict)
    #: The paths of its volumes and scratch directories, each with the pod's volume and the folder in that.
    mounted: dict[str, tuple[str, str]] = field(default_factory=dict)
    _origins: dict[str, Part] = field(default_factory=dict)

    @property
    def identity(self) -> tuple[str, str]:
        """The namespace and the name of the container's workload; a step belongs to the first."""
        return self.pod.key.namespace, self.fields.get("name", self.pod.workload_names[0])

    def put(self, path: str, value: Any, origin: Part) -> None:
        """Set a field; ``path`` has dots between its names."""
        parent, name = self._place(path, origin)
        parent[name] = value

    def add(self, path: str, value: Any, origin: Part) -> None:
        """Add a value to a list, unless it is there."""
        parent, name = self._place(path, origin)
        values = parent.setdefault(name, [])
        if value not in values:
            self._origins[f"{path}.{len(values)}"] = origin
            values.append(value)

    def enter(self, path: str, key: str, value: Any, origin: Part) -> None:
        """Set an entry of a map."""
        parent, name = self._place(path, origin)
        parent.setdefault(name, {})[key] = value
        self._origins[f"{path}.{key}"] = origin

    def _place(self, path: str, origin: Part) -> tuple[dict[str, Any], str]:
        *above, name = path.split(".")
        self._origins.setdefault(path, origin)
        parent = self.fields
        for step in above:
            parent = parent.setdefault(step, {})
        return parent, name

    def request(self) -> SubmitRequest | None:
        """Return the request; refuse what the coordinator would, each at its place in the object."""
        faults = list(body.faults(SubmitRequest, self.fields))
        for fault in faults:
            self._origin([str(name) for name in fault.path]).refuse(_OPTION.sub("", fault.text))
        if faults:
            return None
        request = decoding.convert(self.fields, SubmitRequest)
        try:
            workload_spec(request, "0" * 16, app_of(self.pod.key.namespace))
        except SwarmletError as refusal:
            details = [(fault.field, fault.detail) for fault in refusals(request)]
            for path, detail in details or [("", str(refusal.fields["detail"]))]:
                self._origin(path.split(".")).refuse(_OPTION.sub("", detail))
            return None
        return request

    def _origin(self, path: list[str]) -> Part:
        starts = (".".join(path[:count]) for count in range(len(path), 0, -1))
        return next((self._origins[start] for start in starts if start in self._origins), self.container)
