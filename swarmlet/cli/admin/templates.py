"""``stratoswarm template``: deploy files for what people often build, each with its programs and a page."""

from __future__ import annotations

import argparse
import difflib
import shlex
from importlib import resources
from importlib.resources.abc import Traversable
from pathlib import Path

from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.responses import View
from swarmlet.system.package_data import files_below

_FILE = "deploy.yaml"


class TemplateView(View, frozen=True, kw_only=True):
    """A template."""

    name: str
    about: str


class TemplateList(View, frozen=True, kw_only=True):
    """All templates."""

    items: tuple[TemplateView, ...]


def add_ls(parser: Parser) -> None:
    """Add the options of ``template ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_show(parser: Parser) -> None:
    """Add the options of ``template show``."""
    add_common(parser)
    parser.add_argument("template", help="the name of a template from  stratoswarm template ls")
    parser.set_defaults(run=show)


def add_use(parser: Parser) -> None:
    """Add the options of ``template use``."""
    add_common(parser)
    parser.add_argument("template", help="the name of a template from  stratoswarm template ls")
    parser.add_argument(
        "folder", nargs="?", help="the destination folder (default: a new folder named after the template)"
    )
    parser.set_defaults(run=use)


def ls(args: argparse.Namespace, render: Renderer) -> Exit:
    """List the templates."""
    templates = TemplateList(
        items=tuple(TemplateView(name=template.name, about=_about(template)) for template in _all().values())
    )
    render.emit(
        templates,
        args.output,
        table=lambda _wide: (
            ["TEMPLATE", "WHAT IT DOES"],
            [[template.name, template.about] for template in templates.items],
        ),
        names=lambda: [template.name for template in templates.items],
    )
    return Exit.DONE


def show(args: argparse.Namespace, render: Renderer) -> Exit:
    """Print the page and the deploy file of a template."""
    template = _find(args.template)
    for name in ("README.md", _FILE):
        for line in (template / name).read_text("utf-8").splitlines():
            render.out(line)
        render.out("")
    render.say(f"next: stratoswarm template use {template.name}")
    return Exit.DONE


def use(args: argparse.Namespace, render: Renderer) -> Exit:
    """Copy a template into a folder, to be changed there."""
    template = _find(args.template)
    folder = Path(args.folder or template.name)
    try:
        if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
            hint = f"stratoswarm template use {template.name} ANOTHER_FOLDER"
            raise usage_error(f"{folder} already exists and is not empty", hint)
        for path, file in files_below(template):
            target = folder / path
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(file.read_bytes())
    except OSError as failure:
        detail = (failure.strerror or str(failure)).lower()
        raise error(Code.DATA_DIR_UNWRITABLE, path=str(folder), detail=detail) from failure
    render.out(str(folder))
    render.say(f"next: read {folder / 'README.md'}, edit {folder / _FILE}, then run")
    render.say(f"  stratoswarm deploy {shlex.quote(str(folder / _FILE))}")
    return Exit.DONE


def _all() -> dict[str, Traversable]:
    folder = resources.files("swarmlet.cli.admin") / "template_files"
    return {
        entry.name: entry
        for entry in sorted(folder.iterdir(), key=lambda entry: entry.name)
        if entry.is_dir()
    }


def _find(name: str) -> Traversable:
    known = _all()
    if name not in known:
        near = difflib.get_close_matches(name, known, n=1, cutoff=0.6)
        hint = f"did you mean  {near[0]} ?" if near else "stratoswarm template ls"
        raise usage_error(f"there is no template {name[:60]!r}", hint)
    return known[name]


def _about(template: Traversable) -> str:
    """Return the first line of a deploy file, which describes the template."""
    return (template / _FILE).read_text("utf-8").partition("\n")[0].removeprefix("# ")
