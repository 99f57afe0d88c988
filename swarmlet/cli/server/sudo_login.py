"""Logs in the user who installs root's cluster with ``sudo``, so that the next commands need none."""

from __future__ import annotations

import contextlib
import importlib
import os
import pwd
import re
import socket
from collections.abc import Iterator
from typing import Final

from swarmlet.cli.admin.login import free_name
from swarmlet.cli.admin.users import known_or_new, new_token
from swarmlet.cli.services import sudo_user
from swarmlet.client import context_files
from swarmlet.client.api import Api
from swarmlet.client.context_files import LOCAL, ContextInfo
from swarmlet.client.endpoints import There
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.tls import client_context
from swarmlet.model.address import Address, parse_address
from swarmlet.model.coordinators import API_PORT
from swarmlet.model.people import LONGEST_S, Granted, MeView, PrincipalKind
from swarmlet.model.views import ClusterView

#: Makes the coordinator answer such a login while its port for other machines is off.
SETTINGS: Final = {"STRATOSWARM_LOCAL_LOGINS": "true"}
_LOOPBACK: Final = "127.0.0.1"


def caller() -> pwd.struct_passwd | None:
    """Return the user who became root for this command, if there is one with a home."""
    if name := sudo_user():
        with contextlib.suppress(KeyError):
            user = pwd.getpwnam(name)
            return user if user.pw_uid and os.path.isdir(user.pw_dir) else None  # noqa: PTH112
    return None


def name_of(user: str, host: str) -> str:
    """Return the cluster's name for a user of a machine, such as ``ana@server``. Pure."""
    words = (re.sub(r"[^a-z0-9._+-]", "-", word.lower())[:31].strip("._+-") for word in (user, host))
    return "@".join(word or "unnamed" for word in words)


def _name_here(user: pwd.struct_passwd) -> str:
    return name_of(user.pw_name, socket.gethostname().partition(".")[0])


def log_in(user: pwd.struct_passwd, cluster: ClusterView, api: Api) -> str:
    """Give a user a context as administrator of the cluster, unless they have it; return a line about it.

    Raises:
        SwarmletError: The cluster refuses, its port does not answer, or the user's home cannot be written.
    """
    authority = b"".join(api.cluster.authority()).decode("ascii")
    if not authority and not cluster.api:
        raise error(
            Code.COORDINATOR_NOT_RUNNING,
            path=f"{_LOOPBACK}:{API_PORT}",
            detail="another program is using that port",
        )
    port = parse_address(cluster.api[0]).port if cluster.api else API_PORT
    # A certificate of the owner's is not for loopback.
    endpoints = (*([str(Address(_LOOPBACK, port))] if authority else []), *cluster.api)
    person = _name_here(user)

    def ask(token: str) -> MeView:
        return Api(There(endpoints, client_context(authority), token), restart_s=0).users.me()

    with _acting_as(user):
        name = free_name(cluster.name, authority)
    try:
        with _acting_as(user):
            context = context_files.read(name)
        person = ask(context.token).name
        with _acting_as(user):
            context_files.move(context, endpoints)
    except SwarmletError:  # there is none, or the cluster does not take it any more
        token, expires_ms = _replace_token(api, person)
        ask(token)
        with _acting_as(user), context_files.drafted(authority, token) as draft:
            context_files.keep(draft, name, ContextInfo(endpoints, cluster.name, person, expires_ms))
            if context_files.chosen() == LOCAL:
                context_files.choose(name)
    with _acting_as(user):
        when = "" if context_files.chosen() == name else f" after  stratoswarm context use {name}"
    return (
        f"{user.pw_name} is logged in as {person}, so the next commands need no sudo{when};"
        f"  to revoke that access:  sudo stratoswarm users rm {person}"
    )


def _replace_token(api: Api, person: str) -> tuple[str, int]:
    """Return a token of an administrator in place of their earlier ones, and when it expires."""
    known = known_or_new(api, PrincipalKind.PERSON, person, Granted.ADMIN.value, enters=True)
    for earlier in known.credentials:
        api.users.revoke(earlier.credential_id)
    credential, token = new_token(api, person, LONGEST_S)
    return token, credential.expires_ms


def log_out(user: pwd.struct_passwd) -> list[str]:
    """Remove the contexts that :func:`log_in` gave a user, and return their names."""
    person, removed = _name_here(user), []
    with _acting_as(user):
        for name in context_files.names():
            with contextlib.suppress(SwarmletError):
                if context_files.read(name).facts.user == person:
                    context_files.forget(name)
                    removed.append(name)
                    if context_files.chosen() == name:
                        context_files.choose(LOCAL)
    return removed


@contextlib.contextmanager
def _acting_as(user: pwd.struct_passwd) -> Iterator[None]:
    """Have a user's rights and contexts for a block: root must not follow links that the user made."""
    for late in ("shutil", "swarmlet.system.permissions", "encodings.ascii"):
        importlib.import_module(late)  # this program may lie where only root can read it
    group, groups, home = os.getegid(), os.getgroups(), os.environ.get("XDG_CONFIG_HOME")
    os.environ["XDG_CONFIG_HOME"] = f"{user.pw_dir}/.config"
    os.setgroups([])
    os.setegid(user.pw_gid)
    os.seteuid(user.pw_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)
        os.setgroups(groups)
        del os.environ["XDG_CONFIG_HOME"]
        os.environ.update({} if home is None else {"XDG_CONFIG_HOME": home})
