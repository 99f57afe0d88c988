"""Where a file is absent, the one that was saved under nearly its name is told."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.config.load import NODE, examine
from swarmlet.config.token_file import open_token_file
from swarmlet.errors import LocalError
from swarmlet.system.similar_names import similar_file


@pytest.mark.parametrize(
    ("wanted", "saved", "found"),
    [
        ("token", "token.txt", True),
        ("token.txt", "token", True),
        ("swarmlet.toml", "swarmlet.toml.txt", True),
        ("swarmlet.toml", "Swarmlet.TOML", True),
        ("swarmlet.toml", "swarmlet.yaml", True),
        ("swarmlet.toml", "swarmlet.toml.bak", False),
        ("swarmlet.toml", "stratoswarm.toml", False),
        ("token", "token.yaml", False),
    ],
)
def test_a_name_is_near_when_an_editor_made_it_of_the_wanted_one(
    tmp_path: Path, wanted: str, saved: str, found: bool
) -> None:
    (tmp_path / saved).touch()
    assert similar_file(f"{tmp_path}/{wanted}") == (f"{tmp_path}/{saved}" if found else None)


def test_nothing_is_near_where_no_directory_is(tmp_path: Path) -> None:
    assert similar_file(f"{tmp_path}/none/token") is None
    assert similar_file("a\0b/token") is None


def test_a_default_file_under_another_name_is_not_passed_over_in_silence(tmp_path: Path) -> None:
    (tmp_path / "swarmlet.toml.txt").touch()
    program = NODE._replace(default_file=f"{tmp_path}/swarmlet.toml")
    (warning,) = examine(program, environ={}).warnings
    assert warning.startswith(f"{tmp_path}/swarmlet.toml.txt is ignored")
    (problem,) = examine(program, config_file=program.default_file, environ={}).problems
    assert f"did you mean {tmp_path}/swarmlet.toml.txt?" in problem.accepts


def test_a_token_file_under_another_name_is_told(tmp_path: Path) -> None:
    (tmp_path / "token.txt").touch()
    with pytest.raises(LocalError, match=r"no such file or directory; did you mean .*/token\.txt"):
        open_token_file(f"{tmp_path}/token")
