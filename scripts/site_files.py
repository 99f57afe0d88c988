"""Gives MkDocs the manual in the layout of the repository, so that one link works in both."""

from __future__ import annotations

import json
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

from swarmlet.coordinator.api import openapi

ROOT = Path(__file__).parent.parent
#: The pages, and the other files that they link to.
_PATTERNS = ("*.md", "docs/**/*.*", "deploy/README.md", "deploy/prometheus/*")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Return the theme's files, those of the manual at their paths in the repository, and OpenAPI."""
    theme = [file for file in files if file.src_dir != config.docs_dir]
    paths = sorted(path.relative_to(ROOT) for pattern in _PATTERNS for path in ROOT.glob(pattern))
    own = (File(str(path), str(ROOT), config.site_dir, config.use_directory_urls) for path in paths)
    api = File.generated(config, "openapi.json", content=json.dumps(openapi.document(), indent=1))
    return Files([*theme, *own, api])


def on_page_markdown(markdown: str, page: Page, **_others: object) -> str:
    """Rank guides first in searches, and add the empty line that only MkDocs needs before a list."""
    if page.file.src_uri.startswith(("docs/guides/", "docs/operate/", "docs/concepts/")):
        page.meta["search"] = {"boost": 4}
    markdown = re.sub(r"(?m)^(\w+)\$ ", r"[\1]$ ", markdown)  # Pygments takes  desk$  for output
    return re.sub(r"(?m)^([\w*].*)\n(?=- |1\. )", r"\1\n\n", markdown)


def on_page_content(html: str, **_others: object) -> str:
    """Remove the backslash that a table needs before a bar in code, as GitHub does."""
    return re.sub(r"<td>.*</td>", lambda cell: cell[0].replace("\\|", "|"), html)
