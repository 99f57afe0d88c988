"""What a coordinator stores differs from the last release's only by a new format."""

import asyncio
import json
import subprocess
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest
from msgspec.structs import replace

from swarmlet.coordinator.state import state_writer
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import formats, schema
from swarmlet.coordinator.store.commands import SetApiPort
from swarmlet.coordinator.store.formats import ADDED, BASE_FORMAT, find_format
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.devices import Lent
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Kept
from tests.fakes import records
from tests.integration import released
from tests.unit.coordinator.store import stored_structures
from tests.unit.coordinator.store.stored_structures import STORED, list_structures


def list_differences(before, after, added):
    """Return what a coordinator with the structures ``before`` would misread, and ``added`` lacks."""
    changed = [name for name in before if after.get(name) != before[name]]
    is_in_new_struct = lambda name: name.partition(".")[0] in added  # noqa: E731
    new = [name for name in after if name not in before and name not in added and not is_in_new_struct(name)]
    order = lambda names: sorted((one for one in names if "." in one), key=lambda one: one.split(".")[0])  # noqa: E731
    kept = [name for name in after if name in before]
    return changed + new or [a for a, b in zip(order(before), order(kept), strict=True) if a != b]


def test_stored_structures_differ_from_those_of_the_last_release_only_by_a_new_format() -> None:
    done = subprocess.run([*released.python(), stored_structures.__file__], capture_output=True, check=True)
    before, today = json.loads(done.stdout), list_structures(*STORED)
    assert {"WorkloadSpec.env", "Profile", "Mode=service"} <= before.keys()
    assert list_differences(before, today, ADDED) == []
    assert ADDED.keys() <= today.keys()
    assert all(BASE_FORMAT < number <= schema.VERSION for number in ADDED.values())


@pytest.mark.parametrize(
    ("fields", "added", "found"),
    [
        ([("a", int), ("b", int, 0)], {}, []),
        ([("a", int), ("b", int, 0), ("c", int, 0)], {}, ["Row.c"]),
        ([("a", int), ("b", int, 0), ("c", int, 0)], {"Row.c": 22}, []),
        ([("a", int)], {}, ["Row.b"]),
        ([("a", str), ("b", int, 0)], {}, ["Row.a"]),
        ([("a", int), ("b", int, 1)], {}, ["Row.b"]),
        ([("b", int, 0), ("a", int)], {}, ["Row.a", "Row.b"]),
    ],
)
def test_a_field_that_is_added_removed_changed_or_moved_is_noticed(fields, added, found) -> None:
    before, after = (
        list_structures(msgspec.defstruct("Row", one, kw_only=True))
        for one in ([("a", int), ("b", int, 0)], fields)
    )
    assert list_differences(before, after, added) == found


class Inner(msgspec.Struct, omit_defaults=True):
    mode: Mode = Mode.SERVICE
    later: int = 0


class Outer(msgspec.Struct, omit_defaults=True):
    parts: dict[str, tuple[Inner, ...]] = {}


@pytest.mark.parametrize(
    ("inner", "needed"), [(Inner(), BASE_FORMAT), (Inner(later=1), 23), (Inner(Mode.BATCH), 22)]
)
def test_a_command_needs_the_format_of_the_latest_thing_that_is_encoded_for_it(inner, needed) -> None:
    assert find_format(Outer({"a": (inner,)}), {"Inner.later": 23, "Mode=batch": 22}) == needed


class EarlierCoordinator:
    def is_mixed(self):
        return True

    async def require_format(self, needed):
        assert needed == 22
        raise error(Code.COORDINATOR_OLDER, name="two", theirs="0.4.0", ours="0.5.0")


async def test_the_writer_refuses_a_newer_command_while_a_coordinator_is_older(monkeypatch) -> None:
    monkeypatch.setattr(state_writer, "find_format", lambda one: formats.find_format(one, {"SetApiPort": 22}))
    async with asyncio.TaskGroup() as tasks:
        writer = StateWriter(Mock(), Mock(keeps_apps=False), tasks, group=EarlierCoordinator())
        with pytest.raises(SwarmletError, match="two") as refusal:
            await writer.apply(SetApiPort(at_ms=1, actor="root", address=""))
    assert refusal.value.code == "SWL-736"


def test_a_reduced_profile_is_read_by_the_last_release() -> None:
    volumes = Kept("db", 0, "data"), Kept("db", 0, "host-folder.films", folder="/films")
    devices = (Lent("films", path="/films", common=True),)
    profile = replace(records.profile(), devices=devices, volumes=volumes)
    reduced = formats.reduce_profile(profile)
    assert (find_format(profile), find_format(reduced)) == (formats.APPS_FORMAT, BASE_FORMAT)
    assert (reduced.volumes, reduced.devices) == (volumes[:1], (Lent("films", path="/films"),))


async def test_a_store_that_keeps_apps_asks_no_absent_coordinator_for_that_format() -> None:
    group = Mock(require_format=AsyncMock())
    async with asyncio.TaskGroup() as tasks:
        writer = StateWriter(Mock(), Mock(keeps_apps=True), tasks, group=group)
        for needed in (formats.APPS_FORMAT, formats.APPS_FORMAT + 1):
            await writer.require_format(needed)
    group.require_format.assert_awaited_once_with(formats.APPS_FORMAT + 1)
