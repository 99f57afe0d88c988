"""Builds the images of a Compose file with the engine of this machine, and brings them into the cluster."""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple, Protocol, runtime_checkable

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.docker.image_upload import upload
from swarmlet.client.docker.local_engine import address_of, arch_of, is_present, started_socket
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, error
from swarmlet.hardware.engine import architecture_of
from swarmlet.manifests.compose.build import Build
from swarmlet.model.constraints import architecture
from swarmlet.model.digest import sha256_hex
from swarmlet.model.engines import PLATFORMS
from swarmlet.model.names import to_node_name
from swarmlet.model.oci import short_name
from swarmlet.model.profile import container_architecture
from swarmlet.model.requests import DeployRequest, ImageRequest
from swarmlet.model.uploads import ImageView
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.system import portable

#: Lines of a failed build that are shown.
_LINES: Final = 20
#: What a kernel says to a program for another processor.
_FOREIGN: Final = "exec format error"
_EMULATE: Final = (
    "apt install qemu-user-static binfmt-support  lets this machine build for other architectures"
)


@runtime_checkable
class _Terminal(Protocol):
    """A reporter that also takes the output of another program."""

    def pass_on(self, text: str) -> None: ...


class Builder(NamedTuple):
    """The program that builds images, and the socket of its engine."""

    program: str
    socket: str

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run the program, and return its output as one text."""
        address = address_of(self.socket)
        remote = ["--remote", "--url", address] if self.program.endswith("podman") else []
        return subprocess.run(
            [self.program, *remote, *words],
            # Notes about a build have its time in them, and would make each build another image.
            env={**os.environ, "DOCKER_HOST": address, "BUILDX_NO_DEFAULT_ATTESTATIONS": "1"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
            check=False,
        )

    def is_classic(self) -> bool:
        """Return whether this is Docker without BuildKit, whose cache mixes up platforms."""
        return not self.program.endswith("podman") and self.run("buildx", "version").returncode != 0

    def own_platform(self) -> str:
        """Return the platform that the engine builds for by itself, which may not be the kernel's."""
        machine = platform.machine()
        own = architecture_of(arch_of(self.socket), machine) or architecture(machine)
        return PLATFORMS.get(own, "linux/amd64")

    def platform_of(self, image: str) -> str:
        """Return the platform of an image, such as ``linux/arm64``."""
        shown = self.run("image", "inspect", "--format", "{{.Os}}/{{.Architecture}}", image).stdout
        return shown.strip()

    def id_of(self, tag: str) -> str:
        """Return the id of an image; empty without such an image."""
        shown = self.run("image", "inspect", "--format", "{{.Id}}", tag)
        return "" if shown.returncode else f"sha256:{shown.stdout.split()[-1].removeprefix('sha256:')}"

    def take_id(self, tag: str) -> str:
        """Remove one of several tags of an image, and return the image's id; empty without such an image."""
        if found := self.id_of(tag):
            self.run("image", "rm", tag)
        return found

    def remove_untagged(self, image: str) -> None:
        """Remove an image that has no tag any more; the engine refuses that while a container uses it."""
        if self.run("image", "inspect", "--format", "{{len .RepoTags}}", image).stdout.strip() == "0":
            self.run("image", "rm", image)


def find_builder() -> Builder | None:
    """Return what builds images on this machine, if an engine runs here."""
    path = started_socket()
    program = shutil.which("podman" if "podman" in path and portable.HAS_UNIX_SOCKETS else "docker")
    return Builder(program, path) if program and is_present(path) else None


def needs_build(api: Api, request: DeployRequest, spare: Mapping[str, Build]) -> dict[str, bool]:
    """Return whether services with both ``build`` and ``image`` are built, where no pull has to decide that.

    One that was built before stays built: somebody else may have published an image of that name since.
    """
    if not spare:
        return {}
    pushed = {image.name for image in api.images.list().items}
    running = {
        item.spec.image for item in api.workloads.list(app=request.app).items if item.spec.app == request.app
    }
    needed = {}
    for workload in (one for one in request.workloads if one.name in spare):
        if workload.image in running or short_name(workload.image or "") in pushed:
            needed[workload.name] = False
        elif workload.pull == "never" or any(
            name.startswith(f"{_name_of(request, workload.name)}:") for name in pushed
        ):
            needed[workload.name] = True
    return needed


def _name_of(request: DeployRequest, workload: str) -> str:
    return "-".join(filter(None, (to_node_name(request.app), workload)))


def with_images(
    api: Api, reporter: Reporter, request: DeployRequest, builds: Mapping[str, Build], folder: Path
) -> DeployRequest:
    """Return a request with the names of built images; a dry run builds none and counts with earlier ones.

    Args:
        api: The cluster.
        reporter: Shows the progress.
        request: The request.
        builds: How images are built, by workload.
        folder: Where relative paths begin.

    Raises:
        SwarmletError: ``SWL-539`` when an image cannot be built, or as :func:`upload`.
    """
    pushed = api.images.list().items if builds else ()
    workloads, named = [], dict[str, str]()
    made: dict[tuple[object, ...], ImageView] = {}
    for workload in request.workloads:
        if build := builds.get(workload.name):
            name = _name_of(request, workload.name)
            earlier = {image.name: image for image in pushed if image.name.startswith(f"{name}:")}
            if request.dry_run:
                note = (
                    "  (not built in a dry run; the service is updated if the image changes)"
                    if earlier
                    else ""
                )
                reporter.say(f"{workload.name} would be built from {build.context}{note}")
                newest = max(earlier.values(), key=lambda image: image.pushed_ms, default=None)
                image = newest.name if newest else f"{name}:new"
            else:
                if same := made.get(build.recipe):
                    image = f"{name}:{same.name.rpartition(':')[2]}"
                    reporter.say(f"{image} is the same image as {same.name}")
                    if image not in earlier:
                        api.images.push(ImageRequest(name=image, digest=same.digest))
                else:
                    reporter.say(f"building {name} from {build.context}")
                    builder, ids = _build_for_all(reporter, name, build, folder, _platforms(api))
                    image = f"{name}:{_tag(ids)}"
                    if image in earlier:
                        reporter.say(f"{image} is already in the cluster")
                    made[build.recipe] = earlier.get(image) or upload(
                        api, reporter, builder.socket, ids, image
                    )
                _remove(api, (other for other in earlier.values() if other.name != image))
            named[short_name(build.image or name)] = image
            workload = replace(workload, image=image)  # noqa: PLW2901 - the same with its image
        workloads.append(workload)
    return replace(request, workloads=tuple(_with_built(one, named) for one in workloads))


def _with_built(workload: SubmitRequest, built: Mapping[str, str]) -> SubmitRequest:
    """Return a workload with the images that other services build, by the names that Compose gives them."""

    def image_for(name: str) -> str:
        return built.get(short_name(name), name)

    steps = workload.before and tuple(
        replace(one, image=one.image and image_for(one.image)) for one in workload.before
    )
    return replace(workload, image=workload.image and image_for(workload.image), before=steps)


def _remove(api: Api, images: Iterable[ImageView]) -> None:
    """Remove earlier images that no workload needs."""
    for image in images:
        if not image.used_by:
            api.images.remove(image.name)


def _tag(ids: Sequence[str]) -> str:
    """Return a tag that only the same images have."""
    return (ids[0].removeprefix("sha256:") if len(ids) == 1 else sha256_hex("".join(ids).encode()))[:12]


def _build_for_all(
    reporter: Reporter, name: str, build: Build, folder: Path, platforms: Sequence[str]
) -> tuple[Builder, list[str]]:
    """Build an image for all platforms that this engine can build for; return the ids of the images."""
    builder = find_builder()
    if builder is None:
        raise error(
            Code.BUILD_FAILED,
            name=name,
            detail="the container engine on this machine has stopped",
            hint="start Docker or Podman again",
        )
    own = builder.own_platform()
    images, failed, wanted = dict[str, str](), dict[str, str](), build.platforms or platforms or [own]
    separate = len(wanted) > 1 and builder.is_classic()
    for platform_name in wanted:
        # Under a name, an engine keeps the image when it removes what nobody needs.
        local = name if platform_name == own else f"{name}:{platform_name.replace('/', '-')}"
        options = ["--tag", local, *(("--cache-from", local) if separate else ())]
        if build.image and platform_name == own and "@" not in build.image:  # a Dockerfile may begin with it
            options += ["--tag", build.image]
        if len(wanted) > 1 or platform_name != own:
            options += ["--platform", platform_name]
        earlier = builder.id_of(local)
        image, output = _build(builder, build, folder, options)
        if image and earlier not in {"", image}:
            builder.remove_untagged(earlier)
        if image and not f"{platform_name}/".startswith(f"{(made := builder.platform_of(image))}/"):
            image, output = "", f"the base image is for {made}"
        (images if image else failed)[platform_name] = image or output
    if not images:
        output = next(iter(failed.values()))
        _pass_on(output.splitlines()[-_LINES:], reporter)
        hint = _EMULATE if _FOREIGN in output else "fix the build and deploy again"
        detail = f"{Path(builder.program).name} build  failed with the output above"
        raise error(Code.BUILD_FAILED, name=name, detail=detail, hint=hint)
    for platform_name, output in failed.items():
        reason = (
            _EMULATE
            if _FOREIGN in output
            else (output.splitlines() or ["the build printed no error message"])[-1]
        )
        reporter.warn(Harmless.FAILS_OPENLY.note(f"{name} was not built for {platform_name}: {reason}"))
    return builder, list(dict.fromkeys(images.values()))


def _pass_on(lines: Sequence[str], reporter: Reporter) -> None:
    """Show lines of a failed build as they are, or as warnings where the reporter takes nothing else."""
    if isinstance(reporter, _Terminal):
        reporter.pass_on("\n".join(lines))
    else:
        for line in lines:
            reporter.warn(Harmless.STATE.note(line))


def _platforms(api: Api) -> Sequence[str]:
    """Return the platforms of the nodes that run containers."""
    profiles = (node.profile for node in api.nodes.list().items)
    found = {container_architecture(profile) for profile in profiles if profile.container_engine is not None}
    return sorted(PLATFORMS[name] for name in PLATFORMS if name in found)


def _build(builder: Builder, build: Build, folder: Path, options: Sequence[str]) -> tuple[str, str]:
    """Build an image; return its id, which is empty after a failure, and the output."""
    is_address = "://" in build.context or build.context.startswith("git@")
    context = build.context if is_address else str(folder / Path(build.context).expanduser())
    dockerfile = build.dockerfile and (
        build.dockerfile if is_address else str(Path(context, build.dockerfile))
    )
    with tempfile.TemporaryDirectory() as made:
        if build.inline:
            dockerfile = str(Path(made, "Dockerfile"))
            Path(dockerfile).write_text(build.inline, "utf-8")
        named = ["--file", dockerfile] if dockerfile else []
        # Only this build has this tag. ``--iidfile`` has an id that the containerd image store does not know.
        tag = f"swarmlet-build:{os.urandom(8).hex()}"
        done = builder.run("build", "--tag", tag, *options, *build.options, *named, "--", context)
        return "" if done.returncode else builder.take_id(tag), done.stdout
