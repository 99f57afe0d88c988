"""Makes the request of ``Swarm.run`` for a script."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy.single import read_request
from swarmlet.client.environment.places import split_files
from swarmlet.client.environment.preparation import VERSION, Environment, prepare
from swarmlet.client.environment.script_needs import needs_of, warn_of_lacking
from swarmlet.client.environment.script_project import with_project
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import bring
from swarmlet.manifests.deploy_file.requirements import MAIN
from swarmlet.model.workload_requests import SubmitRequest


def make_request(api: Api, script: Path, fields: Mapping[str, Any], reporter: Reporter) -> SubmitRequest:
    """Return the request for a script with some fields, and upload all that it needs.

    Raises:
        SwarmletError: A field is wrong, the project is too large, or some nodes cannot get a package.
    """
    named, moved = split_files(fields.get("files"))
    main, arguments = script / MAIN if script.is_dir() else script, fields.get("command", ())[1:]
    own = {"files": moved, "source": str(main), "command": [main.name, *arguments]}
    request, uploads = read_request(api, {**fields, **own}, reporter)
    needs = needs_of(script, has_requirements="requirements" in fields, is_library=True)
    # The source has given the request its packages. The project takes its place.
    request = replace(request, command=request.command[1:], files=request.files[1:])
    request, project = with_project(request, script, named, needs)
    uploads.bring(api)
    for upload in project:
        bring(api, upload)
    if needs.packages is not None:  # their versions are known to have wheels only for this Python
        version = str(fields.get("python_version", VERSION))
        return prepare(
            api, request, Environment(*needs.packages, (), needs.imported), reporter, version
        ).request
    if not request.packages:
        warn_of_lacking(needs.imported, (), request.files, reporter.warn)
    return request
