"""Converts the variables and the command of a container. Pure."""

from __future__ import annotations

import math
import re
from typing import Final, NamedTuple

from swarmlet.manifests.kubernetes.drafts import Draft
from swarmlet.manifests.kubernetes.names import LAST_APPLIED
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.model.spec import INDEX
from swarmlet.model.text import HIDDEN
from swarmlet.model.warning_classes import Harmless

_REFERENCE: Final = re.compile(r"\$\$|\$\(([^()]{1,255})\)")
_OF_METADATA: Final = re.compile(r"metadata\.(labels|annotations)\['(.*)'\]\Z")
#: Stands for the address of a pod, which its engine chooses after the variables are set.
_ANY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - inside the container


class _Variable(NamedTuple):
    """The value of a variable, or the name of the secret that has it."""

    text: str
    origin: Part
    is_secret: bool = False
    is_node_name: bool = False


def set_program(draft: Draft) -> None:
    """Set the variables and the command of a container."""
    variables = _variables(draft)
    for name, variable in variables.items():
        if variable.is_secret:
            draft.enter("secret_env", name, variable.text, variable.origin)
        elif variable.is_node_name:
            draft.add("container.node_name_env", name, variable.origin)
        else:
            draft.enter(
                "env", name, _with_target_ports(draft, variable.text, variable.origin), variable.origin
            )
    entrypoint = "command" if draft.pod.is_process else "container.entrypoint"
    for field, words in (
        (entrypoint, draft.container.at("command")),
        ("command", draft.container.at("args")),
    ):
        if items := words.items():
            texts = [_with_target_ports(draft, _expanded(draft, item, variables), item) for item in items]
            draft.put(field, [*draft.fields.get(field, ()), *texts], words)


def _variables(draft: Draft) -> dict[str, _Variable]:
    variables: dict[str, _Variable] = {}
    for source in draft.container.at("envFrom").items():
        prefix = source.at("prefix").text()
        keys = _all_keys(draft, source)
        draft.sources.namespace.budget.spend(size=len(prefix) * len(keys))
        variables |= {prefix + key: variable for key, variable in keys.items()}
    for entry in draft.container.at("env").items():
        name, source = entry.at("name").required().text(), entry.at("valueFrom")
        variable = (
            _value_from(draft, source)
            if source
            else _Variable(_expanded(draft, entry.at("value"), variables), entry)
        )
        if name and variable is not None:
            variables[name] = variable
    return variables


def _all_keys(draft: Draft, source: Part) -> dict[str, _Variable]:
    """Return a variable for each key of the ConfigMap or the Secret of an entry of ``envFrom``."""
    kind, reference = ("Secret", source.at("secretRef"))
    if not reference:
        kind, reference = "ConfigMap", source.at("configMapRef")
    keys = draft.sources.keys(kind, reference.at("name"), optional=reference.at("optional").flag())
    variables = {key: _key_variable(draft, kind, reference, reference._replace(value=key)) for key in keys}
    return {name: variable for name, variable in variables.items() if variable is not None}


def _key_variable(draft: Draft, kind: str, reference: Part, key: Part) -> _Variable | None:
    """Return the variable for a key of a ConfigMap or a Secret; ``None`` if that is missing."""
    name, optional = reference.at("name"), reference.at("optional").flag()
    if kind == "Secret":
        secret = draft.sources.secret(name, key, optional=optional)
        return None if secret is None else _Variable(secret, reference, is_secret=bool(secret))
    value = draft.sources.config(name, key, optional=optional)
    draft.sources.namespace.budget.spend(size=len(value or b""))
    return None if value is None else _Variable(value.decode(errors="replace"), reference)


def _value_from(draft: Draft, source: Part) -> _Variable | None:
    """Return the variable for a ``valueFrom``."""
    for field, kind in (("configMapKeyRef", "ConfigMap"), ("secretKeyRef", "Secret")):
        if reference := source.at(field):
            return _key_variable(draft, kind, reference, reference.at("key"))
    options = draft.sources.namespace.options
    is_left_out = draft.pod.is_process or "fieldRef" in options.without
    if source.at("fieldRef", "fieldPath").text() == "spec.nodeName" and not is_left_out:
        return _Variable("", source, is_node_name=True)
    pod = draft.pod
    if source.at("fieldRef", "fieldPath").text() == "metadata.name" and not (
        pod.is_process or pod.key.kind == "Pod"
    ):
        draft.put("container.expand_index", value=True, origin=source)
        return _Variable(f"{pod.key.name}-{INDEX}", source)
    text = downward(draft, source)
    return None if text is None else _Variable(text, source)


def downward(draft: Draft, source: Part) -> str | None:
    """Return the fact about a pod that a ``fieldRef`` or a ``resourceFieldRef`` asks for."""
    if reference := source.at("resourceFieldRef"):
        own = draft.container.at("name").text()
        if reference.at("containerName").text(own) != own:
            reference.at("containerName").warn(
                Harmless.DETAIL, f"is ignored: the value comes from the container {own[:63]}"
            )
        group, _, name = reference.at("resource").required().text().partition(".")
        amount = draft.container.at("resources", group, name) or draft.container.at(
            "resources", "limits", name
        )
        if not amount:
            reference.warn(
                Harmless.FAILS_OPENLY, "is ignored, because the container does not set that limit or request"
            )
            return None
        return str(math.ceil(amount.quantity() / (reference.at("divisor").quantity() or 1)))
    if not source.at("fieldRef"):
        source.refuse("the value must have configMapKeyRef, secretKeyRef, fieldRef or resourceFieldRef")
        return None
    text = _field_ref(draft, source.at("fieldRef", "fieldPath").required())
    draft.sources.namespace.budget.spend(values=(text or "").count("\n"), size=len(text or ""))
    return text


def _field_ref(draft: Draft, path: Part) -> str | None:
    pod, is_left_out = draft.pod, "fieldRef" in draft.sources.namespace.options.without
    name, metadata = path.text(), pod.template.at("metadata")
    # What kubectl applied last has the values of variables, and files are not sealed.
    if match := _OF_METADATA.match(name):
        return "" if match[2] == LAST_APPLIED else metadata.at(match[1], match[2]).text()
    if name in {"metadata.labels", "metadata.annotations"}:
        entries = sorted(metadata.at(name.removeprefix("metadata.")).labels().items())
        return "\n".join(f'{key}="{value}"' for key, value in entries if key != LAST_APPLIED)
    if name == "metadata.name" and pod.has_peers:
        path.refuse(
            "all pods would get the same name here: only a container's variables can have the pod's name",
            "fieldRef",
        )
        return None
    if (
        name in {"status.podIP", "status.podIPs"}
        and not is_left_out
        and not (pod.is_process or pod.spec.at("hostNetwork").flag())
    ):
        if pod.has_peers:
            path.refuse(
                "a pod's address is not known before it starts: use the pod's name for its peers, or "
                f"{_ANY_ADDRESS} to listen on",
                "fieldRef",
            )
        else:
            path.warn(
                Harmless.FAILS_OPENLY,
                f"is {_ANY_ADDRESS}: the program can listen on that address, but others cannot connect to it",
            )
        return _ANY_ADDRESS
    known = {
        "metadata.name": pod.key.name if pod.key.kind == "Pod" else f"{pod.key.name}-0",
        "metadata.namespace": pod.key.namespace,
        "spec.serviceAccountName": pod.spec.at("serviceAccountName").text("default"),
    }
    if name and name not in known:
        advice = (
            "read $SWARM_NODE_NAME in the program instead"
            if name == "spec.nodeName"
            else "set a literal value instead"
        )
        path.refuse(f"{name[:63]} is not known before a replica starts: {advice}", "fieldRef")
    return known.get(name)


def _expanded(draft: Draft, word: Part, variables: dict[str, _Variable]) -> str:
    """Return a text with values in place of ``$(NAME)``; unknown names stay, and ``$$`` is ``$``."""
    if word.text() == HIDDEN:
        word.refuse(f"{HIDDEN} is a placeholder for a hidden value: replace it with the real value")

    def value(match: re.Match[str]) -> str:
        variable = variables.get(match[1] or "") or _of_service(draft, match[1], word)
        if variable is None:
            return match[0] if match[1] else "$"
        if variable.is_secret:
            word.refuse(
                f"{match[0]} is a secret, which cannot be inserted into another string: let a shell read"
                f" ${match[1]}, or keep the whole text in the Secret"
            )
        if variable.is_node_name:
            word.refuse(f"{match[0]} is not known before a replica starts: let a shell read ${match[1]}")
        return variable.text

    text, budget = word.text(), draft.sources.namespace.budget
    budget.spend(values=text.count("$"))
    named = (variables[name].text for name in _REFERENCE.findall(text) if name in variables)
    budget.spend_text(len(text) + sum(map(len, named)))
    return _REFERENCE.sub(value, text)


def _of_service(draft: Draft, name: str | None, origin: Part) -> _Variable | None:
    """Return a variable of a Service, as a pod finds it in ``$(NAME)``."""
    namespace = draft.sources.namespace
    if name not in namespace.variables or namespace.is_as_before(draft.pod):
        return None
    if not draft.pod.has_service_links:
        origin.warn(Harmless.AS_ORIGINAL, f"$({name}) is not expanded, because enableServiceLinks is false")
        return None
    text, key = namespace.variables[name]
    draft.sources.uses.add(key)
    return _Variable(text, origin)


def _with_target_ports(draft: Draft, text: str, origin: Part) -> str:
    """Return a text with the ports at which Services are reached; warn of names that are not found."""
    namespace, pod = draft.sources.namespace, draft.pod
    for service in namespace.services:
        if service.key.name not in text or not service.is_named_in(text):
            continue
        draft.sources.uses.add(service.key)
        if reason := namespace.why_not_found(service):
            if service.type not in {"ClusterIP", "ExternalName"} and not service.selects(pod):
                origin.warn(
                    Harmless.FAILS_OPENLY,
                    f"the name {service.key.name} does not resolve: {reason}",
                    namespace.topic_of(service),
                )
        elif namespace.has_engine_name(service, pod):
            pods = namespace.selected(service)
            text = service.redirected(text, pods[0]) if any(map(namespace.is_together, pods)) else text
        elif pod.is_process:
            origin.warn(
                Harmless.FAILS_OPENLY,
                f"a process cannot resolve the name {service.key.name}: use the variable $SWARM_SERVICE_... "
                "instead",
            )
        elif pod.spec.at("hostNetwork").flag():
            origin.warn(
                Harmless.FAILS_OPENLY,
                f"the name {service.key.name} does not resolve: {pod.key} {pod.why_apart}",
            )
    return text
