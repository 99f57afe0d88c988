"""From a Compose file to one of our own, with what of it is lost and what cannot be. Pure.

Each value keeps its line and its path, so that whatever is wrong with it later is told where it stands.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final, NamedTuple

from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.compose import fleet
from swarmlet.manifests.compose.build import Build, build_of
from swarmlet.manifests.compose.colocation import connected, is_spread, unordered, with_names
from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.domains.containers import containers_of, replaceable
from swarmlet.manifests.compose.domains.translation import explicit_domains, implied_domains, with_explicit
from swarmlet.manifests.compose.fields import Ask, ProjectContext
from swarmlet.manifests.compose.global_services import detach_daemons, order_after_daemons, refuse_one_node
from swarmlet.manifests.compose.host_access import KEYS
from swarmlet.manifests.compose.interpolation import Missing, fill
from swarmlet.manifests.compose.keys import list_unread, misspelt
from swarmlet.manifests.compose.ports import Taken, apply_port_options, with_free_ports
from swarmlet.manifests.compose.refusals import services_among
from swarmlet.manifests.compose.secrets import keep_secrets
from swarmlet.manifests.compose.service import Service
from swarmlet.manifests.compose.storage.mounts import NO_PATHS, Paths
from swarmlet.manifests.compose.storage.top_volumes import Consent
from swarmlet.manifests.compose.storage.volumes import placed
from swarmlet.manifests.deploy_file.workloads import count_workloads, too_many
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.names import to_node_name
from swarmlet.model.network_spec import Domain
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import Harmless

#: The variable that names the project; it overrides the file's ``name``.
PROJECT_NAME: Final = "COMPOSE_PROJECT_NAME"
#: The extensions that are, without their prefix, keys at the top of a deploy file.
_FOR_ALL: Final = ("x-backup", fleet.KEY, "x-logs")


class Converted(NamedTuple):
    """A file of ours that a Compose file stands for: ``lost`` is not kept, ``faults`` cannot be.

    ``secrets`` has, by their names in the cluster, the secrets whose values come from here; ``builds``, by
    workload, the images that are built here; ``asks`` what owners of devices have to allow;
    ``volumes`` the first user of each volume of the whole project; ``spare`` and ``shared_later`` as in
    ``volumes.Placed``; ``unquoted`` and ``omitted`` as in ``DeployRequest``; ``implied``, by workload, the
    domains that labels for other proxies ask for, which no deploy file can hold.
    """

    root: Value
    lost: list[Loss]
    faults: list[Fault]
    secrets: Mapping[str, Value] = MappingProxyType({})
    builds: Mapping[str, Build] = MappingProxyType({})
    asks: Sequence[Ask] = ()
    volumes: Mapping[str, str] = MappingProxyType({})
    spare: Mapping[Fault, bool] = MappingProxyType({})
    unquoted: Mapping[str, tuple[str, ...]] = MappingProxyType({})
    implied: Mapping[str, tuple[Domain, ...]] = MappingProxyType({})
    shared_later: tuple[FolderCopy, ...] = ()
    omitted: tuple[str, ...] = ()

    @property
    def is_privileged(self) -> bool:
        """Whether one of its workloads is privileged."""
        workloads = parts_of(parts_of(self.root).get("workloads")).values()
        return any("host" in parts_of(parts_of(one).get("container")) for one in workloads)


def is_compose(root: Value) -> bool:
    """Return whether a file is one of Compose."""
    top = parts_of(root)
    return ("services" in top or "include" in top) and "workloads" not in top


def convert(  # noqa: PLR0913 - one parameter for each thing around the file
    root: Value,
    variables: Mapping[str, str],
    load: Callable[[str, bool], Mapping[str, str]],
    project: str,
    *,
    missing: Missing | None = None,
    paths: Paths = NO_PATHS,
    taken: Callable[[str], Taken] = lambda _app: {},
    privileged: Callable[[str], bool] = lambda _app: False,
    privileged_too: Collection[str] = (),
    without: Collection[str] = (),
) -> Converted:
    """Return what a Compose file asks for.

    Args:
        root: The file, into which ``assembly.py`` has put what it includes and extends.
        variables: What ``${NAME}`` stands for.
        load: Returns the variables of an ``env_file``, raw or not; raises ``ValueError`` with what is wrong.
        project: Its name, unless the variables or the file say another.
        missing: Gets the variables that are not set, and is asked for its report later.
        paths: The paths of this machine.
        taken: Returns the published ports that other applications than the named one have.
        privileged: Returns whether the named application gets the access to its host that it asks for.
        privileged_too: As in ``ProjectContext``.
        without: The keys whose refused values are left out, and the services that are.

    Raises:
        TooLargeError: It has too many services, or they grow too large.
    """
    top = parts_of(root)
    services = parts_of(top["services"])
    lost, faults = list[Loss](), list[Fault]()
    is_own = missing is None
    missing = missing or Missing(lost, faults)
    budget = Budget()
    app = fill(top.get("name", Value(1, "name", project)), variables, missing, budget)
    if chosen := variables.get(PROJECT_NAME):
        app = app._replace(content=to_node_name(chosen) or chosen)
    variables = {**variables, PROJECT_NAME: chosen or text_of(app)}
    unwanted = services_among(services, without)
    lost += (
        classify(Harmless.AS_WRITTEN, services[name].fault("is not deployed because of --without"))
        for name in unwanted
    )
    services = {name: service for name, service in services.items() if name not in unwanted}
    running, left_out = _running(services, variables, budget)
    _count(top["services"], running, budget)
    secrets, sources = keep_secrets(
        parts_of(fill(top.get("secrets", app), variables, missing, budget)), text_of(app)
    )
    context = ProjectContext(
        variables,
        load,
        lost,
        faults,
        parts_of(top.get("configs")),
        secrets,
        missing,
        parts_of(fill(top.get("networks", app), variables, Missing([], []), budget)),
        budget,
        any(KEYS & parts_of(service).keys() for service in running.values()) and privileged(text_of(app)),
        without,
        privileged_too,
    )
    ending = set(_awaited(services, "service_completed_successfully"))
    readers = {name: Service(name, value, context, ends=name in ending) for name, value in running.items()}
    for name in _servers(running) - ending:
        readers[name].is_server = True
    builds: dict[str, Build] = {}
    workloads, implied = _workloads(running, readers, context, builds)
    readers = {name: readers[name] for name in workloads}
    for reader in readers.values():
        reader.forget(unwanted)
    if any("labels" in parts_of(service) for service in running.values()):
        lost += (
            Difference.SOCKET_LABELS.at(one.socket, key="labels") for one in readers.values() if one.socket
        )
    faults += _same_names(workloads)
    lost += left_out
    free_ports = {name: service.free_ports for name, service in readers.items()}
    # The ports of a fleet open on its devices, and not on the coordinator.
    workloads = with_free_ports(
        workloads, free_ports, lambda: {} if fleet.KEY in top else taken(text_of(app)), lost
    )
    workloads = _relate_services(top, workloads, readers, context)
    public = {
        name: fill(value, variables, missing, budget)
        for name, service in running.items()
        if (value := parts_of(service).get("x-public"))
    }
    workloads = {
        to_node_name(name) or name: apply_port_options(
            workload, readers[name].proxied, public.get(name), faults
        )
        for name, workload in with_names(workloads, readers, text_of(app)).items()
    }
    volumes = parts_of(fill(top.get("volumes", app), variables, Missing([], []), budget))
    workloads, not_kept, refused, named, spare, shared_later = placed(
        workloads, volumes, paths, text_of(app), Consent(context.privileged, without)
    )
    lost += not_kept
    own = {key[2:]: fill(top[key], variables, missing, budget) for key in _FOR_ALL if key in top}
    faults += fleet.list_faults(top, workloads)
    if names := fleet.list_variables(root):
        workloads = {name: fleet.with_templates(one, names, faults) for name, one in workloads.items()}
    if is_own:
        missing.report()
    used = {
        text_of(name) for fields in workloads.values() for name in items_of(parts_of(fields).get("secrets"))
    }
    used |= {text_of(one.get(key)) for one in explicit_domains(workloads) for key in ("certificate", "key")}
    lost += list_unread(root._replace(content=top | {"services": root._replace(content=dict(running))}))
    typos = list(misspelt(root))
    places = {value.path for value in typos}
    return Converted(
        Value(1, "", {"app": app, "workloads": top["services"]._replace(content=workloads), **own}),
        [value for value in lost if value.path not in places],
        faults + refused + typos,
        {name: source for name, source in sources.items() if name in used},
        builds,
        [ask for service in readers.values() for ask in service.asks],
        named,
        spare,
        unquoted={to_node_name(name) or name: one.unquoted for name, one in readers.items() if one.unquoted},
        implied={to_node_name(name) or name: domains for name, domains in implied.items()},
        shared_later=shared_later,
        omitted=tuple(filter(None, map(to_node_name, sorted({*services, *unwanted} - running.keys())))),
    )


def _workloads(
    services: Mapping[str, Value],
    readers: Mapping[str, Service],
    context: ProjectContext,
    builds: dict[str, Build],
) -> tuple[dict[str, Value], dict[str, tuple[Domain, ...]]]:
    """Return the workloads of services and their implied domains; domains take the place of proxies."""
    containers = containers_of(services, context.variables)
    proxies = replaceable(containers)

    def workload(name: str) -> Value:
        fields = _workload(name, services[name], readers[name], context, builds)
        return with_explicit(fields, containers[name], context.secrets, context.faults)

    workloads = {name: workload(name) for name in services if name not in proxies}
    networks_of = {name: text_of(readers[name].network_of) for name in workloads}
    implied = implied_domains(containers, workloads, networks_of, context.lost)
    if not (implied or any(explicit_domains(workloads))):
        return {name: workloads.get(name) or workload(name) for name in services}, {}
    context.lost.extend(Difference.PROXY.at(services[name]) for name in services if name in proxies)
    for reader in readers.values():
        reader.forget(proxies)
    return workloads, implied


def _workload(
    name: str, service: Value, reader: Service, context: ProjectContext, builds: dict[str, Build]
) -> Value:
    """Return the workload of a service, and add the image that it builds to ``builds``."""
    fields = reader.workload(parts_of(service))
    if build := fields.pop("build", None):
        image = "" if fields["image"].path == build.path else text_of(fields["image"])
        lost = [] if image else context.lost
        recipe = build_of(
            build,
            context.variables,
            lambda entry: lost.append(classify(Harmless.FAILS_OPENLY, entry.fault("is ignored"))),
        )
        builds[to_node_name(name) or name] = recipe._replace(image=image)
    elif not text_of(fields.get("image")):
        written = text_of(parts_of(service).get("image"))
        lack = (
            f"the image {written[:80]} is empty once its variables are substituted"
            if written
            else "the service must have an image or a build section"
        )
        context.faults.append(service.fault(lack))
        fields["image"] = service._replace(content="missing")  # the one fault is enough
    return service._replace(content=fields)


def _same_names(workloads: Mapping[str, Value]) -> Iterator[Fault]:
    """Yield a fault for each service whose workload would have the name of an earlier one."""
    paths: dict[str, str] = {}
    for name, workload in workloads.items():
        node_name = to_node_name(name) or name
        if node_name in paths:
            yield workload.fault(f"this service would get the same name as {paths[node_name]}: {node_name}")
        paths[node_name] = workload.path


def _relate_services(
    top: Mapping[str, Value],
    workloads: Mapping[str, Value],
    readers: Mapping[str, Service],
    context: ProjectContext,
) -> dict[str, Value]:
    """Return workloads with as much of their order and their networks as their placement allows."""
    if fleet.KEY in top:
        return connected(workloads, readers, context.faults)
    ordered = order_after_daemons(workloads, readers, context.lost)
    context.faults.extend(refuse_one_node(top, ordered))
    if is_spread(top, context.lost):
        context.lost.extend(unordered(readers))
        return ordered
    context.lost.extend(detach_daemons(ordered, readers))
    return connected(ordered, readers, context.faults)


def grouped(notices: Iterable[Loss]) -> Iterator[Loss]:
    """Yield notices in the order of their lines, those that say the same of several values as one."""
    groups: defaultdict[tuple[str, str], list[Loss]] = defaultdict(list)
    for notice in sorted(set(notices)):
        groups[_key(notice).split(".", 2)[-1], notice.text].append(notice)
    for (key, _), group in groups.items():
        first, services = group[0], {notice.path.split(".")[1] for notice in group if "." in notice.path}
        entries = f"{len(group)} entries" if "[" in first.path else ""
        if len(group) == 1:
            yield first
        elif len(services) == 1:
            yield first.move(f"{_key(first)} ({entries})")
        else:
            place = f"{key} ({entries} of {len(services)} services)"
            yield first.move(place if entries else f"{key} of {len(services)} services")


def _count(section: Value, running: Mapping[str, Value], budget: Budget) -> None:
    """Refuse too many services, and too large ones, before any is converted."""
    if problem := too_many(len(running)):
        raise TooLargeError(problem, section.line, section.path)
    count_workloads(running.values(), budget, ("configs", "devices", "ports", "secrets", "tmpfs", "volumes"))


def _key(notice: Fault) -> str:
    """Return the path of a notice without positions in lists."""
    return re.sub(r"\[\d+\]", "", notice.path)


def _running(
    services: Mapping[str, Value], variables: Mapping[str, str], budget: Budget
) -> tuple[dict[str, Value], list[Loss]]:
    """Return the services that are to run, and notices about the others."""
    active = set(variables.get("COMPOSE_PROFILES", "").split(","))
    running, notices = dict[str, Value](), list[Loss]()
    inactive: list[tuple[Value, str]] = []
    for name, value in services.items():
        profiles = {str(profile.content) for profile in items_of(parts_of(value).get("profiles"))}
        if profiles and not profiles & active and "*" not in active:
            inactive.append((value, min(profiles)))
        elif _has_no_replicas(value, variables, budget):
            notices.append(
                classify(Harmless.AS_ORIGINAL, value.fault("is not deployed, because it has 0 replicas"))
            )
        else:
            running[name] = value
    return running, [*notices, *_left_out(inactive)]


def _has_no_replicas(service: Value, variables: Mapping[str, str], budget: Budget) -> bool:
    keys = parts_of(service)
    count = keys.get("scale") or parts_of(keys.get("deploy")).get("replicas")
    return count is not None and text_of(fill(count, variables, Missing([], []), budget)) == "0"


def _left_out(services: Sequence[tuple[Value, str]]) -> Iterator[Loss]:
    """Yield one notice for all services whose profiles are not active; each has the name of one profile."""
    if services:
        names = sorted({profile for _, profile in services})
        verb = (
            f"and {len(services) - 1} more are not deployed: they are"
            if services[1:]
            else "is not deployed: it is"
        )
        profiles = f"profile{'s' if names[1:] else ''} {', '.join(names)}"
        yield classify(
            Harmless.AS_ORIGINAL,
            services[0][0].fault(
                f"{verb} in the inactive {profiles} (to activate, set COMPOSE_PROFILES={','.join(names)})"
            ),
        )


def _servers(services: Mapping[str, Value]) -> set[str]:
    """Return the services that may not restart, but have ports, a domain, or a health that others await."""
    healthy = set(_awaited(services, "service_healthy"))
    return {
        name
        for name, keys in ((name, parts_of(service)) for name, service in services.items())
        if text_of(keys.get("restart")) not in {"", "always", "unless-stopped", "on-failure"}
        and (name in healthy or keys.keys() & {"ports", "x-domain"})
    }


def _awaited(services: Mapping[str, Value], wanted: str) -> Iterator[str]:
    """Yield the services for which another one waits with a condition."""
    for service in services.values():
        for name, condition in parts_of(parts_of(service).get("depends_on")).items():
            if text_of(parts_of(condition).get("condition")) == wanted:
                yield name
