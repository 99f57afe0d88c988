"""Write the section of ``docs/guides/compose.md`` about what differs from Docker Compose."""

from __future__ import annotations

import re
import textwrap

from swarmlet.manifests.compose.differences import Difference

_HEAD = "## What differs from Docker Compose\n"


def page(text: str) -> str:
    """Return the page with that section made anew."""
    before, _, rest = text.partition(_HEAD)
    lines = [
        "Made from `swarmlet/manifests/compose/differences.py` by `make docs`. For every service:",
        "",
        *(_item(_marked(row.text)) for row in Difference if not row.keys),
        "",
        "`deploy` warns once of each of these, with the line of the first place:",
        "",
        "| in the file | here it |",
        "|---|---|",
        *(f"| {_written(row)} | {_marked(row.text)} |" for row in Difference if row.keys),
    ]
    return before + _HEAD + "\n".join(lines) + "\n" + "".join(rest.partition("\n## ")[1:])


def _item(text: str) -> str:
    return textwrap.fill(f"- {text}.", 110, subsequent_indent="  ", break_on_hyphens=False)


def _written(row: Difference) -> str:
    return f"{', '.join(f'`{key}`' for key in row.keys)} {row.case}".strip()


def _marked(text: str) -> str:
    """Return a text with the parts between two spaces as code."""
    return re.sub(r"  (.+?)(,?)(  |\Z)", r" `\1`\2 ", text.replace("{}", "them")).strip()
