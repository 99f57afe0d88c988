"""Makes the request for one workload from its fields, as a deploy file has them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.reporter import Reporter
from swarmlet.client.shells import unreplaced
from swarmlet.client.uploads import Uploads
from swarmlet.errors import usage_error
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.system.pip_commands import missing_package

#: Stands for the name while the fields are read; the coordinator chooses one.
_UNNAMED: Final = "workload"
#: Faults that an error lists.
_MOST_FAULTS: Final = 10


def request_of(api: Api, fields: Mapping[str, Any], reporter: Reporter) -> SubmitRequest:
    """Return the request of :func:`read_request`, and upload its program, files and packages."""
    request, uploads = read_request(api, fields, reporter)
    uploads.bring(api)
    return request


def read_request(api: Api, fields: Mapping[str, Any], reporter: Reporter) -> tuple[SubmitRequest, Uploads]:
    """Return the request for a workload, and the files to upload before it.

    Args:
        api: The cluster.
        fields: As below a workload's name in a deploy file, and ``name``; one that is ``None`` is not set.
            Relative paths begin in the current folder.
        reporter: Takes progress and warnings.

    Raises:
        SwarmletError: ``SWL-400`` with the faults of all fields, a missing package among them.
    """
    try:
        from swarmlet.client.deploy import given_files, reader  # noqa: PLC0415 - loads yaml
    except ImportError:
        raise missing_package("deploy", "yaml") from None
    own = {field: value for field, value in fields.items() if value is not None}
    name = str(own.pop("name", ""))
    key = name or _UNNAMED
    given = given_files.Given({"workloads": {key: own}})
    reading = reader.read_unchecked(api, given, DeployOptions(environment={}), reporter)
    if faults := reading.bundle.faults:
        places = (
            (fault.path.removeprefix(f"workloads.{key}").lstrip("."), fault.refusal()) for fault in faults
        )
        problems = [f"{path}: {text}" if path else text for path, text in dict.fromkeys(places)]
        detail = f"the workload cannot run: {'; '.join(problems[:_MOST_FAULTS])}"
        raise usage_error(detail, "fix the listed fields; docs/reference/deploying.md lists every field")
    (request,) = reading.bundle.requests[0].workloads
    entrypoint = request.container.entrypoint if request.container else ()
    if literal := unreplaced((*entrypoint, *request.command), request.env):
        reporter.warn(Harmless.AS_ORIGINAL.note(literal))
    return replace(request, name=name), reading.uploads
