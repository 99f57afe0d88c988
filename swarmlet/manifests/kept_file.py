"""Makes the text that ``deploy`` saves in the cluster, and says whether the dashboard can deploy it. Pure."""

from __future__ import annotations

import contextlib
import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.config.text_decoding import text_of as decoded
from swarmlet.manifests.bundle import Bundle, Format
from swarmlet.manifests.compose import fleet
from swarmlet.manifests.compose.project import Project
from swarmlet.manifests.compose.to_deploy_file import PROJECT_NAME
from swarmlet.manifests.document import MOST_BYTES, Value
from swarmlet.manifests.facts import Facts
from swarmlet.manifests.files import Files
from swarmlet.manifests.loader import load_file
from swarmlet.manifests.options import LoadOptions
from swarmlet.manifests.pasted_folder import PastedFolder
from swarmlet.manifests.values import pairs_of, parts_of, text_of
from swarmlet.manifests.variables import LATER, NotSetError, filled
from swarmlet.model.names import few
from swarmlet.model.pasted_file import LONGEST_KEPT, FileSource, KeptFile

_WAY: Final = "Edit your own copy, and run  stratoswarm deploy  again."
_HIDDEN_KIND: Final = r"""\bkind["']?\s*:\s*["']?Secret(List)?\b"""
_LEFT_OUT: Final = "\n# A document with a Secret is left out here.\n"


def kept_file(files: Files, bundle: Bundle, facts: Facts, options: LoadOptions) -> KeptFile:
    """Return the files of a bundle as one text. One that the dashboard cannot deploy has no variables."""
    project = bundle.project
    contents = (
        project.texts if project else {files.shown(path): data for path, data in files.contents.items()}
    )
    texts = {name: _text_of(data) for name, data in contents.items()}
    why = _obstacle(bundle, options, len(texts))
    if bundle.format is Format.KUBERNETES and any(re.search(_HIDDEN_KIND, text) for text in texts.values()):
        texts = {name: _without_secrets(text) for name, text in texts.items()}
        why = "This file has Kubernetes Secrets, which are not saved with it."
    text = "\n".join(_titled(*one) for one in texts.items()) if len(texts) > 1 else "".join(texts.values())
    name = bundle.requests[0].app if project else options.namespace or ""
    variables = "".join(map(_line, _used_variables(project).items())) if project and not why else ""
    if len(f"{text}{variables}".encode()) > LONGEST_KEPT // 2:  # JSON makes it longer
        text, why = "", "This file is too large to be saved in the cluster."
    kept = KeptFile(text=text, variables=variables, project=name, source=FileSource.COMMAND)
    if not why and bundle.format is not Format.KUBERNETES and not _is_same(kept, bundle, facts, options):
        why = _difference(bundle, options)
    return KeptFile(text=text, project=name, source=kept.source, read_only=f"{why} {_WAY}") if why else kept


def _text_of(data: bytes) -> str:
    with contextlib.suppress(UnicodeDecodeError):
        if b"\0" not in data:
            return data.decode("utf-8-sig")
    return decoded(data, MOST_BYTES)


def _titled(name: str, text: str) -> str:
    title = name if name.isprintable() else ascii(name)
    return f"# {title}\n{text.rstrip()}\n"


def _without_secrets(text: str) -> str:
    parts = re.split(r"(?m)(^---(?=\s|\Z))", text)
    return "".join(_LEFT_OUT if re.search(_HIDDEN_KIND, part) else part for part in parts)


# ---- why the dashboard cannot deploy a text


def _obstacle(bundle: Bundle, options: LoadOptions, count: int) -> str:
    """Return what only ``deploy`` can do for these files, if anything."""
    is_manifest = bundle.format is Format.KUBERNETES
    obstacles = {
        f"This app was deployed from {count} files, but the dashboard can deploy only one.": count > 1,
        "This file builds images, which the dashboard cannot do.": bundle.builds or bundle.spare_builds,
        "This file installs Python packages, which the dashboard cannot do.": bundle.requirements,
        _with_option("--in-place"): options.in_place,
        _with_option("--together"): options.together,
        _with_option("--spread"): options.spread,
        _with_option("--without"): options.without and is_manifest,
        "This file sets secrets, whose values are not saved with it.": bundle.secrets and not is_manifest,
    }
    return next((sentence for sentence, applies in obstacles.items() if applies), "")


def _with_option(option: str) -> str:
    return f"This file was deployed with  {option},  which the dashboard does not offer."


def _is_same(kept: KeptFile, bundle: Bundle, facts: Facts, options: LoadOptions) -> bool:
    """Return whether a text asks for the same workloads without its folder, as the dashboard reads it."""
    files = Files(["-"], {"-": kept.text.encode()}, PastedFolder(kept.project or "unnamed", kept.variables))
    pasted = load_file(files, {}, facts, options._replace(without=(), build=False, project_name=None))
    asked = [[(one.app, one.fleet, one.workloads) for one in each.requests] for each in (pasted, bundle)]
    return not pasted.faults and asked[0] == asked[1]


def _difference(bundle: Bundle, options: LoadOptions) -> str:
    if options.without:
        return _with_option(f"--without {few(options.without, 3)[:200]}")
    paths = (*bundle.uploads.paths, *(bundle.project.env_files if bundle.project else ()))
    names = [*dict.fromkeys(posixpath.basename(path.rstrip("/"))[:60] or path[:60] for path in paths)]
    some = f" ({few(names, 3)})" if names else ""
    return f"This file mounts or reads files of its project folder{some}, which the dashboard does not have."


# ---- variables


class _Watched(dict[str, str]):
    """Variables that remember which of them were read."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        super().__init__(variables)
        self.read: set[str] = set()

    def __contains__(self, name: object) -> bool:
        self.read.add(str(name))
        return super().__contains__(name)

    def get(self, name: str, default: str = "") -> str:  # type: ignore[override]
        return self[name] if name in self else default  # noqa: SIM401 - this is ``get``


def _used_variables(project: Project) -> dict[str, str]:
    """Return the variables that a project reads; with ``env_file: .env`` those are all of that file."""
    variables = _Watched(project.environment)
    for key, value in _values("", project.root):
        with contextlib.suppress(NotSetError):
            filled(text_of(value), variables)
        if key == "environment":  # a name alone is passed on, and a config may name its variable
            variables.read.update(name for name, given in pairs_of(value) if given.content is None)
        elif key == "profiles":
            variables.read.add("COMPOSE_PROFILES")
    if "name" in parts_of(project.root):  # which the variable overrides
        variables.read.add(PROJECT_NAME)
    whole = (one for path, one in project.env_files.items() if posixpath.normpath(path) == ".env")
    secrets = parts_of(parts_of(project.root).get("secrets")).values()  # also those that no service uses
    names = variables.read.union(*whole) - {text_of(parts_of(one).get("environment")) for one in secrets}
    names.difference_update(fleet.list_variables(project.root))  # each device has its own
    return {name: value for name, value in project.environment.items() if name in names}


def _values(key: str, value: Value) -> Iterator[tuple[str, Value]]:
    yield key, value
    if isinstance(value.content, dict):
        for name, entry in value.content.items():
            yield from _values(name, entry)
    elif isinstance(value.content, list):
        for entry in value.content:
            yield from _values("", entry)


def _line(variable: tuple[str, str]) -> str:
    """Return the line of a ``.env`` that sets a variable."""
    name, value = variable
    if re.fullmatch(r"[\w./:@,+=-]*", value, re.ASCII):
        return f"{name}={value}\n"
    if value.isprintable() and "'" not in value:
        return f"{name}='{value}'\n"
    escapes = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n", "\r": r"\r", "$": "$$"})
    return f'{name}="{value.translate(escapes).replace(LATER, "$")}"\n'
