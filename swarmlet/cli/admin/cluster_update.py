"""``stratoswarm cluster update``: the coordinators one after the other, then the nodes.

The command drives the coordinators' part, since each of them restarts. It keeps no state: after an
interruption the same command goes on with those that lack the version.
"""

from __future__ import annotations

import argparse
import contextlib
import secrets
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from swarmlet import __version__
from swarmlet.cli.admin import node_update
from swarmlet.cli.admin.members import let_lead
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.release_files import release_in
from swarmlet.client.transport import ELECTING, riding
from swarmlet.client.uploads import bring_open
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model.coordinator_updates import ProgramList, ProgramRequest, lacking, obstacle
from swarmlet.model.coordinators import OF_NODES, Part
from swarmlet.model.membership import NodeState
from swarmlet.model.node_updates import NodeUpdateRequest, UpdateState
from swarmlet.model.releases import PROCESSORS, is_higher
from swarmlet.model.updates import SETTLE_S
from swarmlet.system import installation
from swarmlet.updates.files import ProgramFile
from swarmlet.updates.offers import chosen

#: Seconds beyond its trial in which a coordinator has to be back: it ends, and copies its database.
_RETURN_S: Final = 120.0
#: Seconds for the votes to be in order after a restart or a handover, and for the nodes to be back.
_VOTES_S: Final = 20.0
_NODES_S: Final = 60.0
#: Seconds for which a coordinator that is connected may leave requests unanswered.
_SILENT_S: Final = 60.0
#: Changes that a coordinator may lack when the next one restarts.
_NEAR: Final = 100


def add_update(parser: Parser) -> None:
    """Add the options of ``cluster update``."""
    add_common(parser)
    add = parser.add_argument
    add(
        "release",
        nargs="?",
        metavar="ARCHIVE|FOLDER",
        help="a release archive, or a folder with the release's programs (default: the folder of this "
        "program)",
    )
    add("--no-nodes", action="store_true", help="update only the coordinators")
    add(
        "--dry-run",
        action="store_true",
        help="check the release and show what would happen, without changing anything",
    )
    node_update.add_waves(parser)
    parser.set_defaults(run=update)


def update(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Give the coordinators a release, the leader last, and then the nodes."""
    nodes = node_update.request_of(args)
    with release_in(_place(args)) as files:
        request = ProgramRequest(tuple(file.release for file in files), trial_s=nodes.trial_s)
        version, now = request.releases[0].version, _look(api)
        names = lacking(now, version)
        _check(now, names, request)
        has_nodes = not args.no_nodes and _check_nodes(api, nodes, is_first=not names)
        if args.dry_run:
            render.say(_forecast(now, names, version, has_nodes=has_nodes))
            return Exit.DONE
        present = _ready_nodes(api)
        if names:
            _prepare(api, now, names, files, render)
    try:
        _update_all(api, request, render)
    except KeyboardInterrupt:
        render.warn(
            "a coordinator that is already restarting finishes its update; to update the rest, run this "
            "command again"
        )
        raise
    render.say(f"every coordinator runs {version}" + ("" if names else " or a newer version already"))
    try:
        if not has_nodes:
            return Exit.DONE
        _wait(lambda: _ready_nodes(api) >= present, _NODES_S)
        return _update_nodes(api, nodes, version, render, wait=not args.detach)
    finally:  # also after a halted update, which the user has to look into with a matching command
        if advice := _advise_replacement([version, *(status.version for status in now.programs.values())]):
            render.warn(advice)


def _advise_replacement(versions: Iterable[str]) -> str:
    """Return the advice to replace this command if one of the coordinators' versions is newer; else empty."""
    newest = __version__
    for version in versions:
        newest = version if is_higher(version, newest) else newest
    if newest == __version__:
        return ""
    return (
        f"the coordinator runs {newest}, but this stratoswarm command is still {__version__} and may not work"
        f" with it; replace the installed command with stratoswarm {newest}, on every machine that has it"
    )


def _update_nodes(api: Api, nodes: NodeUpdateRequest, version: str, render: Renderer, *, wait: bool) -> Exit:
    """Update the nodes to ``version``, unless the cluster hands out a newer agent."""
    offered = api.agents.update(replace(nodes, dry_run=True)).version
    if is_higher(offered, version):
        render.say(f"the nodes were not updated; to update them to {offered}, run  stratoswarm nodes update")
        return Exit.DONE
    view = api.agents.update(nodes)
    return node_update.conclude(node_update.follow(view, api, render, wait=wait), render)


def _place(args: argparse.Namespace) -> Path:
    if args.release is not None:
        return Path(args.release)
    if not installation.is_one_file():
        raise usage_error(
            "no release was given to update to",
            "stratoswarm cluster update stratoswarm-VERSION-PROCESSOR.tar.gz",
        )
    return Path(installation.launcher() or "").parent


def _programs(api: Api) -> ProgramList:
    return api.coordinators.programs()


def _look(api: Api) -> ProgramList:
    """Return the coordinators, once each that is connected has told its version, or has had the time to."""
    until = time.monotonic() + _SILENT_S
    while True:
        now = _programs(api)
        connected = {one.name for one in now.group.items if one.answers and one.part not in OF_NODES}
        if connected <= now.programs.keys() or time.monotonic() > until:
            return now
        time.sleep(0.2)


def _ready_nodes(api: Api) -> int:
    return api.cluster.get().nodes.get(NodeState.READY, 0)


def _wait(condition: Callable[[], bool], most_s: float) -> bool:
    """Return whether a condition comes true in time; it may ask a coordinator that restarts."""
    until, holds = time.monotonic() + most_s, riding(condition, None)
    while not holds():
        if time.monotonic() > until:
            return False
        time.sleep(0.2)
    return True


# ---- before anything changes


def _check(now: ProgramList, names: Sequence[str], request: ProgramRequest) -> None:
    """Raise the refusal of the first coordinator that would not take the release, or must not restart."""
    answering = [name for name in names if name in now.programs]
    for name in answering:
        with _named(name):
            chosen(request.releases, now.programs[name])
    if answering and not _leads_others(now, answering[0]) and (detail := obstacle(now, answering[0])):
        raise error(Code.COORDINATOR_NEEDED, name=answering[0], detail=detail)


def _check_nodes(api: Api, request: NodeUpdateRequest, *, is_first: bool) -> bool:
    """Return whether there are nodes to update; raise now what would refuse their update later."""
    try:
        api.agents.update(replace(request, dry_run=True))
    except SwarmletError as failure:
        if failure.code == Code.NO_NODE_MEANT and not request.where:
            return False
        if failure.code != Code.NO_AGENTS:  # the agents come with the release
            raise
    before = api.agents.status()
    if not is_first and before.state in {UpdateState.RUNNING, UpdateState.WAITING}:
        raise error(Code.NODE_UPDATE_UNDER_WAY, version=before.version)
    return True


def _forecast(now: ProgramList, names: Sequence[str], version: str, *, has_nodes: bool) -> str:
    order = ", then ".join(name if name in now.programs else f"{name} (not responding)" for name in names)
    coordinators = (
        f"{version} would be installed on {order}"
        if names
        else f"no coordinator needs an update to {version}"
    )
    return f"nothing was changed; {coordinators}" + (
        "; the nodes would then be updated in batches" if has_nodes else ""
    )


@contextlib.contextmanager
def _named(name: str) -> Iterator[None]:
    """Put the name of a coordinator into its refusal."""
    try:
        yield
    except SwarmletError as failure:
        if failure.code == Code.UPDATE_REFUSED:
            raise error(failure.code, **{**failure.fields, "program": f"the coordinator {name}"}) from None
        if failure.code == Code.UPDATE_NOT_INSTALLED:
            raise error(
                failure.code, **{**failure.fields, "path": f"{failure.fields['path']} of {name}"}
            ) from None
        raise


def _prepare(
    api: Api, now: ProgramList, names: Sequence[str], files: Sequence[ProgramFile], render: Renderer
) -> None:
    """Upload the release, and let each coordinator that answers store and unpack it."""
    request = ProgramRequest(tuple(file.release for file in files))
    agents = {release.processor for release in request.releases if release.program == "swarmlet"}
    if missing := [processor for processor in PROCESSORS if processor not in agents]:
        render.warn(
            f"the release has no agent for {' and '.join(missing)}: devices with that architecture cannot "
            "install or update their agent from this release"
        )
    processors = {status.updates.processor for status in now.programs.values()}
    render.say(f"uploading {request.releases[0].version} to the coordinators")
    for file in files:
        if file.release.program == "swarmlet" or file.release.processor in processors:
            with file.path.open("rb") as opened:
                bring_open(api, opened, file.path.name)
    for name in names:
        if name in now.programs:
            _ask(api, name, request)


def _ask(api: Api, name: str, request: ProgramRequest) -> None:
    """Repeat a request until a coordinator has done it; a busy one may be silent for a while."""
    heard_s = time.monotonic()
    with _named(name):
        while True:
            try:
                if api.coordinators.update(name, request).done:
                    return
                heard_s = time.monotonic()
            except SwarmletError as failure:
                if failure.code != Code.OTHER_COORDINATOR_AWAY or time.monotonic() - heard_s > _SILENT_S:
                    raise
                time.sleep(1)


# ---- one coordinator after the other


def _leads_others(now: ProgramList, name: str) -> bool:
    parts = {member.name: member.part for member in now.group.items if member.part not in OF_NODES}
    return len(parts) > 1 and parts.get(name) is Part.LEADS


def _update_all(api: Api, request: ProgramRequest, render: Renderer) -> None:
    """Update the coordinators that lack the release; the leader may change meanwhile.

    Raises:
        SwarmletError: ``SWL-745`` one does not answer; as :func:`_update`.
    """
    look = riding(lambda: _look(api), None)
    while names := lacking(now := look(), request.releases[0].version):
        name = next((name for name in names if name in now.programs), None)
        if name is None:
            raise error(Code.COORDINATOR_NEEDED, name=names[0], detail="it is not responding")
        _update(api, now, name, request, render)


def _update(api: Api, now: ProgramList, name: str, request: ProgramRequest, render: Renderer) -> None:
    """Let a coordinator try the release, and return once it is kept.

    Raises:
        SwarmletError: ``SWL-745`` it must not restart, ``SWL-746`` it went back or stays away, ``SWL-747``
            it failed and cannot go back.
    """
    version = request.releases[0].version
    if _leads_others(now, name):
        _give_up_lead(api, now, name, version, render)
    _wait(lambda: not obstacle(_programs(api), name), _VOTES_S)  # else the coordinator names the obstacle
    attempt, limit_s = secrets.token_hex(8), request.trial_s + _RETURN_S
    render.say(f"{name}: restarting with {version}")
    _ask(api, name, replace(request, attempt=attempt))
    wait_until(
        lambda: _programs(api),
        lambda now: _is_kept(now, name, version, attempt),
        timeout_s=limit_s,
        late=lambda _: error(
            Code.COORDINATOR_UPDATE_FAILED,
            name=name,
            version=version,
            detail=f"the coordinator did not come back within {limit_s:g} s",
        ),
    )
    render.out(name)
    render.say(f"{name}: updated")


def _give_up_lead(api: Api, now: ProgramList, name: str, version: str, render: Renderer) -> None:
    """Let an updated coordinator lead, and see that it goes on: as a follower it did not show that it can."""
    if others := [other for other in lacking(now, version) if other != name]:
        raise error(
            Code.COORDINATOR_NEEDED,
            name=name,
            detail=f"it is the leader, and {', '.join(others)} must be updated to {version} first",
        )
    leader = let_lead(api)
    render.say(f"{leader} is the leader now")
    try:
        has_stopped = _wait(lambda: not _leads_others(_programs(api), leader), SETTLE_S)
    except SwarmletError as failure:
        if failure.code not in ELECTING:
            raise
        has_stopped = True  # and no other one has taken its place
    if has_stopped:
        raise error(
            Code.COORDINATOR_NEEDED, name=name, detail=f"{leader} did not resume as the leader with {version}"
        )


def _is_kept(now: ProgramList, name: str, version: str, attempt: str) -> bool:
    status = now.programs.get(name)
    if status is None or status.updates.on_trial:
        return False
    failed = status.updates.failed
    if failed is not None and failed.attempt == attempt:
        if status.version == version:
            raise error(Code.COORDINATOR_CANNOT_GO_BACK, name=name, version=version, detail=failed.reason)
        detail = f"the coordinator rolled back to {status.version}: {failed.reason}"
        raise error(Code.COORDINATOR_UPDATE_FAILED, name=name, version=version, detail=detail)
    behind = next((member.behind for member in now.group.items if member.name == name), None)
    return status.version == version and behind is not None and behind <= _NEAR
