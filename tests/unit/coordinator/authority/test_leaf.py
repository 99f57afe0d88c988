"""The coordinator's own certificate, and the intermediate above it, are signed anew when it is time."""

from __future__ import annotations

from pathlib import Path

from swarmlet.coordinator.authority import ca
from swarmlet.coordinator.authority.files import AuthorityFiles
from swarmlet.coordinator.authority.leaf import Leaf, should_renew
from swarmlet.coordinator.host.timekeeper import Timekeeper

NOW_MS = 1_900_000_000_000
HOUR_MS = 3_600_000


class Hands:
    """A clock that is set by hand."""

    def __init__(self, wall_ms: int) -> None:
        self.wall = wall_ms

    def boot(self) -> float:
        return 100.0

    def wall_ms(self) -> int:
        return self.wall


def test_a_leaf_is_renewed_after_half_a_day_and_when_the_clock_was_set_back() -> None:
    assert not should_renew(NOW_MS, NOW_MS)
    assert not should_renew(NOW_MS + 11 * HOUR_MS, NOW_MS)
    assert should_renew(NOW_MS + 12 * HOUR_MS, NOW_MS)
    assert should_renew(NOW_MS - 2 * HOUR_MS, NOW_MS)


async def test_an_intermediate_from_the_future_is_signed_anew_once_the_clock_is_right(tmp_path: Path) -> None:
    files = AuthorityFiles(tmp_path / "ca", tmp_path / "kek")
    files.found("ab" * 16, NOW_MS)
    authority = files.renew(NOW_MS + 61 * ca.DAY_MS)
    assert authority is not None
    leaf = Leaf(authority, files, Timekeeper(Hands(NOW_MS), NOW_MS))
    assert await leaf.renew_intermediate()
    assert not await leaf.renew_intermediate()
    assert files.open().intermediate == leaf.authority.intermediate != authority.intermediate


async def test_without_the_roots_key_it_is_said_what_is_missing_until_it_is_back(tmp_path: Path) -> None:
    files = AuthorityFiles(tmp_path / "ca", tmp_path / "kek")
    authority = files.found("ab" * 16, NOW_MS)
    key = tmp_path / "ca" / "root.key"
    kept = key.read_bytes()
    key.unlink()
    leaf = Leaf(authority, files, Timekeeper(Hands(NOW_MS + 400 * ca.DAY_MS), NOW_MS))
    assert not await leaf.renew_intermediate()
    assert "put ca/root.key back into the data directory, and restart the coordinator once" in str(
        leaf.notes()[0]
    )
    key.write_bytes(kept)
    assert await leaf.renew_intermediate()
    assert leaf.notes() == []
