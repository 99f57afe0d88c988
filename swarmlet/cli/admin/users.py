"""``stratoswarm users``: people and robots that may use the cluster from other machines."""

from __future__ import annotations

import argparse
import os
import shlex
import sys

from swarmlet.cli.admin import technicians
from swarmlet.cli.numbers import age, instant
from swarmlet.cli.output.confirm import agree
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.people import (
    CredentialRequest,
    CredentialView,
    Granted,
    GrantRequest,
    PrincipalKind,
    Proof,
    UserRequest,
    UserView,
)
from swarmlet.tokens.access import Invitation, access_text, digest_of, invitation_text, token_text
from swarmlet.tokens.durations import length_of_time

#: The names of the roles, as users type them.
ROLES = tuple(role.value for role in Granted)
_MEANING = (
    "viewer can see everything except the values of environment variables and secrets, operator can also "
    "run, change and stop workloads, admin can do everything, scraper can only read metrics"
)


def add_ls(parser: Parser) -> None:
    """Add the options of ``users ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_invite(parser: Parser) -> None:
    """Add the options of ``users invite``."""
    add_common(parser)
    parser.add_argument("name", metavar="NAME", help="the user's name, which also appears in the audit log")
    _add_role(parser, "--role", "required for a new user")
    _add_scope(parser, "the whole cluster")
    _add_life(parser, "365d", "how long the user stays logged in")
    _add_yes(parser)
    parser.set_defaults(run=invite)


def add_token(parser: Parser) -> None:
    """Add the options of ``users token``."""
    add_common(parser)
    parser.add_argument(
        "name", metavar="NAME", help="the robot account's name, which also appears in the audit log"
    )
    add_token_options(parser, "90d")
    parser.add_argument(
        "--access",
        action="store_true",
        help="print a value for STRATOSWARM_ACCESS instead, which combines the token with the cluster's "
        "addresses",
    )
    _add_yes(parser)
    parser.set_defaults(run=token)


def add_token_options(parser: Parser, life: str) -> None:
    """Add the options for the rights of a new robot, and for the life of its token."""
    _add_role(parser, "--role", "required for a new robot account")
    _add_scope(parser, "the whole cluster")
    _add_life(parser, life, "how long the token is valid")


def add_grant(parser: Parser) -> None:
    """Add the options of ``users grant``."""
    add_common(parser)
    parser.add_argument("name", metavar="NAME", help="a user or a robot account")
    parser.add_argument("role", metavar="ROLE", choices=ROLES, help=_MEANING)
    _add_exec(parser)
    _add_scope(parser, "as before")
    _add_yes(parser)
    parser.set_defaults(run=grant)


def add_rm(parser: Parser) -> None:
    """Add the options of ``users rm``."""
    add_common(parser)
    parser.add_argument("name", metavar="NAME", help="a user or a robot account")
    _add_yes(parser)
    parser.set_defaults(run=remove)


def add_resume(parser: Parser) -> None:
    """Add the options of ``users resume``."""
    add_common(parser)
    parser.add_argument("names", metavar="NAME", nargs="+", help="a user or a robot account")
    parser.set_defaults(run=resume)


def add_revoke(parser: Parser) -> None:
    """Add the options of ``users revoke``."""
    add_common(parser)
    parser.add_argument("id", metavar="ID", help="the ID of a token or an invitation, as listed by  users ls")
    parser.set_defaults(run=revoke)


def _add_role(parser: Parser, flag: str, when: str) -> None:
    parser.add_argument(flag, choices=ROLES, help=f"{when}: {_MEANING}")
    _add_exec(parser)


def _add_exec(parser: Parser) -> None:
    parser.add_argument(
        "--exec",
        action="store_true",
        help="also allow exec, cp and port-forward, which give access to the inside of replicas",
    )


def _add_scope(parser: Parser, usual: str) -> None:
    parser.add_argument(
        "--on",
        metavar="KEY=VALUE|all",
        type=_scope,
        help="restrict the user to nodes with this label and to their workloads; all means the whole "
        f"cluster (default: {usual})",
    )


def _scope(text: str) -> str:
    """Return the API's value for ``--on``."""
    return "" if text == "all" else text


def _add_life(parser: Parser, usual: str, text: str) -> None:
    parser.add_argument("--expires", metavar="TIME", default=usual, help=f"{text}: 12h, 90d ({usual})")


def _add_yes(parser: Parser) -> None:
    parser.add_argument(
        "--yes",
        "-y",
        action="store_true",
        help="do not ask before removing or demoting the last administrator",
    )


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List people and robots with their tokens."""
    users = api.users.list()
    now_ms = SystemClock().wall_ms()

    def table(_wide: bool) -> tuple[list[str], list[list[str]]]:
        rows = [row for user in users.items for row in _rows(user, now_ms)]
        return ["NAME", "KIND", "ROLE", "EXEC", "ON", "ID", "GOOD FOR", "LAST USED"], rows

    render.emit(users, args.output, table=table, names=lambda: [user.name for user in users.items])
    if not users.items and args.output in {"table", "wide"}:
        render.say("the cluster has no remote users yet; next: stratoswarm users invite NAME --role operator")
    return Exit.DONE


def _rows(user: UserView, now_ms: int) -> list[list[str]]:
    """Return a row for each token of a user; only the first has the cells about the user."""
    user_cells = [
        user.name,
        user.kind.value,
        user.role.value + " (suspended)" * user.suspended,
        "yes" if user.exec else "no",
        user.scope or "all",
    ]
    rows = [
        [credential.credential_id, _good_for(credential, now_ms), _used(credential, now_ms)]
        for credential in user.credentials
    ]
    rows = rows or [["-", "no token", "-"]]
    return [(user_cells if number == 0 else [""] * len(user_cells)) + row for number, row in enumerate(rows)]


def _good_for(credential: CredentialView, now_ms: int) -> str:
    kind = "invitation, " if credential.proof is Proof.INVITATION else ""
    return kind + ("expired" if credential.expired else age(credential.expires_ms - now_ms))


def _used(credential: CredentialView, now_ms: int) -> str:
    return "-" if credential.used_ms is None else f"{age(max(0, now_ms - credential.used_ms))} ago"


def invite(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Make an invitation for a person, who logs in with it."""
    lasts_s = length_of_time(args.expires)
    if not api.cluster.get().api:
        raise error(Code.API_OFF)
    _confirm_exec(args, args.on, api, render)
    user = known_or_new(api, PrincipalKind.PERSON, args.name, args.role, enters=args.exec, scope=args.on)
    invitation, code = new_invitation(api, user.name, lasts_s)
    text = invitation_text(Invitation(invitation.endpoints, invitation.pin, code))
    render.say(
        f"send this command to {user.name} ({user.role.value}) to run on their machine; it works once, "
        "within an hour:"
    )
    render.out(text if args.quiet else f"stratoswarm login {text}")
    return Exit.DONE


def new_invitation(api: Api, name: str, lasts_s: int) -> tuple[CredentialView, bytes]:
    """Create an invitation for a user; return it with its code, which the cluster does not store."""
    code = os.urandom(16)
    request = CredentialRequest(digest=digest_of(code), proof=Proof.INVITATION, lasts_s=lasts_s)
    return api.users.add_credential(name, request), code


def new_token(api: Api, name: str, lasts_s: int) -> tuple[CredentialView, str]:
    """Create a token for a user; return it with its text, which the cluster does not store."""
    secret = os.urandom(32)
    request = CredentialRequest(digest=digest_of(secret), lasts_s=lasts_s)
    credential = api.users.add_credential(name, request)
    return credential, token_text(secret)


def token(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Create a token for a program and show it, this once."""
    lasts_s = length_of_time(args.expires)
    if args.access and not api.cluster.get().api:
        raise error(Code.API_OFF)
    _confirm_exec(args, args.on, api, render)
    user = known_or_new(api, PrincipalKind.ROBOT, args.name, args.role, enters=args.exec, scope=args.on)
    credential, text = new_token(api, user.name, lasts_s)
    access = access_text(credential.endpoints, credential.pin, text)
    render.out(access if args.access else text)
    until = instant(credential.expires_ms)
    render.say(f"{user.name} ({user.role.value}) can use this token until {until}; it is not shown again")
    if credential.endpoints and not args.access:
        if sys.stdout.isatty():  # a script that captures the token may log all else
            render.say(
                "to use the token from Python or the command line on another machine:  export "
                f"STRATOSWARM_ACCESS={access}"
            )
        pin = f" --pin {credential.pin.hex()}" if credential.pin else ""
        servers = shlex.quote(",".join(credential.endpoints))
        render.say(
            "to log in on another machine, such as in CI, put the token in the variable TOKEN and run:"
        )
        render.say(f'  echo "$TOKEN" | stratoswarm login - --server {servers}{pin}')
    render.say(f"to revoke it: stratoswarm users revoke {credential.credential_id}")
    return Exit.DONE


def known_or_new(  # noqa: PLR0913 - as the options are
    api: Api,
    kind: PrincipalKind,
    name: str,
    role: str | None,
    *,
    enters: bool = False,
    scope: str | None = None,
) -> UserView:
    """Return the user of a name; with a role, create a new one that may go inside replicas if ``enters``.

    A new user may use the nodes with the label ``scope``, or all nodes without one.

    Raises:
        SwarmletError: ``SWL-400`` for a new user without a role, ``SWL-708`` for a user with other rights.
    """
    known = next((user for user in api.users.list().items if user.name == name), None)
    if known is None:
        if role is None:
            detail = f"{name} is a new user, and needs a role"
            raise usage_error(detail, f"--role {' | '.join(ROLES)}")
        request = UserRequest(name=name, kind=kind, role=Granted(role), exec=enters, scope=scope or "")
        return api.users.add(request)
    if (
        role not in {None, known.role.value}
        or (enters and not known.exec)
        or scope not in {None, known.scope}
    ):
        raise error(Code.USER_EXISTS, name=known.name, role=known.role.value)
    return known


def grant(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Give somebody another role."""
    if args.role != Granted.ADMIN:
        _confirm_last_admin(args, api, render)
    known = (one.scope for one in api.users.list().items if one.name == args.name) if args.exec else iter(())
    _confirm_exec(args, next(known, "") if args.on is None else args.on, api, render)
    request = GrantRequest(role=Granted(args.role), exec=args.exec, scope=args.on)
    user = api.users.grant(args.name, request)
    inside = "may" if user.exec else "may not"
    where = f" on nodes with {user.scope}" if user.scope else ""
    render.out(
        f"{user.name} has the role {user.role.value}{where} and {inside} use exec, cp and port-forward"
    )
    return Exit.DONE


def resume(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Let users whom a restore has suspended use the cluster again."""
    for name in args.names:
        user = api.users.resume(name)
        tokens = ", ".join(one.credential_id for one in user.credentials if not one.expired) or "none"
        render.out(f"{user.name} can use the cluster again as {user.role.value}; tokens: {tokens}")
    return Exit.DONE


def remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove somebody, with all their tokens."""
    _confirm_last_admin(args, api, render)
    api.users.remove(args.name)
    render.out(f"{args.name} removed")
    return Exit.DONE


def _confirm_exec(args: argparse.Namespace, scope: str | None, api: Api, render: Renderer) -> None:
    if args.exec and scope and not args.yes:
        technicians.confirm_exec(args.name, scope, api, render)


def _confirm_last_admin(args: argparse.Namespace, api: Api, render: Renderer) -> None:
    """Ask for consent before nobody can administer the cluster from another machine."""
    admins = [user.name for user in api.users.list().items if user.role is Granted.ADMIN]
    if admins == [args.name] and not args.yes:
        left = (
            "after this, only root and the coordinator's user can administer the cluster, on the "
            "coordinator's machine"
        )
        warning = f"{args.name} is the last administrator: {left}"
        agree(warning, f"{warning}; continue", "stratoswarm users invite NAME --role admin", api, render)


def revoke(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Revoke one token; its open connections end."""
    api.users.revoke(args.id)
    render.out(f"{args.id} revoked")
    return Exit.DONE
