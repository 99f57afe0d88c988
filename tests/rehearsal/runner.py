"""Runs jobs as GitHub does: each in an empty folder with a new Python, and with artifacts as folders."""

from __future__ import annotations

import fnmatch
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.fleet import pythons
from tests.rehearsal import workflow
from tests.rehearsal.workflow import INSTEAD, LEFT_OUT, Context, Job, Step, expand_values, prefix_names
from tests.tiers.changes import copy_checkout

#: Variables of the developer's shell, of make and of CI that a job must not see.
_HIDDEN = re.compile(
    r"(PYTHON|VIRTUAL_ENV|MAKE|MFLAGS|SWARM|STRATOSWARM|GITHUB_|GH_|ACTIONS_|CARGO_TARGET).*"
)
#: Makes a Python of Linux one of another system: pip chooses its packages, and programs lack what it lacks.
_OTHER_SYSTEM = """
import sys
if "pip" in sys.orig_argv:
    from pip._vendor.packaging import markers, tags
    platforms, linux = [*tags.platform_tags(), {platform!r}], markers.default_environment()
    tags.platform_tags = lambda: platforms
    markers.default_environment = lambda: dict(linux, sys_platform={system!r}.replace("windows", "win32"))
else:
    sys.path.append({folder!r})
    import other_system
    other_system.take_away({system!r})
"""


class Run:
    """One run of the workflow, on a copy of the checkout.

    Args:
        folder: An empty folder for all its files.
        context: The values of ``github``, ``vars`` and ``secrets`` in expressions.
        env: Variables that every step gets.
    """

    def __init__(self, folder: Path, context: Context, env: Mapping[str, str]) -> None:
        self.folder, self.context = folder, context
        self.env = {name: value for name, value in os.environ.items() if not _HIDDEN.fullmatch(name)} | env
        self.source, self.artifacts = folder / "source", folder / "artifacts"
        #: The outputs and the working directory of each job that has passed.
        self.outputs: dict[str, dict[str, str]] = {}
        self.workspaces: dict[str, Path] = {}
        copy_checkout(self.source)
        self.artifacts.mkdir()
        commit = "git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -qm tagged"
        subprocess.run(["sh", "-c", f"git init -q && git add -f . && {commit}"], cwd=self.source, check=True)

    def run_job(self, job: Job) -> None:
        """Run the steps of a job; raise ``CalledProcessError`` at the first one that fails."""
        inputs = expand_values(job.caller.get("with", {}), self._collect_needs("release", job.caller))
        context = self._collect_needs(job.name.partition("/")[0], job.body)
        context |= prefix_names("inputs", inputs) | prefix_names("matrix", job.row)
        runner = Runner(self, job, expand_values(job.body.get("env", {}), context))
        for step in workflow.list_steps(job):
            context |= runner.run_step(step, context)
        self.outputs[job.name] = expand_values(job.body.get("outputs", {}), context)
        self.workspaces[job.name] = runner.workspace

    def _collect_needs(self, file: str, body: dict[str, object]) -> dict[str, str]:
        context = dict(self.context)
        for need in workflow.list_needs(body):
            context |= prefix_names(f"needs.{need}.outputs", self.outputs.get(f"{file}/{need}", {}))
        return context


class Runner:
    """The fresh machine of one job."""

    def __init__(self, run: Run, job: Job, env: Mapping[str, str]) -> None:
        self._run, self._job = run, job
        top = Path(tempfile.mkdtemp(prefix=job.name.replace("/", "-"), dir=run.folder))
        self.workspace, self._temporary, self._venv = top / "workspace", top / "temp", top / "python"
        self.workspace.mkdir()
        self._temporary.mkdir()
        path = [one for one in run.env["PATH"].split(":") if one != f"{sys.prefix}/bin"]
        self._env = {**run.env, **env, "RUNNER_TEMP": str(self._temporary)}
        self._env["PATH"] = ":".join([f"{self._venv}/bin", *path])
        if not any(step.action == "actions/setup-python" for step in workflow.list_steps(job)):
            self._call(sys.executable, "-m", "venv", self._venv)

    def run_step(self, step: Step, context: Context) -> dict[str, str]:
        """Run a step, unless it is left out, and return its outputs as expressions name them."""
        context = {**context, **prefix_names("inputs", expand_values(step.caller.get("with", {}), context))}
        if not workflow.is_wanted(step.body, context):
            return {}
        print(f"---- {step.name}", *([f"(left out: {LEFT_OUT[step.name]})"] if step.name in LEFT_OUT else []))
        sys.stdout.flush()
        script = INSTEAD.get(step.name) if step.name in LEFT_OUT else step.body.get("run")
        if script is None:
            if step.name not in LEFT_OUT:
                ACTIONS[step.action](self, expand_values(step.body.get("with", {}), context))
            return {}
        outputs = self._temporary / "outputs"
        outputs.write_text("")
        options = ("-eo", "pipefail") if step.body.get("shell") == "bash" else ("-e",)
        env = expand_values(step.body.get("env", {}), context)
        self._call("bash", *options, "-c", script, GITHUB_OUTPUT=str(outputs), **env)
        written = dict(line.split("=", 1) for line in outputs.read_text().splitlines())
        return prefix_names(f"steps.{step.body.get('id')}.outputs", written)

    def check_out(self, given: Mapping[str, str]) -> None:
        """Stand in for ``actions/checkout``."""
        self._call("git", "clone", "--quiet", self._run.source, ".")
        if "sparse-checkout" in given:
            self._call("git", "sparse-checkout", "set", *given["sparse-checkout"].split())

    def set_up_python(self, given: Mapping[str, str]) -> None:
        """Stand in for ``actions/setup-python``. For a runner with macOS or Windows, Python poses as that."""
        self._call(pythons.fetch_prefix(given["python-version"]) / "bin/python3", "-m", "venv", self._venv)
        row = self._job.row
        if system := {"macos": "darwin", "windows": "windows"}.get(row.get("runner", "").partition("-")[0]):
            (packages,) = self._venv.glob("lib/python*/site-packages")
            folder = str(self._run.source / "tests/integration")
            code = _OTHER_SYSTEM.format(platform=row["platform"], folder=folder, system=system)
            (packages / "as_other_system.py").write_text(code)
            (packages / "as_other_system.pth").write_text("import as_other_system\n")

    def upload_artifact(self, given: Mapping[str, str]) -> None:
        """Stand in for ``actions/upload-artifact``, for files of one folder. Like it, drop their modes."""
        files = [file for pattern in given["path"].split() for file in self.workspace.glob(pattern)]
        assert len({file.parent for file in files}) == 1, f"{given['path']} matches {files}"
        (self._run.artifacts / given["name"]).mkdir()
        for file in files:
            shutil.copyfile(file, self._run.artifacts / given["name"] / file.name)

    def download_artifact(self, given: Mapping[str, str]) -> None:
        """Stand in for ``actions/download-artifact``; unlike it, fail for a pattern that matches nothing."""
        is_flat = "name" in given or given.get("merge-multiple") == "True"
        for pattern in (given.get("name") or given["pattern"]).strip("{}").split(","):
            names = fnmatch.filter((one.name for one in self._run.artifacts.iterdir()), pattern)
            assert names, f"no job has uploaded {pattern}"
            for name in names:
                target = self.workspace / given["path"] / ("" if is_flat else name)
                shutil.copytree(self._run.artifacts / name, target, dirs_exist_ok=True)

    def _call(self, *words: str | Path, **env: str) -> None:
        subprocess.run(words, cwd=self.workspace, env=self._env | env, stdin=subprocess.DEVNULL, check=True)


#: The actions for which a rehearsal stands in.
ACTIONS: dict[str, Callable[[Runner, Mapping[str, str]], None]] = {
    "actions/checkout": Runner.check_out,
    "actions/setup-python": Runner.set_up_python,
    "actions/upload-artifact": Runner.upload_artifact,
    "actions/download-artifact": Runner.download_artifact,
}
