"""``stratoswarm kubeconfig``: give kubectl the address of the cluster and a token."""

from __future__ import annotations

import argparse
import base64
import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from swarmlet.cli.admin import users
from swarmlet.cli.numbers import instant
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer, from_yaml, to_yaml
from swarmlet.client.api import Api
from swarmlet.errors import Exit, SwarmletError, usage_error
from swarmlet.model.coordinator_paths import KUBERNETES
from swarmlet.model.people import Granted, PrincipalKind
from swarmlet.system import portable
from swarmlet.tokens.durations import length_of_time

#: The robot for an administrator of the coordinator's own machine.
_ROBOT: Final = "kubectl"
_SECTIONS: Final = {"clusters": "cluster", "users": "user", "contexts": "context"}


def add_kubeconfig(parser: Parser) -> None:
    """Add the options of ``kubeconfig``."""
    add_common(parser)
    parser.add_argument(
        "--file",
        metavar="PATH",
        help="the kubeconfig file to update; - prints the configuration instead (default: $KUBECONFIG, else "
        "~/.kube/config)",
    )
    parser.add_argument(
        "--name", metavar="NAME", help="the name of the kubectl context (default: swarmlet-CLUSTER)"
    )
    parser.add_argument("--address", metavar="HOST:PORT", help="the coordinator that kubectl connects to")
    parser.add_argument(
        "--user",
        metavar="NAME",
        help="the user who gets the token (default: you; on the coordinator's machine, the robot account"
        f" {_ROBOT} with all permissions)",
    )
    users.add_token_options(parser, "365d")
    parser.set_defaults(run=kubeconfig)


def kubeconfig(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Write or print an entry for kubectl, and make it the current one."""
    lasts_s = length_of_time(args.expires)
    cluster = api.cluster.get()
    if not cluster.api:
        detail = "kubectl needs the API port, even on this machine, and that port is closed"
        hint = "start the coordinator with  STRATOSWARM_API=127.0.0.1  (0.0.0.0 for other machines too)"
        raise usage_error(detail, hint)
    name = args.name or f"swarmlet-{cluster.name}"
    server = {"server": f"https://{args.address or cluster.api[0]}{KUBERNETES}"}
    if authority := b"".join(api.cluster.authority()):
        server["certificate-authority-data"] = base64.b64encode(authority).decode()
    if args.file == "-":
        token, note = _token(args, api, lasts_s)
        for line in to_yaml(merged({}, name, server, token)).splitlines():
            render.out(line)
    else:
        path = _path(args.file)
        with _locked(path) as draft:  # a file that cannot be changed is noticed before there is a token
            config = _read(path)
            token, note = _token(args, api, lasts_s)
            _write(draft, path, to_yaml(merged(config, name, server, token)))
        render.out(f"kubectl uses {name} from now on ({path})")
        if (before := config.get("current-context")) and before != name:
            render.say(f"to switch back: kubectl config use-context {before}")
    render.say(note)
    render.say("next: kubectl get nodes")
    return Exit.DONE


def merged(config: dict[str, Any], name: str, server: dict[str, str], token: str) -> dict[str, Any]:
    """Return a configuration whose current entries have this name; a chosen namespace and all else stay."""
    contexts = (entry.get("context") for entry in config.get("contexts") or () if entry.get("name") == name)
    before = next(contexts, None)
    context = {**(before if isinstance(before, dict) else {}), "cluster": name, "user": name}
    values = {"cluster": server, "user": {"token": token}, "context": context}
    sections = {
        section: [
            *(entry for entry in config.get(section) or () if entry.get("name") != name),
            {"name": name, field: values[field]},
        ]
        for section, field in _SECTIONS.items()
    }
    return {"apiVersion": "v1", "kind": "Config", **config, **sections, "current-context": name}


def _token(args: argparse.Namespace, api: Api, lasts_s: int) -> tuple[str, str]:
    """Return a token and a sentence about it; only administrators can create one."""
    name, role, enters = args.user, args.role, args.exec
    is_usual = not (role or enters or args.on)
    if not name and api.context:
        me = api.users.me()
        if me.role is not Granted.ADMIN and is_usual:
            return api.way.token, f"kubectl uses your own token (role: {me.role.value})"
        name = me.name
    elif not name and not is_usual:
        raise usage_error(
            "--role, --exec and --on set a user's permissions, so they require --user", "--user NAME"
        )
    elif not name:
        name = _ROBOT
        if all(user.name != name for user in api.users.list().items):
            role, enters = Granted.ADMIN.value, True
    user = users.known_or_new(api, PrincipalKind.ROBOT, name, role, enters=enters, scope=args.on)
    credential, token = users.new_token(api, user.name, lasts_s)
    return token, (
        f"{user.name} ({user.role.value}) can use the token until {instant(credential.expires_ms)};"
        f" to revoke it: stratoswarm users revoke {credential.credential_id}"
    )


# ---- the file


def _path(given: str | None) -> Path:
    """Return the file whose current context kubectl reads first; a link stays a link."""
    listed = (entry for entry in os.environ.get("KUBECONFIG", "").split(os.pathsep) if entry)
    return Path(os.path.expanduser(given or next(listed, "~/.kube/config"))).resolve()  # noqa: PTH111 - no error


def _unusable(path: Path, reason: str) -> SwarmletError:
    return usage_error(f"cannot update {path}: {reason}", "choose another file with  --file PATH")


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[Path]:
    """Yield a new private file beside ``path``; while it is there, kubectl changes nothing."""
    draft = path.with_name(f"{path.name}.lock")
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        draft.touch(mode=0o600, exist_ok=False)
    except OSError as failure:
        raise _unusable(path, f"{failure.filename}: {(failure.strerror or '?').lower()}") from None
    try:
        yield draft
    except BaseException:
        draft.unlink(missing_ok=True)
        raise


def _read(path: Path) -> dict[str, Any]:
    if path.exists() and not path.is_file():
        raise _unusable(path, "it is not a plain file")
    try:
        config = from_yaml(path.read_bytes()) or {}
    except FileNotFoundError:
        return {}
    except OSError as failure:
        raise _unusable(path, (failure.strerror or "?").lower()) from None
    except ValueError:
        raise _unusable(path, "it is not valid YAML") from None
    is_config = isinstance(config, dict) and (not config or config.keys() & {"current-context", *_SECTIONS})
    if not is_config or not all(_has_entries(config.get(section) or []) for section in _SECTIONS):
        raise _unusable(path, "it is not a kubeconfig file")
    return dict(config)


def _has_entries(section: object) -> bool:
    return isinstance(section, list) and all(isinstance(entry, dict) for entry in section)


def _write(draft: Path, path: Path, text: str) -> None:
    """Replace the file at once; it keeps its owner if root writes it."""
    try:
        with draft.open("w", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        if portable.is_root() and path.exists():
            os.chown(draft, path.stat().st_uid, path.stat().st_gid)
        draft.replace(path)
    except OSError as failure:
        raise _unusable(path, (failure.strerror or "?").lower()) from None
