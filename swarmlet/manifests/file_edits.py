"""Changes the domains or the backup schedule in a Compose file or a deploy file. Pure."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET

from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.compose.project import read_first
from swarmlet.manifests.compose.to_deploy_file import is_compose
from swarmlet.manifests.document import FaultyError, Value
from swarmlet.manifests.domains import domain_of, normal_path
from swarmlet.manifests.values import pairs_of, parts_of, text_of
from swarmlet.manifests.yaml_patch import Bare, Data, data_of, patched
from swarmlet.model.names import to_node_name
from swarmlet.model.pasted_file import DomainEdit, EditRequest, ScheduleEdit

_Map = dict[str, Data]
#: The labels by which other proxies get a domain.
_DOMAIN_LABEL: Final = r"(?i)traefik\.(http\.routers\..+|(.+\.)?frontend)\.rule\Z|caddy(_\d+)?\Z"


class _Keys(NamedTuple):
    """The keys of one kind of file; ``dollar`` is how it writes that sign."""

    services: str
    domains: tuple[str, str]
    backup: str
    dollar: str


_COMPOSE: Final = _Keys("services", ("x-domain", "x-domains"), "x-backup", "$$")
_DEPLOY_FILE: Final = _Keys("workloads", ("domain", "domains"), "backup", "$")


class _Edit(NamedTuple):
    """The data that a file may have afterwards, best first, and how a user makes the change."""

    choices: Sequence[_Map]
    by_hand: str


def edited(request: EditRequest) -> str:
    """Return the text of a request with its one change; all else in it stays as it was written.

    Raises:
        SwarmletError: ``SWL-608``: the change is not possible, or would change something else too.
    """
    given = [one for one in (request.add_domain, request.remove_domain, request.backup) if one is not UNSET]
    if len(given) != 1 or bool(request.service) != (request.backup is UNSET):
        hint = "send  service  with  add_domain  or  remove_domain,  or send only  backup"
        raise invalid_request("the request must ask for exactly one change", hint)
    root = _read(request.text)
    keys, old = _COMPOSE if is_compose(root) else _DEPLOY_FILE, _map(data_of(root))
    if not _map(old.get(keys.services)):
        raise invalid_request(
            "only a Compose file or a deploy file with its own services can be changed this way",
            "make the change in the file itself",
        )
    if request.add_domain:
        edit = _Service(root, keys, request.service).adding(request.add_domain)
    elif request.remove_domain:
        edit = _Service(root, keys, request.service).removing(request.remove_domain)
    else:
        edit = _scheduling(old, keys, request.backup or None)
    for new in edit.choices:
        text = patched(request.text, old, new)
        with contextlib.suppress(SwarmletError):
            if text is not None and data_of(_read(text)) == new:
                return text
    raise invalid_request(
        "the file cannot be changed automatically: it is TOML, has several documents, or shares that part "
        "with other parts through an anchor",
        edit.by_hand,
    )


def _read(text: str) -> Value:
    try:
        root, faults = read_first(text.encode(), "", Budget())
    except FaultyError as unreadable:
        faults = [unreadable.fault]
    except TooLargeError as excess:
        raise invalid_request(str(excess), "make the file smaller") from None
    if faults:
        detail = f"the file has an error in line {faults[0].line}: {faults[0].text}"
        raise invalid_request(detail, "fix that error first")
    return root


def _map(data: Data) -> _Map:
    return data if isinstance(data, dict) else {}


def _without(data: _Map, key: str) -> _Map:
    return {name: value for name, value in data.items() if name != key}


# ---- domains


class _Service:
    """One service of a file, found by its key or by the name that the cluster shows."""

    def __init__(self, root: Value, keys: _Keys, shown: str) -> None:
        services = parts_of(parts_of(root)[keys.services])
        names = [name for name in services if name == shown or to_node_name(name) == shown]
        if not names:
            raise invalid_request(f"the file has no service {shown}", "add the service to the file first")
        self._name = shown if shown in names else names[0]
        self._file, self._keys, self._services = _map(data_of(root)), keys, services
        self._fields = _map(data_of(services[self._name]))
        self._key = next((key for key in keys.domains if self._fields.get(key) is not None), keys.domains[0])
        given = self._fields.get(self._key)
        self._entries = given if isinstance(given, list) else [] if given is None else [given]
        self._has_labels = keys is _COMPOSE and _has_proxy_labels(services[self._name])

    def adding(self, domain: DomainEdit) -> _Edit:
        name, path = _normal(domain)
        port = f":{domain.port}" if domain.port else ""
        entry = f"{name}{port}{path.rstrip('/')}".replace("$", self._keys.dollar)
        by_hand = f"add  {entry}  to  {self._key}  of the service {self._name} in the file"
        if (name, path) in map(self._address, self._entries):
            detail = f"{self._name} already has the domain {name}{path.rstrip('/')}"
            raise invalid_request(detail, "to change its port, remove the domain and add it again")
        if self._has_labels and self._fields.get(self._key) is None:
            raise invalid_request(
                f"{self._name} gets its domains from proxy labels or VIRTUAL_HOST, and  x-domain  would "
                "replace them",
                f"list those domains and  {entry}  under  x-domain  of the service {self._name} in the file",
            )
        self._refuse_extends(by_hand)
        value = entry if self._fields.get(self._key) is None else [*self._entries, entry]
        return _Edit([self._with({**self._fields, self._key: value})], by_hand)

    def removing(self, domain: DomainEdit) -> _Edit:
        name, path = _normal(domain)
        shown = f"{name}{path.rstrip('/')}"
        rest = [entry for entry in self._entries if self._address(entry) != (name, path)]
        if len(rest) == len(self._entries):
            raise invalid_request(
                f"{shown} is not written in  {self._key}  of the service {self._name}",
                "if it comes from a variable, a proxy label or  extends,  remove it there",
            )
        by_hand = f"remove  {shown}  from  {self._key}  of the service {self._name} in the file"
        self._refuse_extends(by_hand)
        choices = [{**self._fields, self._key: rest}]
        if not (rest or self._has_labels or "extends" in self._fields):  # those would give it domains again
            choices.insert(0, _without(self._fields, self._key))
        return _Edit([*map(self._with, choices)], by_hand)

    def _with(self, fields: _Map) -> _Map:
        key = self._keys.services
        return {**self._file, key: {**_map(self._file[key]), self._name: fields}}

    def _address(self, entry: Data) -> tuple[str, str] | None:
        """Return the name and the path of an entry; ``None`` if only a variable says them."""
        fields = entry if isinstance(entry, dict) else {"name": entry}
        name, path = (str(fields.get(key) or "").replace(self._keys.dollar, "$") for key in ("name", "path"))
        try:
            domain = domain_of(name)
            return domain.name, normal_path(path) if path else domain.path
        except ValueError:
            return None

    def _refuse_extends(self, by_hand: str) -> None:
        """Refuse a change that another service would inherit, or that hides inherited domains."""
        bases = {name: _base_of(service) for name, service in self._services.items()}
        own = {name for name, one in self._services.items() if parts_of(one).keys() & self._keys.domains}
        if heirs := [name for name, base in bases.items() if base == self._name and name not in own]:
            detail = f"the service {heirs[0]} extends {self._name}, so its domains would change too"
            raise invalid_request(detail, by_hand)
        base, seen = bases[self._name], {self._name}
        while self._name not in own and base in bases and base not in seen:
            if base in own or _has_proxy_labels(self._services[base]):
                detail = f"{self._name} inherits domains from {base}, and its own would replace them"
                raise invalid_request(detail, f"{by_hand}, together with the inherited domains")
            seen.add(base)
            base = bases[base]


def _normal(domain: DomainEdit) -> tuple[str, str]:
    try:
        named = domain_of(domain.name)
        path = normal_path(domain.path)
    except ValueError as why:
        raise invalid_request(str(why), "correct the domain") from None
    if named.port or named.path != "/":
        raise invalid_request("the name of a domain cannot include a port or a path", "give them separately")
    return named.name, path


def _base_of(service: Value) -> str:
    extends = parts_of(service).get("extends")
    return text_of(extends) or text_of(parts_of(extends).get("service"))


def _has_proxy_labels(service: Value) -> bool:
    """Return whether a service asks another proxy for a domain, whatever its variables are."""
    keys = parts_of(service)
    labels = dict((*pairs_of(keys.get("labels")), *pairs_of(parts_of(keys.get("deploy")).get("labels"))))
    is_off = text_of(labels.get("traefik.enable")).lower() == "false"
    asked = (name for name in labels if not (is_off and name.startswith("traefik.")))
    variables = dict(pairs_of(keys.get("environment")))
    return any(re.match(_DOMAIN_LABEL, name) for name in asked) or any(
        name.startswith("VIRTUAL_HOST") for name in variables
    )


# ---- the schedule of backups


def _scheduling(file: _Map, keys: _Keys, schedule: ScheduleEdit | None) -> _Edit:
    """Return the change of the schedule, at the top of a file and in each service that has a part of it."""
    services = {name: _map(one) for name, one in _map(file[keys.services]).items()}
    has_schedule = any("schedule" in _map(one.get(keys.backup)) for one in (file, *services.values()))
    if schedule is None and not has_schedule:
        raise invalid_request("the file has no backup schedule", "there is nothing to remove")
    wanted: _Map = dict.fromkeys(ScheduleEdit.__struct_fields__)
    if schedule is not None:
        wanted = dict(_fields_of(schedule, keys.dollar))

    def changed(owner: _Map, *, keeps_key: bool, is_home: bool = False) -> _Map:
        old = _map(owner.get(keys.backup))
        is_home = is_home or "schedule" in old
        new = old | {name: value for name, value in wanted.items() if is_home or name in old}
        new = {name: value for name, value in new.items() if name not in wanted or value is not None}
        if new == old:
            return owner
        return {**owner, keys.backup: new} if new or keeps_key else _without(owner, keys.backup)

    choices = [
        changed(file, keeps_key=keeps_key, is_home=not has_schedule)
        | {
            keys.services: _map(file[keys.services])
            | {name: changed(one, keeps_key=keeps_key) for name, one in services.items() if one}
        }
        for keeps_key in (False, True)  # a merged key cannot be removed, only emptied
    ]
    written = ", ".join(f'{name}: "{value}"' for name, value in wanted.items() if value and name != "keep")
    written += f", keep: {schedule.keep}" if schedule and schedule.keep else ""
    if schedule is None:
        return _Edit(choices, f"remove the schedule and its folder from  {keys.backup}  in the file")
    return _Edit(choices, f"write  {keys.backup}: {{{written}}}  in the file")


def _fields_of(schedule: ScheduleEdit, dollar: str) -> Iterator[tuple[str, Data]]:
    """Yield the fields of a schedule as a file has them; ``None`` for those that get their default."""
    texts: Mapping[str, str] = {
        name: getattr(schedule, name) for name in ("schedule", "timezone", "folder", "node")
    }
    yield from ((name, text.replace("$", dollar) or None) for name, text in texts.items())
    yield "keep", Bare(schedule.keep) if schedule.keep else None
