"""Gives the script of a ``run`` its project, laid out as for a function."""

# ruff: noqa: PTH119, PTH120 - text all through, as in the listing

from __future__ import annotations

import json
import os
from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from swarmlet.client.environment.places import find_places, is_within
from swarmlet.client.environment.project import archive_tree, list_targets, make_archives
from swarmlet.client.environment.project_listing import FOLDER, list_project
from swarmlet.client.environment.script_needs import ScriptNeeds
from swarmlet.client.functions.worker import project as on_node
from swarmlet.client.functions.worker.project import to_tree
from swarmlet.client.uploads import Local, from_bytes
from swarmlet.model.workload_requests import SubmitRequest


def with_project(
    request: SubmitRequest, script: Path, named: Iterable[str], needs: ScriptNeeds
) -> tuple[SubmitRequest, list[Local]]:
    """Return a request that runs a script with its command as the arguments, and the files to upload first.

    The task's directory is the working folder, unless the project has files above that. Then a small program
    of the script's name starts the script there.

    Raises:
        SwarmletError: The project is too large, or cannot be read.
    """
    outputs, targets = [*(request.outputs or ())], list_targets(request)
    places = find_places(script, named, outputs)
    whole = places._replace(named=(*places.named, places.script))
    entries = list_project(whole, needs.own, targets).entries
    for output in places.outputs:  # a script may count on the folders there, and may write a file
        if entries.get(os.path.realpath(output)) == FOLDER:
            del entries[os.path.realpath(output)]
        entries |= {folder: FOLDER for folder, _, _ in os.walk(os.path.realpath(output))}
    files = [end for path, one in entries.items() if one != FOLDER for end in (path, one.leads_to) if end]
    start = places.start
    if not (places.named or any(is_within(path, start) for path in files)):  # nothing would be found there
        start = os.path.commonpath([*map(os.path.dirname, files)])

    def name(path: str) -> str:
        return os.path.relpath(path, start).replace(os.sep, "/")

    folders = [os.path.normpath(path.parent) for paths in needs.own.values() for path in paths]
    search = [
        name(folder)
        for folder in dict.fromkeys(folders)
        if folder not in {os.path.dirname(places.script), places.script}
    ]
    program, env = name(places.script), {**request.env}
    if all(is_within(path, start) for path in (*files, places.script)):
        uploads, home = make_archives(entries, places, start, "."), "."
    else:
        uploads = archive_tree(entries, places)
        env[on_node.SCRIPT_VARIABLE] = json.dumps([to_tree(start), targets, outputs, program])
        program, home = os.path.basename(places.script), "../" * (to_tree(start).rstrip("/").count("/") + 1)
        uploads.append(from_bytes(Path(on_node.__file__).read_bytes(), program))
    if path := ":".join(filter(None, (env.get("PYTHONPATH"), *search, home if needs.files else ""))):
        env["PYTHONPATH"] = path
    uploads += needs.files
    files_there = (*request.files, *(one.request for one in uploads))
    return replace(request, command=(program, *request.command), env=env, files=files_there), uploads
