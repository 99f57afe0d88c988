"""Decides whether a change may keep values of variables that its sender cannot see. Pure.

Somebody who chooses what a container runs reads its variables in the output. So sealed values stay only while
the program stays the same, unless the sender may exec, or has written these values.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import Any, Final

import msgspec

from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.redaction import containers_of, values_of, words_of
from swarmlet.coordinator.kube.views.values import dig, mapping, mappings, template_in
from swarmlet.coordinator.sealing.copied_values import has_copy
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.kubernetes.names import Key

#: The ConfigMaps of a namespace by name.
Configs = Mapping[str, Object]

#: The fields of pods and containers that do not choose the program. Every other field may.
_HARMLESS: Final = frozenset({
    "nodeName", "nodeSelector", "affinity", "tolerations", "topologySpreadConstraints", "priorityClassName",
    "terminationGracePeriodSeconds", "activeDeadlineSeconds", "resources", "ports", "imagePullPolicy",
})  # fmt: skip
#: Variables by which shells, loaders and interpreters run other code.
_LOADS_CODE: Final = re.compile(
    r"(LD_|BASH|PYTHON|PERL|RUBY|PHP|LUA_|DOTNET_|CORECLR_|GIT_|GLIBC_).*|ENV|HOME|IFS|PS4|SHELL|ZDOTDIR"
    r"|.*(PATH|OPTS|OPTIONS|FLAGS|ARGS|CMD|COMMAND|SCRIPT)"
)


def may_read(access: Access) -> bool:
    """Return whether somebody can read the variables of a workload anyway."""
    return access.exec or access.role >= Role.ADMIN


def values_in(manifest: Object) -> set[str]:
    """Return the values that an object gives to variables."""
    return values_of(template_in(manifest).get("spec"))


def texts_in(body: object) -> Iterator[str]:
    """Yield all texts of a request's body: its sender knows them."""
    if isinstance(body, dict | list | tuple):
        for part in body.values() if isinstance(body, dict) else body:
            yield from texts_in(part)
    else:
        yield str(body)


def exposing(before: Object, after: Object, configs: Configs, known: AbstractSet[str]) -> str:
    """Return the part of an object whose change could show a value that is not ``known``, if there is one."""
    hidden, staying = values_in(before) - known, values_in(after)
    words = {*words_of(template_in(after).get("spec"))} - known
    if has_copy("\0".join(words), hidden - staying):
        return "a variable whose value also appears in a command"
    return changed_program(before, after, configs, configs) if hidden & staying else ""


def changed_program(before: Object, after: Object, old_configs: Configs, new_configs: Configs) -> str:
    """Return the first part of what a pod runs that differs between two forms of its object."""
    old, new = _program(before, old_configs), _program(after, new_configs)
    return next((name for name in old | new if old.get(name) != new.get(name)), "")


def uses_config(manifest: Object) -> bool:
    """Return whether the pod of an object names a ConfigMap."""
    return b'"configMap' in msgspec.json.encode(template_in(manifest).get("spec"))


def refusal(access: Access, key: Key, part: str) -> SwarmletError:
    """Return the refusal of a change of ``part``, which would keep the sealed values of an object."""
    return error(Code.KEEPS_SEALED_VALUES, name=str(key), part=part, user=access.shown)


def _program(manifest: Object, configs: Configs) -> dict[str, Any]:
    """Return all that decides what a pod runs, by the words for each part."""
    pod = mapping(template_in(manifest), "spec")
    parts = {name: part for name, part in pod.items() if name not in {"containers", "initContainers"}}
    for volume in mappings(pod, "volumes"):
        for source in (volume, *mappings(volume, "projected", "sources")):
            if name := dig(source, "configMap", "name"):
                config = configs.get(name, {})
                parts[f"the files of ConfigMap {name}"] = config.get("data"), config.get("binaryData")
    parts["containers"] = [container.get("name") for container in containers_of(pod)]
    for container in containers_of(pod):
        fields = {
            name: dig(part, "exec") if name.endswith("Probe") else part
            for name, part in container.items()
            if name != "env" and name not in _HARMLESS
        }
        fields |= {f"the variable {name}": value for name, value in _steering(container, configs).items()}
        parts |= {f"{name} of {container.get('name')}": part for name, part in fields.items()}
    return {name: part for name, part in parts.items() if name not in _HARMLESS and part not in ([], {})}


def _steering(container: Object, configs: Configs) -> dict[str, Any]:
    """Return the variables of a container that load code, take other values, or are part of a command."""
    variables: dict[str, Any] = {}
    for source in mappings(container, "envFrom"):
        data = mapping(configs.get(dig(source, "configMapRef", "name") or ""), "data")
        variables |= {f"{source.get('prefix', '')}{name}": value for name, value in data.items()}
    for variable in mappings(container, "env"):
        reference = mapping(variable, "valueFrom", "configMapKeyRef")
        stored = dig(configs.get(reference.get("name", "")), "data", reference.get("key", ""))
        variables[str(variable.get("name"))] = variable.get("value") or stored or variable.get("valueFrom")
    texts = (*words_of(container), *map(str, variables.values()))
    named = {name for text in texts for name in re.findall(r"\$[({]?([\w.-]+)", text)}
    named |= {re.split(r"[.-]", name)[0] for name in named}
    return {
        name: value
        for name, value in variables.items()
        if name in named or _LOADS_CODE.fullmatch(name) or "$(" in str(value)
    }
