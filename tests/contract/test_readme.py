"""The README's targets, links and figures exist; ``test_manual.py`` checks its other commands."""

from __future__ import annotations

import re

import pytest

from tests import manual, readme
from tests.readme import README, ROOT

LINES = [line.removeprefix("sudo ").removeprefix("dist/programs/") for line in readme.commands()]


@pytest.mark.parametrize("line", [line for line in LINES if line.startswith("make ")])
def test_a_shown_make_target_exists_with_its_help_line(line: str) -> None:
    target = line.split()[1]
    assert re.search(rf"^{target}:.*## ", (ROOT / "Makefile").read_text(), re.MULTILINE)


def test_every_shown_line_is_of_a_kind_that_is_tested() -> None:
    assert {line.split()[0] for line in LINES} <= {"make", *manual.PARSERS}


@pytest.mark.parametrize("link", sorted(set(re.findall(r"\]\((?!http)([^)#]+)\)", README))))
def test_a_linked_document_is_there(link: str) -> None:
    assert (ROOT / link).exists()


def test_the_figures_are_those_of_the_benchmarks() -> None:
    figures = re.findall(r"[\d.]+ (?:kB|MB|s)\b", README.partition("## Figures")[2].partition("\n## ")[0])
    benchmarks = "".join((ROOT / f"docs/{page}.md").read_text() for page in ("benchmarks", "concepts/deltas"))
    assert len(figures) == 9
    assert [figure for figure in figures if f"| {figure}" not in benchmarks] == []
