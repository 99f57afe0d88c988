"""``swarmlet share``, ``unshare`` and ``privileged``: what the owner lets apps use of this device."""

from __future__ import annotations

import argparse
import os
import re
import subprocess
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.boot import installed
from swarmlet.boot.manager import find_command
from swarmlet.boot.service import AGENT, at_boot
from swarmlet.cli.device import root_consent
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import service_of_node, settings_of_agent, sudo
from swarmlet.cli.settings import add_settings, load_node_settings, node_to_show
from swarmlet.config import node_settings, sharing
from swarmlet.config.folders import find_folder
from swarmlet.config.node_settings import Config
from swarmlet.config.share_changes import with_folder
from swarmlet.config.sharing import Sharing
from swarmlet.errors import Code, Exit, SwarmletError, usage_error
from swarmlet.identity.store import absence
from swarmlet.model.folders import ListedFolder
from swarmlet.model.responses import API_VERSION
from swarmlet.report.local import Command, send_command
from swarmlet.system import installation
from swarmlet.system.disks import KNOWN

_WHERE: Final = frozenset({"data_dir"})
_ANSWER_S: Final = 10.0


def _add_options(parser: Parser) -> None:
    add_common(parser)
    add_settings(parser, node_settings.SETTINGS, _WHERE)


def add_share(parser: Parser) -> None:
    """Add the options of ``share``."""
    _add_options(parser)
    parser.add_argument(
        "folders",
        nargs="*",
        metavar="[NAME=]PATH[:ro|:common]",
        help="a host folder to share (add :ro for read-only, or :common for storage that other nodes mount"
        " too); omit it to list the host folders",
    )
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=share)


def add_unshare(parser: Parser) -> None:
    """Add the options of ``unshare``."""
    _add_options(parser)
    parser.add_argument("folders", nargs="+", metavar="FOLDER", help="the name or the path of a host folder")
    parser.set_defaults(run=unshare)


def add_privileged(parser: Parser) -> None:
    """Add the options of ``privileged``."""
    _add_options(parser)
    parser.add_argument(
        "state",
        nargs="?",
        choices=("on", "off"),
        help="whether to allow privileged apps, root shells and reboots; omit it to show the current setting",
    )
    parser.set_defaults(run=privileged)


def share(args: argparse.Namespace, render: Renderer) -> Exit:
    """Add folders to those that are shared, and list them all."""
    config = _node(args)
    with sharing.changing(config.data_dir) as kept:
        now = _in_effect(config)
        folders, fixed = list(kept.folders), [one for one in now.folders if one not in kept.folders]
        for entry in args.folders:
            folders = with_folder(folders, fixed, _folder_of(entry))
        new = [folder for folder in folders if folder not in kept.folders]
        for folder in new:
            _prepare(folder, config.data_dir, render)
        if args.folders:
            now = _change(config, replace(kept, folders=tuple(folders)))
    writable = {folder.path for folder in kept.folders if not folder.read_only}
    for folder in (one for one in new if one.read_only and one.path in writable):
        render.warn(
            f"running containers can still write to {folder.path}; an app that mounts it without :ro will"
            " fail at its next start"
        )
    if new:
        _open_service(config.data_dir, render)
    rows = [
        [one.name, one.path, "read-only" if one.read_only else "read-write" + ", common" * one.common]
        for one in now.folders
    ]
    render.emit(
        {"apiVersion": API_VERSION, "items": [folder._asdict() for folder in now.folders]},
        args.output,
        table=lambda _wide: (("NAME", "PATH", "ACCESS"), rows),
        names=list,
    )
    return Exit.DONE


def unshare(args: argparse.Namespace, render: Renderer) -> Exit:
    """Stop sharing folders. Containers that have them keep them until they end."""
    config = _node(args)
    with sharing.changing(config.data_dir) as kept:
        now, gone = _in_effect(config), set[ListedFolder]()
        for word in args.folders:
            named = {one for one in now.folders if word == one.name or _whole(word) == one.path}
            if not named:
                raise usage_error(f"{word} is not shared", "to list the host folders, run: swarmlet share")
            if not named <= {*kept.folders}:
                raise usage_error(
                    f"{word} is shared by the setting SWARM_FOLDERS",
                    "remove the folder from SWARM_FOLDERS, and restart the agent",
                )
            gone |= named
        now = _change(config, replace(kept, folders=tuple(one for one in kept.folders if one not in gone)))
    for folder in sorted(gone):
        if folder in now.folders:
            render.warn(
                f"SWARM_FOLDERS still shares {folder.path}:"
                " remove the folder from that setting, and restart the agent"
            )
        else:
            Path(config.data_dir, KNOWN, folder.name).unlink(missing_ok=True)
            render.say(
                f"{folder.path} is no longer shared;"
                " containers that already mount it keep access until they exit"
            )
    return Exit.DONE


def privileged(args: argparse.Namespace, render: Renderer) -> Exit:
    """Allow or forbid root access for the cluster's administrators, or show whether it is allowed."""
    config = _node(args)
    if args.state is None:
        render.out("on" if _in_effect(config).privileged else "off")
        return Exit.DONE
    if args.state == "on":
        allow_root(args, render)
        render.say("next: stratoswarm deploy --privileged")
        return Exit.DONE
    # First, because this may run in a root shell, which the agent ends as soon as the consent is gone.
    if root_consent.remove_helper(config.data_dir):
        render.say("removed the root helper, which opened root shells and rebooted this device")
    _store_consent(config, wanted=False)
    render.say(
        "privileged apps are not allowed on this node; running privileged apps are stopped,"
        " and root shells are closed"
    )
    return Exit.DONE


def allow_root(args: argparse.Namespace, render: Renderer) -> None:
    """Give the cluster's administrators root access to the node that the arguments mean.

    Raises:
        SwarmletError: ``SWL-400`` a setting forbids it, ``SWL-333`` or ``SWL-335`` the root helper cannot be
            installed.
    """
    config = _node(args)
    _store_consent(config, wanted=True)
    render.say(
        "administrators of the cluster can now run privileged apps on this node, which gives them root access"
    )
    if root_consent.install_helper(config, render):
        render.say("they can also open a root shell on this device, and reboot it")


def _store_consent(config: Config, *, wanted: bool) -> None:
    with sharing.changing(config.data_dir) as kept:
        now = _change(config, replace(kept, privileged=wanted))
    if now.privileged != wanted:
        raise usage_error(
            "the setting SWARM_PRIVILEGED overrides this command",
            "unset SWARM_PRIVILEGED, and restart the agent",
        )


def _node(args: argparse.Namespace) -> Config:
    """Return the settings of this device's node, which may be that of ``stratoswarm up``."""
    directory = node_to_show(args).data_dir
    if not installed.has_data(AGENT, directory):
        raise absence(directory)
    return load_node_settings(args, settings_of_agent(args)[1]).config


def _in_effect(config: Config) -> Sharing:
    """Return what the node allows. A running agent knows its own settings, and tells the cluster at once."""
    try:
        return msgspec.convert(send_command(config.data_dir, Command("sharing"), _ANSWER_S), Sharing)
    except SwarmletError as failure:
        if failure.code != Code.AGENT_NOT_RUNNING:
            raise
        return sharing.in_effect(config)


def _change(config: Config, changed: Sharing) -> Sharing:
    try:
        sharing.store(config.data_dir, changed)
    except OSError as failure:
        detail = f"{config.data_dir} cannot be written: {(failure.strerror or str(failure)).lower()}"
        raise usage_error(detail, "run the command as the owner of that directory, or with sudo") from None
    return _in_effect(config)


def _whole(path: str) -> str:
    return os.path.abspath(os.path.expanduser(path))  # noqa: PTH100, PTH111 - links stay as they are written


def _folder_of(entry: str) -> ListedFolder:
    name, path, access = re.findall(r"(?s)\A(?:([^/=]*)=)?(.*?)(:ro|:common)?\Z", entry)[0]
    if not path:
        raise usage_error(f"{entry!r} does not contain a folder path", "swarmlet share /srv/films")
    return ListedFolder(name, _whole(path), access == ":ro", access == ":common")


def _prepare(folder: ListedFolder, data_dir: str, render: Renderer) -> None:
    """Create a folder that is missing, as Docker does; refuse one that containers could not use."""
    found = find_folder(folder, data_dir)
    if found.is_missing and not folder.read_only:
        try:
            Path(folder.path).mkdir(parents=True)
        except OSError as failure:
            detail = f"{folder.path} cannot be created: {(failure.strerror or str(failure)).lower()}"
            raise usage_error(detail, "create the folder, and run this command again") from None
        render.say(f"created {folder.path}")
    elif found.trouble:
        fix = found.fix if found.is_missing or found.is_away else "share another folder"
        raise usage_error(f"{folder.path} cannot be shared: {found.trouble}", fix)


def _open_service(data_dir: str, render: Renderer) -> None:
    """Install a service of systemd again, since its unit names the folders to which it may write backups."""
    manager = service_of_node(data_dir)
    if manager is None or manager.home is not None or manager.file.suffix != ".service":
        return
    command, found = at_boot(manager.program), find_command(manager.program)
    start = installation.command(manager.program) if installation.launcher() is None else found and (found,)
    if manager.options is not None and start:
        render.say(f"updating the service {manager.program}, so that it can write backups to host folders")
        if not subprocess.run([*start, *command.split()[1:], "--quiet"], check=False).returncode:
            return
    render.say(f"apps can use the folder now; to store backups in it, also run  {sudo()}{command}")
