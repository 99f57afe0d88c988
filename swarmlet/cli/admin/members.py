"""``stratoswarm cluster members``: the coordinators of a cluster."""

from __future__ import annotations

import argparse
import contextlib
import shlex
import time
from typing import Final

from swarmlet.cli.admin.users import new_invitation
from swarmlet.cli.output.confirm import agree
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.transport import ELECTING
from swarmlet.errors import Code, Exit, SwarmletError, error, unfinished, usage_error
from swarmlet.model.coordinators import (
    OF_NODES,
    CoordinatorList,
    LeadRequest,
    Part,
    VoteRequest,
    is_odd,
    state_of_group,
)
from swarmlet.model.people import (
    INVITED_S,
    Granted,
    PrincipalKind,
    UserRequest,
)
from swarmlet.tokens.access import Invitation, invitation_text

#: The user as whom new coordinators log in.
_ROBOT: Final = "coordinators"
#: Seconds for a coordinator to restart as one of several.
_PATIENCE_S: Final = 30.0
_ACTIONS: Final = ("ls", "add", "remove", "replace", "handover")
#: Actions as other commands call them.
_SHORT: Final = {"rm": "remove", "list": "ls"}
#: The fewest and most names of each action, and its usage.
_NAMES: Final = {
    "ls": (0, 0, ""),
    "add": (0, 1, " [NAME --votes-only]"),
    "remove": (1, 1, " NAME"),
    "replace": (2, 2, " OLD NEW"),
    "handover": (0, 1, " [NAME]"),
}


def add_members(parser: Parser) -> None:
    """Add the arguments of ``cluster members``."""
    add_common(parser)
    parser.add_argument(
        "action",
        nargs="?",
        type=lambda word: _SHORT.get(word, word),
        choices=_ACTIONS,
        default="ls",
        metavar="ACTION",
        help="ls: list coordinators; add: print the command that adds a coordinator; add NAME --votes-only: "
        "make a node a tiebreaker in leader elections; remove NAME; replace OLD NEW: replace a member; "
        "handover [NAME]: change the leader",
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="a coordinator, or a tiebreaker node")
    parser.add_argument(
        "--votes-only",
        action="store_true",
        help="with add: make a node a tiebreaker in leader elections, so that two coordinators are enough; "
        "the node stores an encrypted copy of the coordinators' log",
    )
    parser.add_argument("--yes", "-y", action="store_true", help="remove without asking")
    add_output(parser)
    parser.set_defaults(run=members)


def members(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List or change the coordinators."""
    least, most, names = _NAMES[args.action]
    if not least <= len(args.names) <= most:
        detail = (
            "the name of a coordinator is missing"
            if len(args.names) < least
            else f"too many names for {args.action}"
        )
        raise usage_error(detail, f"stratoswarm cluster members {args.action}{names}")
    if args.votes_only != (args.action == "add" and bool(args.names)):
        detail = (
            "--votes-only requires the name of a node"
            if args.votes_only
            else "a node can be added only as a tiebreaker, with --votes-only"
        )
        hint = "stratoswarm cluster members add NAME --votes-only"
        raise usage_error(detail, hint)
    if args.votes_only:
        return _let_vote(args, api, render)
    actions = {"ls": _ls, "add": _add, "remove": _remove, "replace": _replace, "handover": _hand_over}
    return actions[args.action](args, api, render)


def _ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    coordinators = api.coordinators.list()
    headers = ["NAME", "PART", "ANSWERS", "BEHIND", "ADDRESS", "NODES REACH IT AT", "VERSION"]
    render.emit(
        coordinators,
        args.output,
        table=lambda _wide: (
            headers,
            [
                [
                    member.name,
                    member.part.value,
                    "yes" if member.answers else "no",
                    "-" if member.behind is None else str(member.behind),
                    member.api or "-",
                    ", ".join(member.endpoints) or "-",
                    member.version or "-",
                ]
                for member in coordinators.items
            ],
        ),
        names=lambda: [member.name for member in coordinators.items],
    )
    if args.output in {"table", "wide"}:
        render.say(state_of_group(coordinators))
    return Exit.DONE


def _let_vote(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    (name,) = args.names
    coordinators = api.coordinators.add_voter(VoteRequest(node=name))
    render.out(name)
    others = any(member.part is Part.ONLY_VOTES and member.name != name for member in coordinators.items)
    if is_odd(coordinators) or others:
        render.say(
            f"{name} will vote in leader elections only when a tiebreaker is needed, that is, with two or "
            "four coordinators"
        )
    else:
        render.say(
            f"{name} starts voting in leader elections in a few seconds; to check: stratoswarm cluster "
            "members"
        )
    return Exit.DONE


def _add(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    if not api.coordinators.prepare_group().together:
        render.say("the coordinator is restarting to turn on replication; nodes reconnect within seconds")
        _await_group(api)
    if all(user.name != _ROBOT for user in api.users.list().items):
        api.users.add(UserRequest(name=_ROBOT, kind=PrincipalKind.ROBOT, role=Granted.ADMIN))
    invitation, code = new_invitation(api, _ROBOT, INVITED_S)
    text = invitation_text(Invitation(invitation.endpoints, invitation.pin, code))
    render.say(
        "run this command on the other machine within an hour; it works once, and gives that machine all "
        "keys of the cluster:"
    )
    render.out(text if args.quiet else f"stratoswarm up --join {text}")
    return Exit.DONE


def _await_group(api: Api) -> None:
    until = time.monotonic() + _PATIENCE_S
    while time.monotonic() < until:
        time.sleep(0.2)
        try:
            if api.coordinators.list().together:
                return
        except SwarmletError as failure:
            if failure.code not in {Code.COORDINATOR_NOT_RUNNING, *ELECTING}:
                raise
    raise unfinished("restarting the coordinator", _PATIENCE_S)


def _remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    (name,) = args.names
    _agree(args, name, api, render)
    return _removed(api.coordinators.remove(name), name, render)


def _replace(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    old, new = args.names
    _agree(args, old, api, render)
    if _leader(api) == old:
        let_lead(api, new)
    remaining = api.coordinators.remove(old, by=new)
    return _removed(remaining, old, render)


def _agree(args: argparse.Namespace, name: str, api: Api, render: Renderer) -> None:
    """Ask before a coordinator is removed; a node that only votes has no data that it could read."""
    if args.yes or _only_votes(name, api):
        return
    warning = f"{name} keeps a copy of the cluster's data and keys, which you should delete on that machine"
    command = shlex.join(["stratoswarm", "cluster", "members", args.action, *args.names, "--yes"])
    agree(warning, f"{warning}; remove it", command, api, render)


def _only_votes(name: str, api: Api) -> bool:
    parts = (member.part for member in api.coordinators.list().items if member.name == name)
    return next(parts, None) in OF_NODES


def _removed(remaining: CoordinatorList, name: str, render: Renderer) -> Exit:
    render.out(name)
    render.say(state_of_group(remaining))
    return Exit.DONE


def _hand_over(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    render.out(let_lead(api, *args.names))
    return Exit.DONE


def let_lead(api: Api, name: str | None = None) -> str:
    """Make another coordinator the leader, and return its name."""
    previous = _leader(api)
    if name == previous:
        return previous
    api.coordinators.hand_over(LeadRequest(name=name))
    until, leader, has_left = time.monotonic() + _PATIENCE_S, previous, False
    while time.monotonic() < until:
        time.sleep(0.2)
        with contextlib.suppress(SwarmletError):
            leader = _leader(api)
        has_left |= not leader
        if leader not in {previous, ""} or (name and leader and has_left):
            break
    else:
        raise unfinished("changing the leader", _PATIENCE_S, "stratoswarm cluster status")
    if name and leader != name:
        raise error(
            Code.COORDINATOR_UNFIT,
            name=name,
            why=f"it did not become ready, so {leader} is the leader; check the coordinator's log",
        )
    return leader


def _leader(api: Api) -> str:
    coordinators = api.coordinators.list().items
    return next((member.name for member in coordinators if member.part is Part.LEADS), "")
