"""A question names the cluster, so that nobody destroys something in the wrong one."""

from __future__ import annotations

import io

import pytest

from swarmlet.cli.output.confirm import agree
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import SwarmletError


class Person(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize(("context", "where"), [("home", " in the context home"), ("", "")])
def test_a_question_names_a_cluster_that_is_elsewhere(monkeypatch, capsys, context, where) -> None:
    monkeypatch.setattr("sys.stdin", Person("y\n"))
    agree("it is gone", "destroy it", "keep it", Api("/nowhere", context=context), Renderer(color=False))
    assert capsys.readouterr().err == f"destroy it{where} ? [y/N] "


@pytest.mark.parametrize(
    ("stdin", "said"),
    [
        (Person("\n"), "cancelled, because you did not confirm"),
        (io.StringIO("y\n"), "it is gone in the context"),
    ],
)
def test_who_says_no_or_cannot_be_asked_keeps_everything(monkeypatch, stdin, said) -> None:
    monkeypatch.setattr("sys.stdin", stdin)
    admin = Api("/nowhere", context="home")
    with pytest.raises(SwarmletError, match=said):
        agree("it is gone", "destroy it", "keep it", admin, Renderer(color=False))
