"""The manual's commands exist, its lines are short, and each guide has an example that a test runs."""

from __future__ import annotations

import itertools
import re
import shlex
from collections.abc import Iterator

import pytest

from tests import manual
from tests.manual import PARSERS
from tests.readme import ROOT

PAGES = sorted(
    str(page.relative_to(ROOT))
    for pattern in ("*.md", "docs/**/*.md", "deploy/**/*.md")
    for page in ROOT.glob(pattern)
    if page.name != "commands.md"  # generated from the parsers
)
#: The pages whose prose is wrapped.
WRAPPED = [
    *(f"docs/{guide}.md" for guide in manual.GUIDES),
    *("README.md", "SECURITY.md", "deploy/README.md", "deploy/prometheus/README.md"),
    *("docs/index.md", "docs/reference/scripting.md", "docs/develop/glossary.md"),
]
#: A word that may come before a program: ``sudo``, ``env``, a variable, the fields of a crontab.
PREFIX = re.compile(r"sudo|env|do|root|[\d*]+|\w+=.*")


def commands(text: str) -> Iterator[list[str]]:
    """Yield the words of each call of our programs in a page's code blocks."""
    blocks = re.findall(r"(?ms)^ *```(\w*)[^\n]*\n(.*?)^ *```", text.replace("\\\n", ""))
    lines = [step.command for step in manual.steps(text)]
    for kind, block in blocks:
        if kind in {"", "sh", "text"} and "─" not in block:  # no diagram
            lines += block.splitlines()
    for line in lines:
        if not any(program in line for program in PARSERS):
            continue
        plain = re.sub(r"\$\(.*?\)", "X", line).replace("dist/programs/", "")
        lexer = shlex.shlex(plain, posix=True, punctuation_chars=True)
        lexer.whitespace_split = True
        for _, part in itertools.groupby(lexer, lambda word: not word.strip("|&;<>()")):
            words = list(itertools.dropwhile(PREFIX.fullmatch, part))
            if words and words[0] in PARSERS:
                yield words


@pytest.mark.parametrize("page", [page for page in PAGES if "```" in (ROOT / page).read_text()])
def test_every_command_in_a_code_block_parses(page: str) -> None:
    for program, *words in commands((ROOT / page).read_text()):
        manual.check_command(program, words)


def test_commands_are_found_behind_prompts_pipes_and_sudo() -> None:
    text = "```console\npi$ sudo swarmlet leave\nswarmlet left\n```\n"
    text += "```sh\nls | A=1 stratoswarm ps >x # all\n```"
    assert list(commands(text)) == [["swarmlet", "leave"], ["stratoswarm", "ps"]]


@pytest.mark.parametrize("page", WRAPPED)
def test_lines_of_prose_have_at_most_110_characters(page: str) -> None:
    prose = re.sub(r"(?s)```.*?```", "", (ROOT / page).read_text())
    assert [line for line in prose.splitlines() if len(line) > 110 and not line.startswith("|")] == []


def test_a_guide_has_a_session_or_a_reason_why_not() -> None:
    assert {guide for guide in manual.GUIDES if not manual.steps(manual.text_of(guide))} == {
        *manual.NOT_TYPED
    }


def test_output_may_differ_in_sizes_and_times_but_not_in_words_or_order() -> None:
    assert manual.matches("copying\nsaved 12.5 kB  3s ago\ndone\n", "saved 2 MB 1m ago\n...\ndone\n")
    assert not manual.matches("lost 2 MB\n", "saved 2 MB\n")
    assert not manual.matches("version 3\n", "version 2\n")
    assert not manual.matches("two\none\n", "one\ntwo\n")


def find_printed(pattern: str) -> set[str]:
    """Return the matches of a pattern in the manual, and in the programs and scripts that print steps."""
    files = [ROOT / page for page in PAGES]
    for folder in ("swarmlet", "scripts", "deploy", "wheels"):
        files += [file for end in ("py", "sh", "yaml") for file in (ROOT / folder).rglob(f"*.{end}")]
    return {found for file in files for found in re.findall(pattern, file.read_text())}


def test_sudo_gets_only_options_that_debian_13s_sudo_rs_has() -> None:
    """It ignores ``-E`` and ``--preserve-env`` with a warning; ``sudo env NAME=VALUE`` works everywhere."""
    assert find_printed(r"(?:sudo|\$as_root) (-[\w-]+)") == {"-n", "-s", "-u"}


def test_sudo_over_ssh_has_a_terminal_for_the_password() -> None:
    assert find_printed(r"\bssh (\S+).* ['\"]?sudo ") == {"-t"}
