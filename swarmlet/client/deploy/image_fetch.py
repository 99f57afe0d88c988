"""Lets nodes fetch the images of a deployment first, and reads its options about pulls."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet import decoding
from swarmlet.client.api import Api
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.reporter import Reporter
from swarmlet.client.transport import riding
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model import cron
from swarmlet.model.deployment_view import Arriving, Download, FetchLine
from swarmlet.model.names import few
from swarmlet.model.pulls import Finding
from swarmlet.model.requests import DeployRequest
from swarmlet.model.sizes import amount
from swarmlet.model.warning_classes import Harmless
from swarmlet.system import portable

#: Words for ``--every``, as cron has them.
_TIMES: Final = {**cron.WORDS, "off": ""}
#: Seconds between two lines about one image.
_LINE_S: Final = 5.0
#: The amounts of downloads that get a line each.
_MOST_AMOUNTS: Final = 5

#: When a wait began, and the seconds that it may take.
_Limit = tuple[float, float | None]


def with_options(request: DeployRequest, options: DeployOptions) -> DeployRequest:
    """Return a request with what the options say about pulls.

    Raises:
        SwarmletError: ``SWL-400``: ``--every`` names no times.
    """
    if options.every is None:
        if options.timezone:
            raise usage_error("--timezone requires --every", "stratoswarm deploy --pull --every night")
        return replace(request, pull=options.pull or UNSET)
    times = _TIMES.get(options.every.lower(), options.every)
    if options.every.lower() not in _TIMES:
        try:
            cron.read(times)
        except ValueError as fault:
            detail = (
                f"--every must be one of {', '.join(_TIMES)}, or a cron schedule; as a schedule, the value "
                f"{fault}"
            )
            raise usage_error(detail, "stratoswarm deploy --pull --every night") from None
    pull = options.pull or bool(times)
    return replace(request, pull=pull or UNSET, every=times, timezone=options.timezone or _own_zone())


def other_night(request: DeployRequest, options: DeployOptions) -> str:
    """Return a warning if the ``night`` of backups is not that of ``--every``; else nothing."""
    times = {(one.backup.schedule, one.backup.timezone) for one in request.workloads if one.backup}
    if (cron.WORDS["night"], "UTC") not in times or (zone := options.timezone or _own_zone()) == "UTC":
        return ""
    return (
        f"backups run at 04:00 UTC: to use your local time, add  timezone: {zone}  next to the backup "
        "schedule; to keep UTC, add timezone: Etc/UTC"
    )


def _own_zone() -> str:
    """Return the name of this machine's time zone; UTC if it has none by name."""
    named = portable.time_zone()
    return named if "/" in named and "," not in named and named != "Etc/UTC" else "UTC"


def fetches_first(request: DeployRequest, *, detach: bool) -> bool:
    """Return whether images are fetched or priced before a request; only a pull makes ``--detach`` wait."""
    if request.pull or request.dry_run:
        return bool(request.pull or request.fleet)
    pulls = any(workload.pull and workload.pull != "never" for workload in request.workloads)
    return pulls or (not detach and any(request.fleet or one.together for one in request.workloads))


def fetch(
    api: Api, request: DeployRequest, reporter: Reporter, limit_s: float | None
) -> tuple[Finding, ...] | None:
    """Wait until nodes have the images of a request, and return what tags mean; nothing changes meanwhile.

    Raises:
        SwarmletError: ``SWL-529`` an image cannot be used, ``SWL-545`` after ``limit_s``.
    """
    began = time.monotonic()
    try:
        last = riding(lambda: _follow(api, request, reporter, (began, limit_s)), reporter.say)()
    except KeyboardInterrupt:
        reporter.say("nothing was deployed")
        raise
    for warning in last.warnings:
        reporter.warn(warning)
    return last.found


def missing_images(api: Api, request: DeployRequest, reporter: Reporter, limit_s: float | None) -> set[str]:
    """Let nodes fetch the images of a request; return the workloads whose images they could not pull."""
    limit = time.monotonic(), limit_s
    try:
        return set(
            riding(lambda: _follow(api, request, reporter, limit, is_trial=True), reporter.say)().missing
        )
    except SwarmletError as failure:
        if failure.code != Code.IMAGES_UNUSABLE:
            raise
        return set(failure.fields.get("missing", "").split())


def _follow(
    api: Api, request: DeployRequest, reporter: Reporter, limit: _Limit, *, is_trial: bool = False
) -> FetchLine:
    """Report the progress of the nodes, and return the last line. A trial has no price yet."""
    began, limit_s = limit
    next_line: dict[tuple[str, str], float] = {}
    for line in _lines(api.deployments.fetch_images(request)):
        if line.found is not None:
            return line
        now = time.monotonic()
        if limit_s is not None and now - began > limit_s:
            raise error(Code.IMAGES_LATE, seconds=f"{limit_s:g}")
        for image in line.arriving:
            if now >= next_line.get((image.image, image.node), now):
                next_line[image.image, image.node] = now + _LINE_S
                reporter.say(_progress(image))
        if line.doing and now >= next_line.get(("", ""), now):
            next_line["", ""] = now + _LINE_S
            reporter.say(line.doing)
        if not is_trial:
            _tell_price(line, reporter)
    raise error(
        Code.COORDINATOR_NOT_RUNNING,
        path=api.way.shown,
        detail="the coordinator closed the connection",
        first="",
    )


def _tell_price(line: FetchLine, reporter: Reporter) -> None:
    for text in describe_downloads(line.downloads):
        reporter.say(text)
    for image, why in line.unpriced.items():
        reporter.say(f"each node pulls {image} from its registry, without deltas: {why}")
    for download in (one for one in line.downloads if one.lacking):
        needed = amount(download.space)
        text = f"the new images need about {needed} of disk space, more than is free on "
        text += few(download.lacking, 10)
        reporter.warn(Harmless.FAILS_OPENLY.note(text))


def describe_downloads(downloads: Sequence[Download]) -> Iterator[str]:
    """Yield the bytes that nodes will receive: a line for the most common amounts, and one for all."""
    for download in downloads[:_MOST_AMOUNTS]:
        saved = f" ({amount(download.whole)} without deltas)" if download.size < download.whole else ""
        verb = "each download" if download.nodes[1:] else "downloads"
        yield f"{few(download.nodes, 3)} {verb} {amount(download.size)}{saved}"
    if rest := downloads[_MOST_AMOUNTS:]:
        names = [name for download in rest for name in download.nodes]
        yield f"{few(names, 3)}: at most {amount(max(download.size for download in rest))} each"
    if (count := sum(len(download.nodes) for download in downloads)) > 1:
        total = sum(download.size * len(download.nodes) for download in downloads)
        yield f"in all, {count} nodes download {amount(total)}"


def _lines(chunks: Iterable[bytes]) -> Iterator[FetchLine]:
    rest = b""
    for chunk in chunks:
        *lines, rest = (rest + chunk).split(b"\n")
        yield from (decoding.from_json(line, FetchLine) for line in lines)


def _progress(image: Arriving) -> str:
    size = f": {image.done / 1e6:.0f} of {image.total / 1e6:.0f} MB" if image.total >= 1e6 else ""
    unpacking = ", unpacking" if size and image.done >= image.total else ""
    return f"{image.node} is pulling {image.image}{size}{unpacking}"
