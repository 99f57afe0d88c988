"""Sets, lists and removes secrets. Values are accepted and sent to nodes; no answer contains one."""

from __future__ import annotations

import hmac
import re
from collections.abc import Container, Sequence
from itertools import groupby
from operator import attrgetter

from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context, Reader
from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.work_commands import RemoveSecret, SetSecret
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.names import few
from swarmlet.model.oci import registry_names
from swarmlet.model.records import SecretRecord
from swarmlet.model.requests import SecretRequest
from swarmlet.model.spec import CALLED, REGISTRY, Secret, Step
from swarmlet.model.uploads import SecretList, SecretView
from swarmlet.model.workload import WorkloadSpec

#: The version in a fleet's pattern of a secret that the cluster lacks, since each device may have its own.
ON_DEVICES = 1
#: A registry in the name of an image, with the registry's port if it has one.
_HOST = r"\A[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?(:[0-9]{1,5})?\Z"


async def listing(context: Context) -> SecretList:
    """List the names of secrets, and the workloads that use them."""
    records = await context.reader.read(queries.secrets)
    return SecretList(
        items=tuple(_view(list(versions)) for _, versions in groupby(records, attrgetter("name")))
    )


async def put(context: Context, name: str, request: SecretRequest) -> SecretView:
    """Set a secret, and send it to the workloads that use it."""
    now_ms = context.now_ms()
    host = name.removeprefix(REGISTRY)
    if not (re.search(CALLED, name) or (host != name and re.search(_HOST, host))):
        detail = f"invalid secret name {name[:63]!r}: use lowercase letters, digits and inner . _ -"
        raise invalid_request(detail, "stratoswarm secret set mqtt-password")
    if host != name and not _is_login(request.value):
        detail = f"the registry login for {host} must be a single line in the form  USER:PASSWORD"
        raise invalid_request(detail, f"to enter the value at a prompt, run  stratoswarm secret set {name}")
    record = await context.reader.read(queries.secret, name)
    is_same = record is not None and is_same_value(context, record, request.value)
    if record is None and request.dry_run:
        return SecretView(name=name, set_ms=0, set_by="", used_by=())
    if request.dry_run or (is_same and not request.update):
        return replace(await _read_view(context, name), is_same=is_same)
    if record is None or not is_same:
        record = await make_version(context, name, request.value)
    result = await context.writer.apply(
        SetSecret(
            at_ms=now_ms,
            actor=context.actor,
            key=context.key,
            intent=context.intent(request, secret=True),
            name=name,
            version=record.version,
            value=record.value,
            update=request.update,
        )
    )
    rows = map(context.services.cluster.workloads.get, result.workloads)
    updated = tuple(sorted(row.spec.full_name for row in rows if row is not None))
    view = await _read_view(context, name)
    return replace(view, updated=updated, is_same=is_same)


def _is_login(value: bytes) -> bool:
    """Return whether nodes can log in with a value, which may end with a line break."""
    user, _, password = value.rstrip(b"\r\n").partition(b":")
    return bool(user and password) and not {*b"\r\n\0"} & {*user, *password}


async def make_version(context: Context, name: str, value: bytes) -> SecretRecord:
    """Return the record of a secret's new value, whose version neither the cluster nor any node has had."""
    last = await context.reader.read(queries.last_secret_version, name)
    return next_version(context, name, value, SecretRecord(name, last, b"", ""))


def next_version(context: Context, name: str, value: bytes, before: SecretRecord | None) -> SecretRecord:
    """Return the record of a secret with a new value, which is sealed."""
    version = max(context.now_ms(), before.version + 1 if before else 0)
    return SecretRecord(name, version, context.services.keys.seal(value, "secret", name), context.actor)


def is_same_value(context: Context, record: SecretRecord, value: bytes) -> bool:
    """Return whether a secret has this value already: setting the same value again causes no update."""
    try:
        return hmac.compare_digest(context.services.keys.unseal(record.value, "secret", record.name), value)
    except SealError:
        return False


def removal_of(context: Context, name: str) -> RemoveSecret:
    """Return the command that removes a secret."""
    now_ms = context.services.clock.wall_ms()
    return RemoveSecret(at_ms=now_ms, actor=context.actor, key=context.key, name=name)


async def remove(context: Context, name: str) -> SecretView:
    """Remove a secret that no workload needs."""
    view = await _read_view(context, name)
    if domains := domains_with(context, name):
        detail = f"the secret {name} holds the certificate of {few(domains, 3)}"
        raise invalid_request(
            detail, "remove  certificate  from that domain and deploy it, or stop its workload"
        )
    await context.writer.apply(removal_of(context, name))
    return view


async def with_secrets(
    reader: Reader, spec: WorkloadSpec, renewed: Container[str] = (), now_ms: int = 0
) -> WorkloadSpec:
    """Return a specification with the current versions of its secrets.

    Args:
        reader: Has the secrets.
        spec: The specification.
        renewed: Secrets that count as set at ``now_ms``.
        now_ms: The cluster's time.

    Raises:
        SwarmletError: ``SWL-540``: one of the secrets is not set.
    """
    # The registry login of an earlier version is looked up again.
    names = [secret.name for secret in spec.secrets if not secret.name.startswith(REGISTRY)]
    records = [(name, await reader.read(queries.secret, name)) for name in names]
    for name, record in records:
        if record is None and name not in renewed and Secret(name, ON_DEVICES) not in spec.secrets:
            raise error(Code.SECRET_UNKNOWN, name=name)
    secrets = [
        Secret(name, now_ms if name in renewed else record.version if record else ON_DEVICES)
        for name, record in records
    ]
    users: tuple[WorkloadSpec | Step, ...] = (spec, *(spec.before or ()))
    images = (user.image for user in users if user.image is not None and user.pushed is None)
    for hosts in dict.fromkeys(map(registry_names, images)):
        logins = [REGISTRY + host for host in hosts]
        secrets += [Secret(login) for login in logins if await reader.read(queries.secret, login)][:1]
    return replace(spec, secrets=tuple(dict.fromkeys(secrets)))


async def refuse_unset(reader: Reader, spec: WorkloadSpec, renewed: Container[str] = ()) -> None:
    """Refuse a workload whose domains name a secret that is neither set nor ``renewed``.

    Raises:
        SwarmletError: ``SWL-540``.
    """
    for name in (name for domain in spec.domains or () for name in (domain.certificate, domain.key)):
        if name and name not in renewed and await reader.read(queries.secret, name) is None:
            raise error(Code.SECRET_UNKNOWN, name=name)


def domains_with(context: Context, name: str) -> list[str]:
    """Return the domains whose certificate or key a secret has."""
    domains = (site.domain for site in context.services.network.directory.sites)
    return sorted({domain.name for domain in domains if name in {domain.certificate, domain.key}})


async def _read_view(context: Context, name: str) -> SecretView:
    versions = await context.reader.read(queries.secrets, name)
    if not versions:
        raise error(Code.SECRET_UNKNOWN, name=name)
    return _view(versions)


def _view(versions: Sequence[SecretRecord]) -> SecretView:
    """Return the view of one secret from its kept versions, the newest first."""
    newest, users = versions[0], sorted({user for record in versions for user in record.used_by})
    return SecretView(name=newest.name, set_ms=newest.version, set_by=newest.set_by, used_by=tuple(users))
