"""Uploads programs and files of this machine for nodes, and the packages that Python needs."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.inputs import descriptor_of, open_input
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Local, Uploads, bring, brought, from_bytes, look
from swarmlet.errors import usage_error
from swarmlet.model.workload_requests import SubmitRequest

#: Most bytes of a script from a pipe, which is kept in memory.
_MOST_PIPED = 64 * 1024 * 1024


def with_files(
    api: Api, request: SubmitRequest, source: str | None, files: Sequence[str], *, send: bool = True
) -> SubmitRequest:
    """Return a request with a program and files, as :func:`brought` does; with ``send``, upload them.

    Raises:
        SwarmletError: A file cannot be uploaded.
    """
    request, uploads = brought(request, source, files)
    for upload in uploads if send else ():
        bring(api, upload)
    return request


def unbrought_file(request: SubmitRequest, *, is_program: bool = False) -> str:
    """Return the argument of a process, or its program, that names a user's file which stays here."""
    if request.image or request.files:
        return ""
    homes = ("/home/", "/Users/", f"{os.path.expanduser('~').rstrip('/') or '/root'}/")  # noqa: PTH111 - never fails
    words = request.command[:1] if is_program else request.command[1:]
    named = (word for word in words if word.startswith(homes) or not word.startswith("/"))
    return next((word for word in named if os.path.isfile(word)), "")  # noqa: PTH113 - never fails


def how_to_bring(file: str, *, is_program: bool = False) -> str:
    """Return the advice for a command that failed without a file of this machine."""
    option = "--python" if file.endswith(".py") else "--source" if is_program else "--file"
    way = f"{option} {shlex.quote(file)}"
    return (
        f"{file} exists only on this machine; to upload it into the workload's directory on the node:  {way}"
    )


def with_script(  # noqa: PLR0913 - as packages()
    api: Api,
    request: SubmitRequest,
    script: str,
    requirements: Sequence[str],
    reporter: Reporter,
    *,
    python_version: str = "",
    send: bool = True,
) -> SubmitRequest:
    """Return a request that runs a script, whose arguments are the command so far; with ``send``, upload it.

    Raises:
        SwarmletError: ``SWL-400`` when it cannot run, ``SWL-406`` when a package is missing, or the
            coordinator's refusal.
    """
    from swarmlet.client.deploy.packages import modules_of, packages  # noqa: PLC0415 - loads what runs pip
    from swarmlet.client.environment.script_needs import needs_of, warn_of_lacking  # noqa: PLC0415 - as above
    from swarmlet.manifests.deploy_file.requirements import MAIN, requirements_of  # noqa: PLC0415 - as above

    local = _script_at(script) if descriptor_of(script) is None else _piped_script(script)
    program = local.request.path
    request = replace(request, command=(program, *request.command), files=(*request.files, local.request))
    main = look(Path(script, MAIN), MAIN) if local.request.unpack else local
    path = main.name if descriptor_of(script) is None else ""
    try:
        asked = requirements_of(requirements or None, python_version, next(main.read(), b""), path)
    except ValueError as fault:
        raise usage_error(f"{main.name}: {fault}", "correct the  # /// script  block of that file") from None
    wheels, imported = Uploads("."), frozenset[str]()
    if path:
        taken = [file.path for file in request.files]
        needs = needs_of(
            Path(script), taken, reporter.warn, has_requirements=bool(requirements), is_library=False
        )
        request = replace(request, files=(*request.files, *map(wheels.add, needs.files)))
        imported = needs.imported
        if needs.packages is not None:
            reporter.say(f"using {len(needs.packages.requirements)} packages from {needs.packages.origin}")
            asked = asked._replace(packages=needs.packages.requirements, locked=needs.packages.locked)
    request = packages(api, request, asked, wheels, reporter)
    warn_of_lacking(imported, modules_of(request.packages, wheels), request.files, reporter.warn)
    if send:
        wheels.bring(api)
        bring(api, local)
    return request


def _script_at(name: str) -> Local:
    path = Path(name)
    if path.is_dir() and not (path / "__main__.py").is_file():
        hint = f"specify a script in the folder, or add {path / '__main__.py'}"
        raise usage_error(f"the folder {name} has no __main__.py to run", hint)
    return look(path, "." if path.is_dir() else path.name)


def _piped_script(name: str) -> Local:
    hint = "stratoswarm run --python SCRIPT.py"
    try:
        with open_input(name) as file:
            script = file.read(_MOST_PIPED + 1)
    except OSError as failure:
        raise usage_error(
            f"--python {name} cannot be read: {(failure.strerror or '?').lower()}", hint
        ) from None
    if not script.strip() or len(script) > _MOST_PIPED:
        size = f"more than {_MOST_PIPED} bytes" if script.strip() else "nothing"
        raise usage_error(f"--python {name} reads a script from a pipe, but received {size}", hint)
    return from_bytes(script, "main.py")
