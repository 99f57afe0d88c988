"""Steps that run before each start of a replica, and what a step runs as. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.paths import from_root, is_in
from swarmlet.model.pulls import Pulled
from swarmlet.model.spec import REGISTRY, ContainerOptions, Secret, Step
from swarmlet.model.workload import Kind, WorkloadFields, WorkloadSpec, secret_files_of


def steps_of(spec: WorkloadFields) -> tuple[Step, ...]:
    """Return the steps of a workload, in their order."""
    return spec.before or ()


def disk_scratch(spec: WorkloadFields) -> tuple[str, ...]:
    """Return the scratch directories that lie on disk: all of a workload with steps, else the chosen ones."""
    chosen = spec.container.scratch_on_disk if spec.container else ()
    return tuple(path for path in spec.scratch if spec.before or path in chosen)


def scratch_with_files(spec: WorkloadFields) -> tuple[str, ...]:
    """Return the scratch directories on disk in which files of a workload lie."""
    folders = map(from_root, disk_scratch(spec))
    return tuple(path for path in folders if any(is_in(from_root(file.path), path) for file in spec.files))


def title_of(spec: WorkloadFields, number: int) -> str:
    """Return the words by which the reason of a replica names a step, counted from 1."""
    steps = steps_of(spec)
    return f"step {steps[number - 1].name} ({number} of {len(steps)})"


def spec_of_step(spec: WorkloadSpec, number: int) -> WorkloadSpec:
    """Return the specification that a step runs by, counted from 1; for 0 that of the workload's program."""
    if not number:
        return spec
    step = steps_of(spec)[number - 1]
    inherited = {name: secret for name, secret in (spec.secret_env or {}).items() if name not in step.env}
    variables, files = inherited | step.secret_env, secret_files_of(spec)
    own = replace(
        spec,
        command=step.command,
        env={**spec.env, **step.env, "SWARM_STEP": step.name},
        secret_env=variables,
        secret_files=files,
        secrets=tuple(
            secret
            for secret in spec.secrets
            if not secret.version or secret.name in {*variables.values(), *files.values()}
        ),
        health=None,
        ports=(),
    )
    if spec.kind.needs_engine:
        return _with_mounts(_as_container(own, step), step)
    if spec.kind is Kind.PYTHON and step.command[0] == "python":
        return replace(own, command=step.command[1:])
    return replace(own, kind=Kind.PROCESS)


def _as_container(spec: WorkloadSpec, step: Step) -> WorkloadSpec:
    """Return a specification with the image and the start of a step; nobody finds a step by a name."""
    options = spec.container or ContainerOptions()
    if step.image is not None:
        spec = replace(spec, image=step.image, pushed=step.pushed, user=None, stop_signal=None)
        options = replace(options, directory=None, never_root=False)
    options = replace(
        options,
        never_root=options.never_root or step.never_root,
        read_only=options.read_only if step.read_only is None else step.read_only,
        stdin=False,
        no_entrypoint=False,
        post_start=(),
        pre_stop=(),
    )
    return replace(
        spec,
        user=step.user or spec.user,
        container=replace(
            options, entrypoint=step.entrypoint, init=None, directory=step.directory or options.directory
        ),
        together=replace(spec.together, names=(), after={}) if spec.together else UNSET,
    )


def _with_mounts(spec: WorkloadSpec, step: Step) -> WorkloadSpec:
    """Return a specification with the volumes, folders and scratch directories that a step chose."""
    if step.mounts is UNSET:
        return spec
    mounts = [(path, from_root(source)) for path, source in step.mounts.items()]
    volumes = {from_root(volume.path): volume for volume in spec.volumes}
    folders = {from_root(folder.path): folder for folder in spec.folders or ()}
    return replace(
        spec,
        volumes=tuple(replace(volumes[source], path=path) for path, source in mounts if source in volumes),
        folders=tuple(replace(folders[source], path=path) for path, source in mounts if source in folders),
        scratch=tuple(path for path, source in mounts if source in map(from_root, spec.scratch)),
    )


def step_images(spec: WorkloadSpec) -> dict[str, WorkloadSpec]:
    """Return the other images that steps name, each with the workload as if that were its own image."""
    pulled = spec.pulled or Pulled()
    return {
        step.image: replace(
            spec,
            image=step.image,
            pushed=step.pushed,
            pulled=Pulled(pulled.all_steps.get(step.image, ""), checked_ms=pulled.checked_ms),
        )
        for step in steps_of(spec)
        if step.image and step.image != spec.image
    }


def all_images(spec: WorkloadSpec) -> tuple[WorkloadSpec, ...]:
    """Return a workload, and the same for each further image of its steps."""
    return spec, *step_images(spec).values()


def login_of(spec: WorkloadSpec) -> Secret | None:
    """Return the login for the registry of a specification's image; steps may bring those of others."""
    logins = (secret for secret in spec.secrets if not secret.version)
    from swarmlet.model.oci import registry_names  # noqa: PLC0415 - only for containers

    if spec.before:
        hosts = registry_names(spec.image or "")
        logins = (secret for secret in logins if secret.name.removeprefix(REGISTRY) in hosts)
    return next(logins, None)


def all_env(spec: WorkloadFields) -> dict[str, str]:
    """Return the variables of a workload and of its steps, the latter as ``STEP=NAME``: no name has a =.

    The variables of its hooks and the options of its network shares are as private, and count too.
    """
    of_steps = {f"{step.name}={name}": text for step in steps_of(spec) for name, text in step.env.items()}
    return spec.env | of_steps | (_read_private(spec.container) if spec.container else {})


def _read_private(options: ContainerOptions) -> dict[str, str]:
    """Return the private values of a container as ``FIELD:NUMBER=NAME``: no step has a colon in its name."""
    hooks = enumerate((*options.post_start, *options.pre_stop))
    volumes = enumerate(options.host.volumes if options.host else ())
    return {
        **{f"hook:{number}={name}": text for number, hook in hooks for name, text in hook.env.items()},
        **{f"volume:{number}=options": volume.options for number, volume in volumes if volume.options},
    }


def _write_private(options: ContainerOptions, parts: Mapping[str, dict[str, str]]) -> ContainerOptions:
    """Return the options of a container with other private values, which are grouped by ``FIELD:NUMBER``."""
    every, first = enumerate((*options.post_start, *options.pre_stop)), len(options.post_start)
    hooks = tuple(replace(hook, env=parts.get(f"hook:{number}", {})) for number, hook in every)
    volumes = tuple(
        replace(volume, options=parts.get(f"volume:{number}", {}).get("options", ""))
        for number, volume in enumerate(options.host.volumes if options.host else ())
    )
    host = options.host and replace(options.host, volumes=volumes)
    return replace(options, post_start=hooks[:first], pre_stop=hooks[first:], host=host)


def with_env(spec: WorkloadSpec, env: Mapping[str, str]) -> WorkloadSpec:
    """Return a specification with these variables in place of its own, named as by :func:`all_env`."""
    parts: dict[str, dict[str, str]] = {}
    options = spec.container
    has_private = options and (options.post_start or options.pre_stop or options.host)
    for key, text in env.items():
        step, _, name = key.partition("=") if (spec.before or has_private) and "=" in key else ("", "", key)
        parts.setdefault(step, {})[name] = text
    steps = tuple(replace(step, env=parts.get(step.name, {})) for step in steps_of(spec))
    container = _write_private(options, parts) if options and has_private else options
    return replace(spec, env=parts.get("", {}), before=steps or spec.before, container=container)
