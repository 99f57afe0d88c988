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


def with_script(  # noqa: PLR0913, PLR0917 - as packages()
    api: Api,
    request: SubmitRequest,
    script: str,
    files: Sequence[str],
    requirements: Sequence[str],
    reporter: Reporter,
    *,
    python_version: str = "",
    send: bool = True,
) -> SubmitRequest:
    """Return a request that runs a script, whose arguments are the command so far; with ``send``, upload it.

    It comes with its project and with ``files``.

    Raises:
        SwarmletError: ``SWL-400`` when it cannot run, ``SWL-406`` when a package is missing, or the
            coordinator's refusal.
    """
    from swarmlet.client.deploy.packages import modules_of, packages  # noqa: PLC0415 - loads what runs pip
    from swarmlet.client.environment.places import split_files  # noqa: PLC0415 - as above
    from swarmlet.client.environment.script_needs import needs_of, warn_of_lacking  # noqa: PLC0415 - as above
    from swarmlet.client.environment.script_project import with_project  # noqa: PLC0415 - as above
    from swarmlet.manifests.deploy_file.requirements import requirements_of  # noqa: PLC0415 - as above

    is_piped = descriptor_of(script) is not None
    main = _piped_script(script) if is_piped else _find_main(Path(script))
    try:
        asked = requirements_of(
            requirements or None, python_version, next(main.read(), b""), "" if is_piped else main.name
        )
    except ValueError as fault:
        raise usage_error(f"{main.name}: {fault}", "correct the  # /// script  block of that file") from None
    named, moved = ([], files) if is_piped else split_files(files)
    request, uploads = brought(request, None, moved or ())
    wheels, imported = Uploads("."), frozenset[str]()
    if is_piped:
        request = replace(
            request, command=(main.request.path, *request.command), files=(*request.files, main.request)
        )
        uploads.append(main)
    else:
        needs = needs_of(Path(script), has_requirements=bool(requirements), is_library=False)
        (request, project), imported = with_project(request, Path(script), named, needs), needs.imported
        uploads += project
        if needs.packages is not None:
            reporter.say(f"using {len(needs.packages.requirements)} packages from {needs.packages.origin}")
            asked = asked._replace(packages=needs.packages.requirements, locked=needs.packages.locked)
    request = packages(api, request, asked, wheels, reporter)
    warn_of_lacking(imported, modules_of(request.packages, wheels), request.files, reporter.warn)
    if send:
        wheels.bring(api)
        for upload in uploads:
            bring(api, upload)
    return request


def _find_main(script: Path) -> Local:
    """Return a script, or the ``__main__.py`` of a folder."""
    main = script / "__main__.py" if script.is_dir() else script
    if main != script and not main.is_file():
        hint = f"specify a script in the folder, or add {main}"
        raise usage_error(f"the folder {script} has no __main__.py to run", hint)
    return look(main, main.name)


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
