"""Asks uv for the packages of a project's lock or of a script, each with its files and their hashes."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from swarmlet.client.deploy import pip
from swarmlet.client.deploy.wheel_files import normal_name
from swarmlet.errors import Code, error
from swarmlet.manifests.deploy_file.requirements import Locked, Script

#: The client is no package for nodes: where a module imports it, it travels as an own module.
_EXPORT: Final = ("export", "--format=pylock.toml", "--no-header", "--prune=swarmlet")
#: The time of the files in a built wheel, so that each build gives the same bytes.
_EPOCH: Final = "315532800"
_PYPI: Final = "https://pypi.org/simple"
_GET_UV: Final = "install uv, or specify the requirements explicitly"


def of_project(folder: Path, imported: Collection[str]) -> tuple[Locked, ...] | None:
    """Return the packages of the nearest ``uv.lock`` in or above a folder; ``None`` without one.

    Args:
        folder: The folder of the program.
        imported: Top-level modules that nothing else brings; the project is a package too if it has one.

    Raises:
        SwarmletError: ``SWL-406``: uv is missing, or cannot read it.
    """
    places = (folder, *folder.parents)
    lock = next(filter(Path.is_file, (place / "uv.lock" for place in places)), None)
    if lock is None:
        return None
    if (uv := _program()) is None:
        raise error(
            Code.NO_PACKAGES, detail=f"{lock} names the packages, but uv is not on the PATH", hint=_GET_UV
        )
    project = next((place for place in places if (place / "pyproject.toml").is_file()), lock.parent)
    homes = (project, project / "src")
    is_imported = any((home / name).is_dir() for home in homes for name in imported)
    extras = (f"--extra={extra}" for extra in _synced_extras(project, lock))
    options = ("--frozen", "--no-dev", *extras, *(() if is_imported else ("--no-emit-project",)))
    return _export(uv, options, folder, lock)


def of_script(script: Script, folder: Path) -> tuple[Locked, ...] | None:
    """Return the packages of a script that has a lock, or settings for uv; else ``None``.

    Raises:
        SwarmletError: ``SWL-406``: uv is missing or fails.
    """
    path = (folder / script.path).absolute()
    lock = Path(f"{path}.lock")
    has_lock = bool(script.path) and lock.is_file()
    if not (has_lock or script.for_uv):
        return None
    if script.path and (uv := _program()):
        options = ("--script", str(path), *(["--frozen"] if has_lock else []))
        return _export(uv, options, path.parent, lock if has_lock else path)
    why = "uv is not on the PATH" if script.path else "uv cannot read the file"
    source = lock if has_lock else "the tool.uv table of the script"
    raise error(Code.NO_PACKAGES, detail=f"{source} names the packages, but {why}", hint=_GET_UV)


def build(package: Locked, into: Path) -> Path:
    """Build the wheel of a locked folder, repository or archive of sources on this machine.

    Raises:
        SwarmletError: ``SWL-406``: that fails.
    """
    from urllib.request import url2pathname  # noqa: PLC0415 - slow to import

    folder = Path(url2pathname(package.source.removeprefix("file://")))
    if package.source.startswith("file://") and folder.is_dir() and (uv := _program()):
        command = [uv, "build", "--wheel", f"--out-dir={into}", str(folder)]
    else:
        command = pip.build_command(package.source, into)
    env = os.environ | {"SOURCE_DATE_EPOCH": _EPOCH}
    done = subprocess.run(command, env=env, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        detail = f"failed to build a wheel of {package.name}: {' '.join(done.stderr.split())[-300:]}"
        raise error(
            Code.NO_PACKAGES,
            detail=detail,
            hint="check that  uv sync  works, or specify the requirements explicitly",
        )
    return next(into.glob("*.whl"))


def _program() -> str | None:
    return os.environ.get("UV") or shutil.which("uv")


def _export(uv: str, options: Collection[str], folder: Path, read: Path) -> tuple[Locked, ...]:
    import tomllib  # noqa: PLC0415 - few programs have a lock

    command = [uv, *_EXPORT, *options]
    done = subprocess.run(
        command, cwd=folder, capture_output=True, encoding="utf-8", errors="replace", check=False
    )
    if done.returncode:
        detail = f"uv cannot read {read}: {' '.join(done.stderr.split())[:300]}"
        raise error(
            Code.NO_PACKAGES,
            detail=detail,
            hint="run  uv lock,  update uv, or specify the requirements explicitly",
        )
    packages = tomllib.loads(done.stdout).get("packages", ())
    return tuple(_locked(package, folder) for package in packages if package["name"] != "swarmlet")


def _locked(package: Mapping[str, Any], folder: Path) -> Locked:
    """Return a package from its table in ``pylock.toml`` (PEP 751), whose paths begin in ``folder``."""

    def url_of(file: Mapping[str, Any]) -> str:
        url = file.get("url") or (folder / file["path"]).resolve().as_uri()
        fragments = [f"sha256={digest}"] if (digest := file.get("hashes", {}).get("sha256")) else []
        fragments += [f"subdirectory={file['subdirectory']}"] if file.get("subdirectory") else []
        return f"{url}#{'&'.join(fragments)}" if fragments else str(url)

    wheels, source = [*map(url_of, package.get("wheels", ()))], ""
    if vcs := package.get("vcs"):
        source = url_of({**vcs, "url": f"{vcs['type']}+{vcs['url']}@{vcs['commit-id']}"})
    elif file := package.get("directory") or package.get("archive") or package.get("sdist"):
        source = url_of(file)
    if source.partition("#")[0].endswith(".whl"):
        wheels.append(source)
    version, marker, is_public = (
        package.get("version", ""),
        package.get("marker", ""),
        package.get("index") == _PYPI,
    )
    return Locked(package["name"], version, marker, tuple(wheels), "" if wheels else source, is_public)


def _synced_extras(project: Path, lock: Path) -> Iterator[str]:
    """Yield the extras of a project whose packages its environment has, as after ``uv sync --extra``."""
    import tomllib  # noqa: PLC0415 - as above

    environment = lock.parent / os.environ.get("UV_PROJECT_ENVIRONMENT", ".venv")
    folders = (*environment.glob("lib/*/site-packages/*.dist-info"), *environment.glob("Lib/*/*.dist-info"))
    there = {normal_name(folder.name.partition("-")[0]) for folder in folders}
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError, AttributeError):  # uv names the fault
        settings = tomllib.loads((project / "pyproject.toml").read_text(encoding="utf-8"))
        exclusive = {
            one.get("extra")
            for group in settings.get("tool", {}).get("uv", {}).get("conflicts", ())
            for one in group
        }
        for extra, lines in settings["project"]["optional-dependencies"].items():
            names = {normal_name(line) for line in lines if ";" not in line}
            if names and names <= there and extra not in exclusive:
                yield extra
