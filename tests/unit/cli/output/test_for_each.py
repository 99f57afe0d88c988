"""Several names in one command: what is said of one that failed is true beside those that changed."""

from __future__ import annotations

import pytest

from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.render import Renderer
from swarmlet.errors import Exit, SwarmletError, error


def acts(done: list[str], **codes: str):
    def act(name: str) -> None:
        if name in codes:
            raise error(codes[name], name=name, path="here", detail="away")
        done.append(name)

    return act


def test_one_that_fails_keeps_no_other_from_its_turn(capsys: pytest.CaptureFixture[str]) -> None:
    done: list[str] = []
    code = with_each(["lamp", "ghost", "radio"], acts(done, ghost="SWL-540"), Renderer(color=False))
    assert (done, code) == (["lamp", "radio"], Exit.NOT_FOUND)
    assert "nothing was changed about ghost\n" in capsys.readouterr().err


def test_nobody_is_asked_again_once_the_coordinator_is_away(capsys: pytest.CaptureFixture[str]) -> None:
    done: list[str] = []
    code = with_each(["lamp", "radio", "clock"], acts(done, radio="SWL-700"), Renderer(color=False))
    assert (done, code) == (["lamp"], Exit.UNREACHABLE)
    assert "about radio" in capsys.readouterr().err


@pytest.mark.parametrize("names", [["radio"], ["radio", "lamp"]])
def test_a_coordinator_that_was_never_there_is_a_failure_of_the_command(names: list[str]) -> None:
    with pytest.raises(SwarmletError, match="SWL-700"):
        with_each(names, acts([], radio="SWL-700"), Renderer(color=False))
