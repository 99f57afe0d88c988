"""What ails a device, in words that both sides know."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.node_conditions import MEANINGS, Ailment, advice, explain, plain


def test_every_ailment_has_a_meaning_and_a_remedy():
    assert set(MEANINGS) == set(Ailment)
    assert all(one.words and one.help for one in MEANINGS.values())


def test_the_worst_is_told_first_and_its_remedy_alone():
    words = ("disk-nearly-full", "disk-read-only")
    assert (
        explain(words)
        == "the node's disk is read-only, so it gets no new workloads; the node's disk is nearly full"
    )
    assert advice(words).startswith("check the node's system log")
    assert explain(()) == advice(()) == ""


@given(st.lists(st.text()))
def test_of_a_nodes_words_only_plain_ones_are_shown(words):
    assert all(word.isascii() and word.replace("-", "").isalpha() for word in plain(words))
    assert len(plain(words)) <= 8
