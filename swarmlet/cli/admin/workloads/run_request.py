"""Turns the parsed options of ``run`` into the request that they describe."""

from __future__ import annotations

import argparse
import os
import re
import shlex
from collections.abc import Callable
from typing import Any

import msgspec

from swarmlet.cli.admin.workloads.env_file import read_env_file
from swarmlet.client.inputs import descriptor_of
from swarmlet.config.parse import in_units
from swarmlet.config.text_decoding import is_bent, trimmed, unbent
from swarmlet.config.variables import NAME
from swarmlet.errors import usage_error
from swarmlet.manifests.domains import with_domain_ports
from swarmlet.manifests.short_forms import (
    DOCKER_BYTES,
    OPEN_SCRATCH,
    scratch_megabytes,
    scratch_of,
)
from swarmlet.model.admission import ANYONE
from swarmlet.model.spec import TMP_BYTES, Mode, Port
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest


def build_request(
    args: argparse.Namespace,
    command: tuple[str, ...],
    warn: Callable[[WarningText], None] = lambda _text: None,
) -> SubmitRequest:
    """Return the request that the arguments describe; the coordinator checks its limits.

    Raises:
        SwarmletError: ``SWL-400`` when the arguments contradict each other.
    """
    _check_program(args, command)
    kind = Kind.PROCESS if args.image is None else Kind.CONTAINER
    fields = _fields(args) | {
        "kind": kind if args.python is None else Kind.PYTHON,
        "command": command,
        "env": environment_of(args, warn),
    }
    _add_scratch(fields, args.scratch)
    for path in (path for path in args.outputs or () if "," in path):
        warn(
            Harmless.ADVICE.note(
                f"--outputs {path} is read as one path that contains a comma; repeat --outputs for several"
                " paths"
            )
        )
    fields |= _secrets(args)
    fields |= _public_ports(args.ports) if args.public else {}
    fields |= _steps(args.before, kind)
    if args.count is not None:
        if args.replicas != 1:
            raise usage_error("--count and --replicas cannot be combined", "--count N")
        fields |= {"mode": Mode.BATCH, "replicas": args.count}
    elif args.schedule is not None:
        fields.setdefault("mode", Mode.CRON)
    elif args.domains:
        fields.setdefault("mode", Mode.SERVICE)
    if "health" in fields and not {"http", "tcp", "grpc", "command"} & fields["health"].keys():
        detail = "health check timing options were given without a health check"
        raise usage_error(detail, "--health-http /healthz, --health-tcp or --health-cmd")
    return with_domain_ports(msgspec.convert(fields, SubmitRequest))


def _check_program(args: argparse.Namespace, command: tuple[str, ...]) -> None:
    """Refuse arguments that name no program, or several."""
    if [descriptor_of(path) for path in (args.python or "", *args.env_file)].count(0) > 1:
        raise usage_error(
            "standard input can be used for only one option", "put the script or the variables in a file"
        )
    if args.python is None and (args.requirements or args.python_version):
        option = "--requirements" if args.requirements else "--python-version"
        raise usage_error(f"{option} applies only to Python programs", "--python SCRIPT")
    if args.python is not None and args.image is not None:
        words = shlex.join((args.image, *command))
        detail = (
            f"--python {args.python} cannot be combined with an image; put the script's arguments after  --"
        )
        raise usage_error(detail, f"stratoswarm run --python {args.python} -- {words}")
    if args.source is not None and (args.image is not None or args.python is not None):
        detail = (
            f"--source {args.source} is the program to run, so it cannot be combined with an image or "
            "--python"
        )
        raise usage_error(detail, "--file PATH:TARGET  uploads more files")
    if not (command or args.python or args.image or args.source):
        raise usage_error(
            "no image or command was given to run", "stratoswarm run -- COMMAND..., or  stratoswarm run IMAGE"
        )
    if args.image is not None and _is_script(args.image):
        option = "--python" if args.image.endswith(".py") else "--source"
        hint = f"stratoswarm run {option} {shlex.quote(args.image)}"
        raise usage_error(f"{args.image} is a local file, but an image name is expected here", hint)


def _public_ports(ports: list[Port]) -> dict[str, list[Port]]:
    """Return the field of published ports that admit anyone."""
    if not ports:
        raise usage_error(
            "--public applies to published ports, but there is none", "--public --publish 8000:80"
        )
    return {"ports": [msgspec.structs.replace(port, visitors=ANYONE) for port in ports]}


def _is_script(image: str) -> bool:
    """Return whether a word that stands for an image is the path of a program here."""
    looks_so = image.startswith(("./", "../", "/", "~/")) or image.endswith((".py", ".sh"))
    return looks_so and os.path.isfile(os.path.expanduser(image))  # noqa: PTH111, PTH113 - a text


def _fields(args: argparse.Namespace) -> dict[str, Any]:
    """Return the fields that options set."""
    fields: dict[str, Any] = {}
    for path, value in vars(args).items():
        name, _, part = path.partition(".")
        if name in SubmitRequest.__struct_fields__ and value not in (None, []):
            if part:
                fields.setdefault(name, {})[part] = value
            else:
                fields[name] = value
    return fields


def environment_of(args: argparse.Namespace, warn: Callable[[WarningText], None]) -> dict[str, str]:
    """Return the variables of all files, where later files win, and over them the typed ones."""
    variables: dict[str, str] = {}
    for path in args.env_file:
        variables |= read_env_file(path, warn)
    for word in args.env:
        if not re.fullmatch(NAME, word):
            variables.update([_pair(word)])
        elif word in os.environ:
            variables[word] = os.environ[word]
    return variables


def _add_scratch(fields: dict[str, Any], typed: list[str]) -> None:
    """Set the directories of ``--tmpfs`` without Docker's options, and a size above the usual one."""
    places = [scratch_of(text) for text in typed]
    fields["scratch"] = [place.path for place in places]
    large = []
    for place in places:
        size = in_units(place.size or "0", DOCKER_BYTES)
        if size is None:
            raise usage_error(
                f"--tmpfs: {place.size[:40]!r} is not a size", f"--tmpfs {place.path}:size=256m"
            )
        if size > TMP_BYTES:
            large.append(size)
        if place.unkept:
            raise usage_error(
                f"--tmpfs {place.path} cannot have {', '.join(place.unkept)}: {OPEN_SCRATCH}",
                "to accept that, remove those options",
            )
    if large:
        fields.setdefault("container", {})["scratch_mb"] = scratch_megabytes(large)


def _secrets(args: argparse.Namespace) -> dict[str, Any]:
    """Return the fields for secrets as files, at paths and as variables."""
    named = [word.partition(":") for word in args.secrets]
    files = {path: name for name, colon, path in named if colon}
    plain = [name for name, colon, _ in named if not colon]
    files |= {name: name for name in plain if name in files.values()}
    variables = dict(_pair(word, "--secret-env", "PASSWORD=db-password") for word in args.secret_env)
    fields = {"secret_files": files, "secret_env": variables}
    return {"secrets": plain} | {name: value for name, value in fields.items() if value}


def _steps(commands: list[str], kind: Kind) -> dict[str, Any]:
    """Return the field with the steps that run shell commands."""
    program = "entrypoint" if kind is Kind.CONTAINER else "command"
    return {"before": [{program: ("/bin/sh", "-c", text)} for text in commands]} if commands else {}


def _pair(word: str, flag: str = "--env", example: str = "LEVEL=info") -> tuple[str, str]:
    key, equals, value = unbent(word).partition("=")
    key, value = unbent(trimmed(key)), unbent(value)
    if not key or not equals or is_bent(key):
        raise usage_error(f"{flag} {key[:40]!r} is not KEY=VALUE", f"{flag} {example}")
    return key, value
