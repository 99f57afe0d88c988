"""No warning about other data, access or results ends with exit code 0 unasked.

mypy holds the first half of that rule: whatever prints a warning takes only what a row of the table has made.
"""

from __future__ import annotations

import ast
import re
from collections import Counter
from pathlib import Path

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.manifests.compose.differences import Difference
from swarmlet.model.warning_classes import Chosen, Harmless

SOURCE = Path(__file__).parents[2] / "swarmlet"
TEXTS = {str(path.relative_to(SOURCE)): path.read_text() for path in SOURCE.rglob("*.py")}
#: The commands print with a renderer, which also takes the warnings of other commands.
COMMANDS = ("workloads/deploy.py", "workloads/run.py", "workloads/start_rm.py", "volume_backup.py")


def count_uses(rows: type) -> Counter[str]:
    uses = Counter(name for text in TEXTS.values() for name in re.findall(rf"\b{rows.__name__}\.(\w+)", text))
    uses.update(row.effect.name for row in Difference if isinstance(row.effect, rows))
    return uses


@pytest.mark.parametrize("row", Chosen, ids=lambda row: row.name)
def test_a_warning_that_needs_an_option_is_an_error_without_it(row: Chosen) -> None:
    assert row.note("web loses its data", is_chosen=True) == "web loses its data"
    with pytest.raises(SwarmletError) as refusal:
        row.note("web loses its data", is_chosen=False)
    assert row.value in refusal.value.next


@pytest.mark.parametrize("rows", [Harmless, Chosen])
def test_each_row_is_in_use(rows: type) -> None:
    assert count_uses(rows).keys() == rows.__members__.keys()


def test_no_code_goes_around_the_table() -> None:
    users = {name: text for name, text in TEXTS.items() if "warning_classes import" in text}
    makers = {
        name for name, text in users.items() if re.search(r"\bWarningText\(|cast\(\"?WarningText", text)
    }
    assert makers == {"manifests/pasted_file.py"}  # which only renames the place
    assert [name for name, text in TEXTS.items() if "is_chosen=True" in text] == []


@pytest.mark.parametrize("name", COMMANDS)
def test_a_command_prints_only_warnings_from_the_table(name: str) -> None:
    calls = (node for node in ast.walk(ast.parse(TEXTS[f"cli/admin/{name}"])) if isinstance(node, ast.Call))
    printed = [ast.unparse(call.args[0]) for call in calls if ast.unparse(call.func) == "render.warn"]
    assert printed
    assert [text for text in printed if not re.match(r"warning\Z|\w+\.\w+\.note\(", text)] == []
