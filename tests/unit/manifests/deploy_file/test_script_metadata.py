"""The block of a script is read as PEP 723 says, and its range of versions as ``packaging`` reads it."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from packaging.specifiers import SpecifierSet

from swarmlet.manifests.deploy_file.script_metadata import allows, metadata, oversight

BLOCK = '# /// script\n# requires-python = ">=3.12"\n#\n# dependencies = [\n#   "rich<15",\n# ]\n# ///\n'


@pytest.mark.parametrize(
    "text", [BLOCK, f"\ufeff{BLOCK}", f"#!/bin/x\n{BLOCK}# more\n", BLOCK.replace("\n", "\r\n")]
)
def test_a_block_is_found_however_the_file_was_saved(text):
    assert metadata(text) == (("rich<15",), ">=3.12", ())


@pytest.mark.parametrize(
    "text", ["", "print()", BLOCK.removesuffix("# ///\n"), BLOCK.replace("script", "other")]
)
def test_other_comments_are_no_block(text):
    assert metadata(text) is None


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ("dependencies = [", "not valid TOML"),
        ('dependencies = "rich"', "a list"),
        ("requires-python = 3.12", "a range"),
        ('requires-python = "3.12"', "a range"),
    ],
)
def test_a_faulty_block_is_refused(line, fault):
    with pytest.raises(ValueError, match=fault):
        metadata(f"# /// script\n# {line}\n# ///\n")


CLAUSES = st.from_regex(
    r"(~=|==|!=|<=|>=|<|>)3\.1[0-4](\.[0-5])?|(==|!=)3(\.1[0-4])?\.\*|<4|>=3", fullmatch=True
)


@given(st.lists(CLAUSES, max_size=3).map(", ".join), st.integers(9, 15))
def test_a_range_allows_the_versions_that_packaging_does(clauses, minor):
    expected = any(f"3.{minor}.{patch}" in SpecifierSet(clauses) for patch in range(10))
    assert allows(clauses, f"3.{minor}") == expected


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('# /// script \n# dependencies = ["a"]\n# ///', "line 1: the script block is ignored"),
        (
            '#!/bin/python\n# /// script\n\n# dependencies = ["a"]\n# ///',
            "line 3: the script block is ignored",
        ),
        ('# /// script\n# dependencies = ["a"]\nimport a', "line 3: the script block is ignored"),
        ('# /// script\n# dependencies = ["a"]\n# /// ', "line 3: the script block is ignored"),
        ('# /// script\n#\n# requirements = ["a"]\n# ///', "line 3: requirements is ignored"),
        (
            '# /// script\n# dependencies = [\n#  "a==1",\n# "b>=1"]\n# [tool.uv]\n# no-index = true\n# ///',
            "",
        ),
        ("import a", ""),
    ],
)
def test_a_block_that_does_not_count_is_named_with_its_line(text: str, said: str) -> None:
    assert oversight(text)[: len(said) or None] == said
