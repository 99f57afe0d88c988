"""Write generated documents: references, a schema, files of ``deploy/``. ``--check`` says which are stale."""

from __future__ import annotations

import sys
from pathlib import Path

import command_list
import compose_table
import deploy_schema
import manifest_tables

from swarmlet.cli.output import recipes
from swarmlet.config.reference_page import operations
from swarmlet.coordinator.api.routes import ROUTES, Route
from swarmlet.coordinator.http.call import Nothing
from swarmlet.errors import CATALOGUE, Code, Exit
from swarmlet.manifests import body

ROOT = Path(__file__).parent.parent
EXITS = {
    Exit.DONE: "done",
    Exit.FAILED: "failed",
    Exit.USAGE: "the command, a file or a setting is wrong",
    Exit.UNREACHABLE: "the other side cannot be reached",
    Exit.REFUSED: "the other side refused",
    Exit.NOT_FOUND: "there is no such thing",
    Exit.NO_NODE_FITS: "no node fits",
    Exit.TIMED_OUT: "the time to wait ran out",
    Exit.DOCTOR: "`swarmlet doctor` found a problem",
    Exit.INTERRUPTED: "interrupted by Ctrl-C",
}


def errors() -> str:
    """Return ``docs/reference/errors.md``: one line for each entry of the catalogue."""
    lines = [
        "# Errors",
        "",
        "Every error has a code, such as `SWL-500`, which is the same on the command line, in the API and in",
        "logs. Its message says what failed, what stayed unchanged and what to do next. In Python, import",
        "the codes from `swarmlet.errors`. `make docs` generates this page from `swarmlet/errors.py`.",
        "",
        "| exit code | meaning |",
        "|---|---|",
        *(f"| {int(code)} | {EXITS[code]} |" for code in Exit),
        "",
        "| code | name | exit | what | unchanged | next |",
        "|---|---|---|---|---|---|",
    ]
    names = {code: name for name, code in vars(Code).items() if name.isupper()}
    for code, entry in CATALOGUE.items():
        cells = [
            code,
            f"`Code.{names[code]}`",
            str(int(entry.exit_code)),
            entry.what,
            entry.unchanged,
            entry.next,
        ]
        lines.append(f"| {' | '.join(_cell(cell) for cell in cells)} |")
    return "\n".join(lines) + "\n"


def _cell(text: str) -> str:
    return text.replace("{first}", "").replace("{because}", "").replace("|", "\\|").replace("\n", " ")


def user_data() -> str:
    """Return ``deploy/user-data.yaml``: what ``--output cloud-init`` prints, without a token."""
    return recipes.cloud_init(
        recipes.Invitation("swarm_join_PUT_THE_TOKEN_HERE", "HOST:7946", "it expires", "one device")
    )


def needed(route: Route) -> str:
    """Return what a route takes, for a table."""
    return route.role.name.lower() + (", exec" if route.exec else "")


def api() -> str:
    """Return ``docs/reference/api.md`` with the tables of today; the text between them is written by hand."""
    routes = [
        " | ".join((
            f"| {route.method}", route.path, needed(route), ", ".join(sorted(route.query)),
            "" if route.body in (None, Nothing) else route.body.__name__,
        )).rstrip() + " |"
        for route in ROUTES
    ]  # fmt: skip
    kinds = dict.fromkeys(route.body for route in ROUTES if route.body not in (None, Nothing))
    fields = [f"| {kind.__name__} | {' | '.join(row)} |" for kind in kinds for row in body.taken(kind)]
    text = (ROOT / "docs/reference/api.md").read_text()
    for head, rows in (("| method | path |", routes), ("| body | field |", fields)):
        before, _, rest = text.partition(head)
        titles, line, *lines = rest.split("\n")
        after = lines[next((at for at, one in enumerate(lines) if not one.startswith("|")), len(lines)) :]
        text = before + "\n".join((head + titles, line, *rows, *after))
    return text


def decisions() -> str:
    """Return ``docs/adr/README.md``: its text, then a link to each decision."""
    folder = ROOT / "docs/adr"
    head = (folder / "README.md").read_text().partition("\n\n")[0].rstrip("\n")
    titles = {page.name: page.read_text().partition("\n")[0] for page in sorted(folder.glob("0*.md"))}
    return f"{head}\n\n" + "".join(f"- [{title[2:]}]({name})\n" for name, title in titles.items())


DOCUMENTS = {
    "docs/adr/README.md": decisions,
    "docs/reference/api.md": api,
    "docs/reference/commands.md": command_list.page,
    "docs/guides/compose.md": lambda: compose_table.page((ROOT / "docs/guides/compose.md").read_text()),
    "docs/deploy.schema.json": lambda: deploy_schema.text((ROOT / "docs/reference/deploying.md").read_text()),
    "docs/reference/errors.md": errors,
    "docs/guides/kubectl.md": lambda: manifest_tables.page((ROOT / "docs/guides/kubectl.md").read_text()),
    "docs/reference/operations.md": operations,
    "deploy/swarmlet.service": lambda: recipes.AGENT_UNIT,
    "deploy/containers.conf": lambda: recipes.CONTAINERS_UNIT,
    "deploy/compose.yaml": lambda: recipes.COMPOSE,
    "deploy/user-data.yaml": user_data,
}


def main(words: list[str]) -> int:
    """Write the documents, or with ``--check`` compare them."""
    stale = []
    for name, make in DOCUMENTS.items():
        path, text = ROOT / name, make()
        if not path.exists() or path.read_text() != text:
            stale.append(name)
            if "--check" not in words:
                path.write_text(text)
                print(f"wrote {name}")
    if stale and "--check" in words:
        print(f"out of date: {', '.join(stale)}; run: make docs")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
