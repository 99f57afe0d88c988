"""The options of a deployment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from swarmlet.errors import usage_error
from swarmlet.model.names import to_node_name


class DeployOptions(NamedTuple):
    """How files are deployed; each field but ``environment`` is an option of ``stratoswarm deploy``.

    Attributes:
        prune: Stop workloads of the application that are no longer in the files.
        dry_run: Change nothing.
        without: Keys of Compose, or fields and kinds of manifests, whose refused values are left out, and
            services that are left out.
        namespace: The application of manifests that name none.
        together: Run the pods of manifests on one node.
        spread: Spread them over nodes.
        adopt: Take the project over from Docker Compose on this machine, with its data.
        replace: With ``adopt``, destroy the data that it has in the cluster.
        pull: Fetch what the tags of images mean now.
        every: When the cluster pulls by itself: a word such as ``night``, a schedule, or ``off``.
        timezone: Whose clock ``every`` means; else this machine's.
        detach: Do not wait for nodes to fetch images, unless a pull is asked for.
        timeout_s: Seconds to wait for images, and for an adopted project.
        in_place: Mount the folders and files of a Compose project where they are.
        overwrite: Volumes whose files in conflict are replaced by those of their folders.
        privileged: Give services the access to their host that they ask for.
        build: Build the images of all services that have ``build``, also those that name an image.
        use_shared: Copy volumes into the folders that were shared later, and mount those instead.
        no_copy: The paths of those folders that get no copy.
        project_name: The app of a Compose file, whatever the file and its variables say.
        no_adopt: Deploy without the data that Docker Compose has for the project on this machine.
        no_backup: Do not back up the app before a job or a new image touches its data.
        canary: The conditions for the only devices of a fleet that get it, until its update is resumed.
        environment: The variables of a Compose project; ``None`` for those of this process.
    """

    prune: bool = False
    dry_run: bool = False
    without: Sequence[str] = ()
    namespace: str | None = None
    together: bool = False
    spread: bool = False
    adopt: bool = False
    replace: bool = False
    pull: bool = False
    every: str | None = None
    timezone: str | None = None
    detach: bool = False
    timeout_s: float | None = None
    environment: Mapping[str, str] | None = None
    in_place: bool = False
    overwrite: Sequence[str] = ()
    privileged: bool = False
    build: bool = False
    use_shared: bool = False
    no_copy: Sequence[str] = ()
    project_name: str | None = None
    no_adopt: bool = False
    no_backup: bool = False
    canary: Sequence[str] = ()


def checked(options: DeployOptions) -> DeployOptions:
    """Return options whose ``without`` has one key in each entry, also if it was a text with commas.

    Raises:
        SwarmletError: ``SWL-400``: they contradict each other.
    """
    if options.together and options.spread:
        raise usage_error("--together and --spread cannot be combined", "remove one of them")
    if options.adopt and options.no_adopt:
        raise usage_error("--adopt and --no-adopt cannot be combined", "remove one of them")
    if options.project_name is not None and not to_node_name(options.project_name):
        raise usage_error("--project-name needs a name with letters or digits", "--project-name shop")
    if options.replace and not options.adopt:
        raise usage_error(
            "--replace requires --adopt", "remove --replace: a deployment always replaces what has changed"
        )
    if options.adopt and (options.detach or options.pull):
        detail = (
            "--adopt cannot be combined with --detach or --pull: it keeps the running images, and waits "
            "until the services are healthy"
        )
        raise usage_error(detail, f"remove {'--detach' if options.detach else '--pull'}")
    if options.adopt and options.build:
        raise usage_error(
            "--adopt cannot be combined with --build: it keeps the running images", "remove --build"
        )
    if options.no_copy and not options.use_shared:
        raise usage_error("--no-copy requires --use-shared", "add --use-shared, or remove --no-copy")
    paths = (options.no_copy,) if isinstance(options.no_copy, str) else options.no_copy
    keys = options.without if isinstance(options.without, str) else ",".join(options.without)
    volumes = (options.overwrite,) if isinstance(options.overwrite, str) else options.overwrite
    canary = (options.canary,) if isinstance(options.canary, str) else options.canary
    without = tuple(filter(None, keys.split(",")))
    return options._replace(overwrite=volumes, no_copy=paths, canary=canary, without=without)
