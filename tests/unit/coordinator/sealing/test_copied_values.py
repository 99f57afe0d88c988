"""Copies of variables in commands are taken out, and come back as they were."""

from __future__ import annotations

from typing import get_args

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.sealing.copied_values import filled, marked, masked
from swarmlet.model.container_setup import Hook
from swarmlet.model.spec import BackupPolicy, ContainerOptions, HealthCheck, ReadyCheck, Step, Text
from swarmlet.model.workload import Kind, WorkloadSpec
from tests.unit.coordinator.control.access.test_name_checks import structs_in

TEXTS = st.text("ab/-=^", max_size=9)


def process(*command: str, **env: str) -> WorkloadSpec:
    return WorkloadSpec(name="a", kind=Kind.PROCESS, command=command, env=env)


@given(st.lists(TEXTS, min_size=1, max_size=3), st.lists(TEXTS, max_size=3))
def test_marks_come_back_as_their_values_and_leave_the_placement_alone(words, values) -> None:
    command = (words[0] + "".join(values), *words, *values)
    spec = process(*command, **{f"V{number}": value for number, value in enumerate(values)})
    assert filled(marked(spec)) == spec
    assert demand_of(marked(spec)) == demand_of(spec)
    assert not any(value in word for word in marked(spec).command for value in values if len(value) >= 6)


@pytest.mark.parametrize(
    ("word", "value", "shown"),
    [
        ("-phunter2", "hunter2", "(sealed)"),
        ("--pin=4711", "4711", "(sealed)"),
        ("147110", "4711", "147110"),
        ("sleep 1", "1", "sleep 1"),
    ],
)
def test_a_word_with_a_copy_is_hidden_whole(word, value, shown) -> None:
    assert masked(process(word, A=value)).command == (shown,)


def test_every_command_of_a_specification_is_searched() -> None:
    word = ("the-value",)
    spec = msgspec.structs.replace(
        process(*word, A=word[0]),
        health=HealthCheck(command=word, ready=ReadyCheck(command=word)),
        container=ContainerOptions(entrypoint=word, pre_stop=(Hook(word),)),
        before=(Step(name="first", command=word, entrypoint=word),),
        backup=BackupPolicy(command=word),
    )
    fields = (field for kind in structs_in(WorkloadSpec) for field in msgspec.structs.fields(kind))
    commands = sum(tuple[Text, ...] in get_args(field.type) for field in fields)
    assert msgspec.json.encode(spec).count(b"the-value") == commands + 1
    assert msgspec.json.encode(marked(spec)).count(b"the-value") == 1
