"""Which volumes of an engine count as those that replicas have used."""

from __future__ import annotations

from typing import Any, cast

import pytest

from swarmlet.workloads.containers.storage import volumes


@pytest.mark.parametrize("is_readable", [True, False])
@pytest.mark.parametrize(
    ("facts", "size", "counts"),
    [
        ({"Labels": {volumes.LABEL_VOLUME: "w.0.d"}}, 0, True),
        ({"Labels": None}, 0, False),
        ({"Labels": None}, 1, True),
        ({"Options": {"device": "/mnt/disk"}}, 0, True),
    ],
    ids=["ours", "made again", "filled by hand", "on another disk"],
)
async def test_an_empty_volume_of_somebody_else_does_not_count(
    tmp_path, monkeypatch, *, is_readable, facts, size, counts
) -> None:
    if size:
        (tmp_path / "file").touch()
    place = tmp_path if is_readable else tmp_path / "hidden"
    volume = {"Name": "v", "Mountpoint": str(place), "UsageData": {"Size": size}, **facts}

    async def ask_engine(_engine: object, _method: str, target: str) -> object:
        return volume if target == "/volumes/v" else {"Volumes": [volume]}

    monkeypatch.setattr(volumes, "ask_engine", ask_engine)
    unused = cast("Any", None)
    assert await volumes.EngineVolumes(unused, unused, unused).has("v") == counts
