"""Generated documents say what the code says."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def test_generated_documents_are_current() -> None:
    done = subprocess.run(
        [sys.executable, "scripts/docs.py", "--check"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def anchors(page: Path) -> set[str]:
    """Return the names by which links reach the headings of a page."""
    titles = re.findall(r"^#+ (.+)$", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles}


def test_every_link_between_pages_leads_to_a_heading() -> None:
    pages = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("deploy/**/*.md")]
    lost = [
        f"{page.relative_to(ROOT)}: {link}"
        for page in pages
        for link in re.findall(r"\]\((?![a-z]+:)([^)\s]+)\)", page.read_text())
        for path, _, anchor in [link.partition("#")]
        for target in [page.parent / path if path else page]
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]
    assert lost == []


@pytest.mark.parametrize("page", ["ARCHITECTURE.md", "CONTRIBUTING.md"])
def test_every_file_and_folder_that_a_page_for_developers_names_is_there(page: str) -> None:
    places = (ROOT, ROOT / "swarmlet", ROOT / "swarmlet/coordinator")
    named = re.findall(r"`([\w./-]+(?:/|\.pyi?|\.rs))`", (ROOT / page).read_text())
    assert [name for name in named if not any((place / name).exists() for place in places)] == []


def test_the_architecture_names_every_folder_of_the_package_and_of_the_coordinator() -> None:
    text = (ROOT / "ARCHITECTURE.md").read_text()
    for folder in ("swarmlet", "swarmlet/coordinator"):
        table = text.partition(f"| in `{Path(folder).name}/` |")[2].partition("\n\n")[0]
        rooms = {path.parent.name for path in (ROOT / folder).glob("*/__init__.py")}
        assert rooms <= set(re.findall(r"`(\w+)/`", table))
