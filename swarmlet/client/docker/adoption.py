"""Takes an application over from Docker Compose, with its data.

The data goes ahead while the project runs. The project is then stopped, and the rest follows. Nothing of the
project is changed or removed, so it can always be started again.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.client import applications, transfers, wait
from swarmlet.client.api import Api
from swarmlet.client.deploy import folder_volumes
from swarmlet.client.docker.compose_engine import ComposeEngine
from swarmlet.client.docker.local_engine import engine_socket
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.manifests.compose.containers import PROJECT, Container, adopted, containers_of
from swarmlet.model.backups import RestoreRequest
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.names import few
from swarmlet.model.oci import short_name
from swarmlet.model.pulls import Finding
from swarmlet.model.requests import DeployRequest
from swarmlet.model.views import WorkloadView
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadSpec
from swarmlet.system import portable
from swarmlet.transfer.messages import Tree
from swarmlet.transfer.restore_sender import Source
from swarmlet.transfer.tree_reader import Item


class Adoption:
    """The move of one project into the cluster."""

    def __init__(
        self,
        api: Api,
        reporter: Reporter,
        request: DeployRequest,
        *,
        replaces: bool,
        built: Collection[str],
    ) -> None:
        """Find the project of ``request`` and the nodes for its data; change nothing.

        The workloads in ``built`` get the images that this deployment builds.

        Raises:
            SwarmletError: There is no such project, the cluster would refuse it, or run another image.
        """
        if not portable.IS_LINUX:  # the container that reads volumes runs this very interpreter
            raise portable.needs_linux("--adopt")
        self._api, self._reporter, self._app = api, reporter, request.app
        self._engine = ComposeEngine(engine_socket())
        every = self._engine.containers()
        self._containers = containers_of(request.app, every)
        if not self._containers:
            raise _no_project(request.app, every)
        specs = [workload.spec(workload.name, request.app) for workload in request.workloads]
        self._refuse_taken_subnets(specs)
        self._found = tuple(self._images(spec for spec in specs if spec.name not in built))
        self._volumes = adopted(specs, self._containers)
        trees = tuple(volume.tree for volume in self._volumes)
        self._request = RestoreRequest(deployment=request, trees=trees, replace=replaces)
        self._plan = transfers.plan_restore(
            api, self._request, "--replace  overwrites that data with the data from Docker Compose"
        )
        for volume in self._volumes:
            _, workload, _, name = volume.tree.split("/")
            where = f"{volume.path} of {volume.container.service}"
            reporter.say(f"{where} becomes the volume {workload}/{name} on {self._plan.nodes[volume.tree]}")
        if others := sorted({one.service for one in self._running} - {spec.name for spec in specs}):
            reporter.warn(
                Harmless.AS_WRITTEN.note(
                    "these services of the Compose project will also be stopped, although they are not part"
                    f" of this deployment: {few(others, 5)}"
                )
            )

    def _refuse_taken_subnets(self, specs: Iterable[WorkloadSpec]) -> None:
        """Refuse while the project's own networks have the subnets that its file fixes."""
        fixed = {
            one.subnet for spec in specs if spec.together for one in spec.together.networks if one.subnet
        }
        taken = self._engine.list_subnets(self._containers[0].labels[PROJECT]) if fixed else {}
        if names := sorted({taken[subnet] for subnet in taken.keys() & fixed}):
            raise usage_error(
                f"the app needs the same subnet as Docker Compose's network {names[0]}",
                f"run  docker compose stop && docker network rm {' '.join(names)}  and try again",
            )

    @property
    def _running(self) -> list[Container]:
        return [container for container in self._containers if container.is_up]

    def run(
        self, request: DeployRequest, follow: Callable[[Iterable[ChangeView]], Exit], *, may_lack: bool
    ) -> Sequence[ChangeView]:
        """Deploy with the project's data, and return the changes; go back unless ``follow`` ends well.

        It also goes back if the copy is not exact, unless it ``may_lack`` something.
        """
        folders = {
            volume.tree.rpartition("/")[2]: volume.folder for volume in self._volumes if request.compose
        }
        with contextlib.ExitStack() as copying:
            readers = copying.enter_context(self._engine.readers(self._app, self._volumes))
            if self._running:
                self._reporter.say(f"copying the data of {self._app} while it still runs in Docker Compose")
                self._send(readers, ahead=True)
            try:
                self._reporter.say(
                    f"stopped {self._app} in Docker Compose; copying the data that changed in the meantime"
                )
                for container in reversed(self._running):
                    self._engine.stop(container)
                self._send(readers, ahead=False)
                copying.close()
                request = folder_volumes.following(self._api, request, folders)
                restore = replace(
                    self._request, deployment=replace(request, found=self._found), partial=may_lack or UNSET
                )
                changes = transfers.finish_restore(self._api, self._reporter, restore, self._plan).changes
                code = follow(changes)
            except (SwarmletError, KeyboardInterrupt) as failure:
                if isinstance(failure, SwarmletError) and failure.code == Code.COPY_INCOMPLETE:
                    failure.fields["instead"] = "to accept that, add  --replace --without volumes"
                self._go_back()
                raise
        if code is not Exit.DONE:
            self._go_back()
            return changes
        if waking := [one.service for one in self._containers if not self._engine.keep_stopped(one)]:
            self._reporter.warn(
                Harmless.AS_WRITTEN.note(
                    f"the old Compose containers of {few(waking, 5)} may start again at the next boot; to"
                    " remove them, run  docker compose down"
                )
            )
        self._reporter.say(
            f"{self._app} now runs in the cluster. The Docker Compose containers are stopped and keep their "
            "data; to remove them, run  docker compose down"
        )
        return changes

    def _images(self, specs: Iterable[WorkloadSpec]) -> Iterator[Finding]:
        """Yield the images that wrote the data: their tags may mean newer ones by now."""
        containers = {container.service: container for container in self._containers}
        unsure = []
        for spec in specs:
            container, image = containers.get(spec.name), spec.image
            if container is None or image is None:
                continue
            ran = self._engine.ran(container, image)
            if ran.digest and spec.pull != "never" and "@" not in image:
                unsure += [image] if ran.may_be_built else []
                yield Finding(spec.name, image, ran.digest, is_new=True)
            elif not ran.is_meant and short_name(ran.name) != short_name(image):
                self._reporter.warn(
                    Harmless.ADVICE.note(
                        f"Compose ran {spec.name} with {ran.name}; its data will now be used by {image}"
                    )
                )
            elif not ran.is_meant and "@" not in image:
                raise error(Code.COMPOSE_IMAGE_MOVED, name=spec.name, image=image)
        if unsure:
            self._reporter.say(
                "these images are pinned to the digests that Docker Compose ran: "
                f"{few(sorted(set(unsure)), 3)}. If you rebuild one of them, run  stratoswarm image push "
                "IMAGE  and deploy again"
            )

    def _send(self, readers: Sequence[Callable[..., Iterator[Item]]], *, ahead: bool) -> None:
        sources = [
            Source(Tree(volume.tree, in_engine=True), 0, partial(read, in_use=ahead))
            for volume, read in zip(self._volumes, readers, strict=True)
        ]
        with self._engine.reading():
            transfers.send_volumes(self._api, self._reporter, self._plan, sources, ahead=ahead)

    def _go_back(self) -> None:
        """Stop what the cluster runs of the application, which has its ports, and start the project again."""
        try:
            self._stop_ours()
        except SwarmletError as failure:
            self._reporter.warn(
                Harmless.STATE.note(f"{failure.what}; next: stratoswarm stop --app {self._app}")
            )
        for container in self._running:
            self._engine.start(container)
        state = (
            "is running in Docker Compose again" if self._running else "is still stopped in Docker Compose"
        )
        self._reporter.say(f"{self._app} {state}, with its data unchanged")
        self._reporter.say(
            "to try again, deploy with  --adopt --replace  because a plain deploy would miss the data that "
            "is written under Docker Compose"
        )

    def _stop_ours(self) -> None:
        def ours() -> list[WorkloadView]:
            workloads = self._api.workloads.list().items
            return [item for item in workloads if item.spec.app == self._app and not wait.is_over(item)]

        stopping = applications.members([self._app], self._api) if ours() else []
        for item in stopping:
            self._api.workloads.stop(item.workload_id)
        limit_s = wait.PLACE_S + max((item.spec.stop_grace_s for item in stopping), default=0)
        wait_until(
            ours, lambda left: not left, timeout_s=limit_s, late=lambda left: wait.late(limit_s, left[0])
        )


def _no_project(app: str, containers: Sequence[Container]) -> SwarmletError:
    others = sorted({container.labels[PROJECT] for container in containers})
    hint = "docker compose up -d  creates the project's containers, which --adopt needs to find the data"
    if others:
        hint = f"if the project is one of {few(others, 5)}, pass that name with  -p. Otherwise  {hint}"
    return usage_error(f"Docker Compose has no containers for the project {app} on this machine", hint)
