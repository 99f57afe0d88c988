"""The options of ``run``, and the types of their values.

An option that sets a field of the request has the path of that field as ``dest``, such as ``health.every_s``.
"""

from __future__ import annotations

import argparse
import re
import shlex
from typing import Any, Final

from swarmlet.cli import foreign_commands
from swarmlet.cli.numbers import number, whole
from swarmlet.cli.parser import Parser
from swarmlet.config.parse import SIZES, in_units
from swarmlet.config.text_decoding import trimmed, unbent
from swarmlet.errors import usage_error
from swarmlet.manifests.domains import domain_of
from swarmlet.manifests.short_forms import (
    RESTARTS,
    folder_of,
    published,
    volume_of,
)
from swarmlet.model.cron import read
from swarmlet.model.devices import name_of
from swarmlet.model.network_spec import Domain
from swarmlet.model.spec import Folder, Isolation, Mode, Network, Overlap, Port, Privileges, Volume
from swarmlet.model.workload import OnPartition, RestartPolicy
from swarmlet.tokens.durations import length_of_time

_MANY: Final[dict[str, Any]] = {"action": "append", "default": []}
_TIME: Final[dict[str, Any]] = {"type": length_of_time, "metavar": "TIME"}
_COUNT: Final[dict[str, Any]] = {"type": whole, "metavar": "N"}
#: Units of ``--memory`` in megabytes.
_MEGABYTES: Final = {"": 1.0} | {name: size / 10**6 for name, size in SIZES.items() if name[0] in "mg"}


def add_options(parser: Parser) -> None:
    """Add the options that describe a workload."""
    add = parser.add_argument
    add(
        "image",
        nargs="?",
        type=_pasted,
        help="the container image; to run a process instead, use  -- COMMAND...",
    )
    add(
        "--python",
        metavar="SCRIPT",
        help="run this script, zipapp or folder with a __main__.py, using the nodes' Python; put its "
        "arguments after  --; - reads the script from standard input",
    )
    add(
        "--requirements",
        **_MANY,
        metavar="FILE|PACKAGE",
        help="Python packages to install: a requirements.txt, or a package such as smbus2==0.5.0 (repeat "
        "for more)",
    )
    add(
        "--python-version",
        type=_python_version,
        metavar="3.N",
        help="the Python version to use; it is sent to nodes that do not have it",
    )
    add("--name", help="name of the workload (default: a generated name)")
    add("--replicas", **_COUNT, default=1, help="how many replicas to run (default: 1)")
    add("--node-type", metavar="CLASS", help="run only on nodes of this class")
    add(
        "--constraint",
        dest="constraints",
        **_MANY,
        type=_pasted,
        metavar="EXPR",
        help="run only on nodes that match: zone==garden, arch!=armv7, 'name==pi-*' (repeat for more)",
    )
    add(
        "--spread-by",
        **_MANY,
        metavar="LABEL",
        help="spread replicas evenly over the values of this node label (repeat for more levels)",
    )
    add(
        "--cpu",
        dest="resources.cpu",
        type=number,
        metavar="CORES",
        help="the CPU limit of each replica, in cores",
    )
    add(
        "--memory",
        dest="resources.memory_mb",
        type=parse_memory,
        metavar="SIZE",
        help="the memory limit of each replica: 256m, 1g",
    )
    add(
        "--env",
        "-e",
        **_MANY,
        metavar="KEY[=VALUE]",
        help="set an environment variable; KEY alone passes on its value from your shell",
    )
    add(
        "--env-file",
        **_MANY,
        metavar="FILE",
        help="set environment variables from a file, with one KEY=VALUE per line",
    )
    add(
        "--restart",
        type=_restart,
        choices=[str(policy) for policy in RestartPolicy],
        help="whether to restart the workload when it exits (default: never)",
    )
    add(
        "--on-partition",
        choices=[str(reaction) for reaction in OnPartition],
        help="whether a node keeps or stops the workload when it loses contact with the cluster (default:"
        " keep)",
    )
    _add_purpose(parser)
    add(
        "--source",
        metavar="PATH",
        help="upload a local program to run: a file, or a folder to run the command in, as in --source app "
        "-- ./start.sh",
    )
    add(
        "--file",
        **_MANY,
        metavar="PATH[:TARGET]",
        help="copy a local file or folder into the workload's directory, or to TARGET below it (repeat for"
        " more)",
    )
    add(
        "--port",
        type=whole,
        metavar="PORT",
        help="the port on which the workload listens (SWARM_PORT); to expose the port, use --publish",
    )
    add(
        "--publish",
        "-p",
        dest="ports",
        **_MANY,
        type=_port,
        metavar="[PUBLISHED:]PORT",
        help="forward a port of the coordinator to this port of the healthy replicas (repeat for more); for"
        " a port on the node itself, use  host:  in a deploy file",
    )
    add(
        "--public",
        action="store_true",
        help="let anyone reach the published ports; by default a machine that does not run the workload"
        " admits only clients from private networks",
    )
    add(
        "--domain",
        dest="domains",
        **_MANY,
        type=_domain,
        metavar="NAME[:PORT][/PATH]",
        help="run as a service and serve it on this domain with HTTPS; PORT is the port that it listens on"
        " (repeat for more)",
    )
    add(
        "--entrypoint",
        dest="container.entrypoint",
        type=_entrypoint,
        metavar="PROGRAM",
        help="override the image's entrypoint and command with this program",
    )
    add(
        "--user",
        "-u",
        metavar="UID[:GID]",
        help="the user to run the container as; root requires a node that allows it",
    )
    add(
        "--tmpfs",
        dest="scratch",
        **_MANY,
        metavar="DIR[:size=SIZE]",
        help="mount a writable in-memory directory in the container (repeat for more)",
    )
    add(
        "--stop-signal",
        type=lambda name: name.upper().removeprefix("SIG"),
        metavar="SIGNAL",
        help="the signal that stops the container (default: TERM)",
    )
    add(
        "--logs-keep",
        dest="logs.keep_s",
        **_TIME,
        help="store the logs on the coordinator for this long, such as 7d",
    )
    add(
        "--device",
        dest="devices",
        **_MANY,
        type=_device,
        metavar="NAME",
        help="a host device that the workload may use: i2c, gpio, serial, a name from SWARM_DEVICES, or a"
        " path; for a container also PATH:/dev/PATH (repeat for more)",
    )
    add(
        "--gpus",
        dest="resources.gpus",
        type=gpus,
        metavar="N",
        help="the number of dedicated GPUs for each replica (default: 0)",
    )
    add(
        "--secret",
        dest="secrets",
        **_MANY,
        metavar="NAME[:PATH]",
        help="provide a secret as a file in $SWARM_SECRETS or at PATH (repeat for more)",
    )
    add(
        "--secret-env",
        **_MANY,
        metavar="KEY=NAME",
        help="set an environment variable to the value of a secret of the cluster (repeat for more)",
    )
    add(
        "--before",
        **_MANY,
        metavar="COMMAND",
        help="a shell command that must succeed before each start (repeat for more)",
    )
    add(
        "--volume",
        "-v",
        dest="volumes",
        **_MANY,
        type=_volume,
        metavar="NAME:PATH",
        help="a persistent volume, stored on the workload's node (repeat for more)",
    )
    add(
        "--folder",
        dest="folders",
        **_MANY,
        type=_folder,
        metavar="NAME:PATH",
        help="mount a host folder in the container; :ro makes it read-only (repeat for more)",
    )
    _add_times(parser)
    add(
        "--isolation",
        choices=[str(one) for one in Isolation],
        help="strict: run only on nodes whose kernel enforces the whole sandbox",
    )
    add(
        "--privileges",
        choices=[str(one) for one in Privileges],
        help="reduced: give a container fewer capabilities than Docker does, and disable setuid programs",
    )
    add(
        "--network",
        type=_network,
        metavar="none|host",
        help="none: disable networking; host: give a container the network of its node, if the owner allows"
        " it",
    )
    add(
        "--cloud-metadata",
        action="store_true",
        default=None,
        help="let the workload reach the cloud's metadata service, which has the machine's credentials",
    )
    _add_health(parser)
    add(
        "--stop-grace",
        dest="stop_grace_s",
        **_TIME,
        help="how long to wait for the workload to stop before killing it (default: 10s)",
    )


def _add_purpose(parser: Parser) -> None:
    add, mode = parser.add_argument, parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--mode",
        choices=[str(one) for one in Mode],
        help="how to run the workload: as a service, a batch of tasks, a daemon (on every node, like "
        "--global), a singleton (never two copies at once), or on a schedule (default: depends on --restart)",
    )
    mode.add_argument(
        "--global",
        dest="mode",
        action="store_const",
        const="daemon",
        help="run one replica on every matching node, including nodes that join later",
    )
    mode.add_argument(
        "--count", **_COUNT, help="run a batch of N tasks; each task gets its index in SWARM_INDEX"
    )
    add("--parallel", **_COUNT, help="how many tasks to run at a time (default: as many as fit)")
    add("--retries", **_COUNT, help="how many times to retry a failed task (default: 0)")
    add("--deadline", dest="deadline_s", **_TIME, help="the time limit after which a task fails")
    add(
        "--outputs",
        **_MANY,
        metavar="PATH",
        help="a file or folder to keep after a task exits, so that you can download it with  stratoswarm "
        "cp  (repeat for more)",
    )
    add(
        "--outputs-keep",
        dest="outputs_keep_s",
        **_TIME,
        help="how long the node keeps the output files, at most 7d (default: 24h)",
    )
    add("--priority", **_COUNT, help="pending workloads with a higher priority start first (default: 0)")


def _add_times(parser: Parser) -> None:
    add = parser.add_argument
    add(
        "--schedule",
        type=_schedule,
        metavar="CRON",
        help="run on this cron schedule, such as '30 4 * * *' for every day at 4:30",
    )
    add("--timezone", metavar="ZONE", help="the time zone of --schedule and --update-window (default: UTC)")
    add(
        "--update-window",
        dest="update.window",
        metavar="HOURS",
        help="roll out updates only in this time window: 'Mon-Fri 02:00-05:00'",
    )
    add(
        "--overlap",
        choices=[str(one) for one in Overlap],
        help="what to do when a run is due while the previous one is still running (default: skip)",
    )


def _add_health(parser: Parser) -> None:
    add = parser.add_argument
    add(
        "--health-http",
        dest="health.http",
        metavar="PATH",
        help="check health with an HTTP request to this path",
    )
    add(
        "--health-tcp",
        dest="health.tcp",
        action="store_true",
        default=None,
        help="check health by connecting to the workload's port",
    )
    add(
        "--health-grpc",
        dest="health.grpc",
        action="store_true",
        default=None,
        help="check health with the gRPC health service on the workload's port",
    )
    add(
        "--health-service",
        dest="health.service",
        metavar="NAME",
        help="the gRPC service name that --health-grpc checks",
    )
    add(
        "--health-cmd",
        dest="health.command",
        type=lambda text: ("/bin/sh", "-c", text),
        metavar="COMMAND",
        help="check health by running this command in the replica; exit code 0 means healthy",
    )
    add(
        "--health-interval",
        dest="health.every_s",
        **_TIME,
        help="time between two health checks (default: 10s)",
    )
    add(
        "--health-timeout",
        dest="health.timeout_s",
        **_TIME,
        help="the timeout of a health check (default: 3s)",
    )
    add(
        "--health-retries",
        dest="health.retries",
        **_COUNT,
        help="the number of failed health checks before the replica restarts (default: 3)",
    )
    add(
        "--health-start-period",
        dest="health.start_s",
        **_TIME,
        help="how long a new replica may take to become healthy (default: 30s)",
    )


# ---- values


def parse_memory(text: str) -> int:
    """Return a size such as ``256m`` or ``1.5g`` in megabytes.

    Raises:
        SwarmletError: ``SWL-400`` when the text is no size.
    """
    size = in_units(text, _MEGABYTES)
    if size is None:
        detail = f"--memory {text[:40]!r} is not a size: use a number followed by m or g"
        raise usage_error(detail, "--memory 256m, --memory 1g")
    return int(size)


def gpus(text: str) -> int:
    """Return the number of GPUs; answer Docker's words with those of this program.

    Raises:
        argparse.ArgumentTypeError: The text is no number.
    """
    if re.match(r"all\Z|\W*(device|count)=", text):
        raise argparse.ArgumentTypeError(
            f"{text[:40]!r} is not a number. Each node chooses which of its free GPUs to use, so specify "
            "only how many: --gpus 1"
        )
    return whole(text)


def _schedule(text: str) -> str:
    """Refuse at once what a shell made of a schedule without quotation marks: names of files."""
    try:
        read(text)
    except ValueError as fault:
        hint = "--schedule '30 4 * * *'  is every day at 4:30"
        if len(text.split()) < 2 and not text.startswith("@"):
            hint = "put it in quotation marks:  --schedule '*/5 * * * *'"
        raise usage_error(f"--schedule: {fault}", hint) from None
    return text


def _entrypoint(program: str) -> list[str]:
    if not program:
        raise usage_error("--entrypoint is empty", "--entrypoint PROGRAM IMAGE -- ARGUMENTS...")
    return [program]


def _restart(text: str) -> str:
    policy, colon, times = text.lower().partition(":")
    if colon and policy == "on-failure":
        raise usage_error(
            "--restart does not accept a number of retries", f"use  --retries {times[:10] or 'N'}  instead"
        )
    return RESTARTS.get(text.lower(), text.lower())


def _python_version(text: str) -> str:
    from swarmlet.manifests.deploy_file.requirements import version_fault  # noqa: PLC0415 - for this option alone

    if fault := version_fault(text):
        raise argparse.ArgumentTypeError(fault)
    return text


def _pasted(text: str) -> str:
    """Return a name without the blanks and typographic marks that came with it from a web page."""
    return unbent(trimmed(text))


def _device(name: str) -> str:
    """Return the known name of a device's path; other names and paths are for the coordinator."""
    return name_of(name) or name


def _network(name: str) -> str:
    if name in {one.value for one in Network}:
        return name
    raise usage_error(f"--network {name!r} is not a supported network mode", foreign_commands.PORTS)


def _port(text: str) -> Port:
    try:
        return published(text)
    except ValueError as why:
        raise usage_error(f"--publish {text[:40]}: {why}", "--publish 8080:80") from None


def _domain(text: str) -> Domain:
    try:
        return domain_of(_pasted(text))
    except ValueError as why:
        raise usage_error(f"--domain {why}", "--domain shop.example.com") from None


def _folder(text: str) -> Folder:
    try:
        return folder_of(text)
    except ValueError as fault:
        raise usage_error(f"--folder {fault}", "--folder films:/films:ro") from None


def _volume(text: str) -> Volume:
    try:
        return volume_of(text)
    except ValueError as fault:
        source, _, target = text.partition(":")
        hint = (
            "--file PATH  uploads local files" if text.startswith(("/", ".", "~")) else "--volume data:/data"
        )
        if source.startswith("/") and target:
            hint = (
                f"to mount a host folder, run  swarmlet share {shlex.quote(source)}  on the node, which "
                f"prints the folder's name, and then use  --folder {shlex.quote(f'NAME:{target}')}  Or:  "
                f"{hint}"
            )
        raise usage_error(f"--volume {fault}", hint) from None
