"""Runs the ``post_start`` and ``pre_stop`` hooks of a container. Loaded with the first that has any."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.container_setup import PRE_STOP_S, Hook
from swarmlet.model.spec import ContainerOptions
from swarmlet.model.workload import WorkloadSpec
from swarmlet.workloads.containers.end_watcher import Spawn
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.exit_reasons import describe
from swarmlet.workloads.logs.output import LogBuffer

#: Seconds for which a start waits for its hooks. Slower ones go on beside the program: a replica that is
#: starting cannot be stopped.
START_S: Final = 30.0
#: Seconds within which the end of a container is reported, if a hook has ended with it.
_HEARD_S: Final = 1.0


def build_settings(hook: Hook) -> dict[str, Any]:
    """Return the fields of the engine's request in which a hook differs from its container's program."""
    env = [f"{name}={value}" for name, value in hook.env.items()]
    settings = {"User": hook.user, "WorkingDir": hook.directory, "Env": env, "Privileged": hook.privileged}
    return {name: value for name, value in settings.items() if value}


class HookRunner:
    """Runs the hooks of one container; their output goes into its log."""

    def __init__(self, run: ContainerRun, spec: WorkloadSpec, buffer: LogBuffer) -> None:
        self._run, self._spec, self._buffer = run, spec, buffer
        self._options = spec.container or ContainerOptions()

    async def run_post_start(self, spawn: Spawn) -> None:
        """Run the hooks of a container that has just started; the first that fails stops it as failed."""

        async def run_all() -> None:
            failure = await self._run_each("post_start", self._options.post_start)
            if failure and not (await asyncio.wait([self._run.ended], timeout=_HEARD_S))[0]:
                await self._run.stop(self._spec.stop_grace_s, str(failure))

        await asyncio.wait([spawn(run_all())], timeout=START_S)

    async def stop_after_hooks(self) -> None:
        """Run the ``pre_stop`` hooks, and then stop the container, also if one fails or takes too long."""
        try:
            async with asyncio.timeout(PRE_STOP_S):
                if failure := await self._run_each("pre_stop", self._options.pre_stop):
                    self._buffer.note(failure.what)
        except TimeoutError:
            self._buffer.note(f"the pre_stop hooks did not finish within {PRE_STOP_S:.0f} s")
        await self._run.stop(self._spec.stop_grace_s)

    async def _run_each(self, key: str, hooks: Sequence[Hook]) -> SwarmletError | None:
        """Run hooks one after the other, up to the first that fails; return its error."""
        for number, hook in enumerate(hooks, 1):
            try:
                outcome = await self._run.try_inside(hook.command, self._buffer, build_settings(hook))
                why = "" if outcome.success else describe(outcome)
            except SwarmletError as refusal:
                why = refusal.what
            if why:
                return error(
                    Code.HOOK_FAILED, hook=f"{key} hook {number}", detail=why, workload=self._spec.name
                )
        return None
