"""What arguments become: requests, sizes, labels."""

from __future__ import annotations

import argparse

import pytest

from swarmlet.cli import cluster
from swarmlet.cli.admin.nodes import parse_labels, readmitted
from swarmlet.cli.admin.workloads.run_options import parse_memory
from swarmlet.cli.numbers import number, whole
from swarmlet.cli.parser import parse
from swarmlet.client.transport import part
from swarmlet.errors import SwarmletError
from swarmlet.model.membership import NodeState
from swarmlet.tokens.durations import length_of_time


@pytest.mark.parametrize(
    ("text", "megabytes"),
    [
        ("256m", 256),
        ("256MB", 256),
        ("1g", 1000),
        ("1.5g", 1500),
        ("64", 64),
        ("512Mi", 536),
        ("2 GiB", 2147),
    ],
)
def test_a_size_is_read_as_people_write_it(text: str, megabytes: int) -> None:
    assert parse_memory(text) == megabytes


@pytest.mark.parametrize("text", ["", "m", "-1g", "1t", "nan", "inf", "1gg", "1e300", "1_0"])
def test_what_is_no_size_is_refused_with_an_example(text: str) -> None:
    with pytest.raises(SwarmletError) as caught:
        parse_memory(text)
    assert "256m" in caught.value.next


def test_labels_are_set_and_removed() -> None:
    assert parse_labels(["zone=garden", "old-", "empty="]) == {"zone": "garden", "old": None, "empty": ""}


@pytest.mark.parametrize("word", ["zone", ""])
def test_what_is_no_label_is_refused(word: str) -> None:
    with pytest.raises(SwarmletError):
        parse_labels([word])


def test_a_node_that_is_here_is_not_said_to_come_back() -> None:
    assert "connected" in readmitted(NodeState.READY)
    assert "without a token" in readmitted(NodeState.DOWN)


@pytest.mark.parametrize("text", ["", "x", "1.5", "1" * 30, "0x10", "1_000", "\u0663"])
def test_what_is_no_whole_number_is_refused_with_an_example(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="such as 3"):
        whole(text)
    assert whole("-7") == -7  # whether it is within bounds is the coordinator's to say


@pytest.mark.parametrize("text", ["", "x", "nan", "inf", "1e400", "1" * 30])
def test_what_is_no_number_is_refused_with_an_example(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match=r"such as 0\.5"):
        number(text)
    assert number("0.25") == 0.25


def test_a_name_that_is_empty_is_no_path_and_one_that_is_endless_fits_into_a_request() -> None:
    with pytest.raises(SwarmletError) as caught:
        part("")
    assert caught.value.code == "SWL-400"
    assert len(part("/" * 100_000)) < 4096


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90m", 5400), ("90min", 5400), ("24 h", 86400), ("1 day", 86400), ("1h 30m", 5400), ("1h30m", 5400)],
)
def test_a_length_of_time_may_be_written_as_it_is_shown(text: str, seconds: int) -> None:
    assert length_of_time(text) == seconds


@pytest.mark.parametrize("text", ["5", "soon", "1 month", "1.5h"])
def test_what_is_no_length_of_time_is_told_with_one(text: str) -> None:
    with pytest.raises(SwarmletError, match="is not a valid duration"):
        length_of_time(text)


@pytest.mark.parametrize("words", ["cluster create-join-token", "nodes approve", "nodes readmit"])
def test_exec_is_offered_only_for_devices_that_have_yet_to_join(
    words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parse(cluster.build(), [*words.split(), "--help"])
    told = " ".join(capsys.readouterr().out.split())
    assert "comma separated: gpu, docker, device" in told
    assert ("exec" in told) is (words != "nodes readmit")
