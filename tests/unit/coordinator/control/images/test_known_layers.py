"""The coordinator names a stored layer only if it is whole, and really unpacks to the requested one."""

from __future__ import annotations

import gzip
import json
import threading
from collections.abc import Mapping
from typing import Any
from unittest import mock

from swarmlet.coordinator.control.images import known_layers
from swarmlet.coordinator.image_supply.layer_checks import LayerChecks
from swarmlet.model.people import Granted
from tests.unit.client.docker.test_image_export import described, digest
from tests.unit.coordinator.control.access.test_scopes import Lab, lab

BASE, OTHER = b"base" * 100, b"other" * 100
FAST, SMALL = (gzip.compress(BASE, level, mtime=0) for level in (1, 9))


async def push(one: Lab, token: str, name: str, layers: Mapping[bytes, bytes]) -> None:
    """Push an image for several platforms, which says that each plain layer is stored as some bytes."""
    rootfs = {"diff_ids": [f"sha256:{digest(plain)}" for plain in layers]}
    config, head = json.dumps({"architecture": "arm64", "rootfs": rootfs}).encode(), {"schemaVersion": 2}
    parts = {"config": described(config), "layers": list(map(described, layers.values()))}
    manifest = json.dumps(head | {"mediaType": "manifest"} | parts).encode()
    index = json.dumps(head | {"mediaType": "index", "manifests": [described(manifest)]}).encode()
    for data in (*layers.values(), config, manifest, index):
        one.far.services.content.add(digest(data), 0, len(data), [data])
    status, text = await one.say("POST", "/v1/images", {"name": name, "digest": digest(index)}, token)
    assert status == 200, text


async def find(one: Lab, token: str, name: str, *layers: bytes) -> dict[str, Any]:
    body = {"name": name, "layers": list(map(digest, layers))}
    async with one.far.request("POST", "/v1/layers", token, body) as answer:
        return dict(await answer.json())


async def find_digests(one: Lab, token: str, name: str, *layers: bytes) -> list[str]:
    while (found := await find(one, token, name, *layers))["is_checking"]:
        pass
    return [layer["digest"] for layer in found["items"]]


async def test_a_layer_is_found_as_the_earlier_version_of_the_image_has_it(tmp_path) -> None:
    async with lab(tmp_path) as one:
        token = await one.far.token("bo", Granted.OPERATOR)
        await push(one, token, "web:1", {BASE: FAST})
        await push(one, token, "db:1", {BASE: SMALL})
        assert await find_digests(one, token, "web:2", BASE, OTHER) == [digest(FAST)]
        assert await find_digests(one, token, "db:2", BASE) == [digest(SMALL)]
        sizes = [
            (layer["plain_size"], layer["size"]) for layer in (await find(one, token, "web", BASE))["items"]
        ]
        assert sizes == [(len(BASE), len(FAST))]


async def test_an_image_that_is_wrong_about_its_layers_misleads_nobody(tmp_path) -> None:
    async with lab(tmp_path) as one:
        token = await one.far.token("bo", Granted.OPERATOR)
        await push(one, token, "web:1", {BASE: gzip.compress(OTHER), OTHER: b"no gzip"})
        assert await find_digests(one, token, "web:2", BASE, OTHER) == []
        await push(one, token, "db:1", {BASE: FAST})
        assert await find_digests(one, token, "web:2", BASE, OTHER) == [digest(FAST)]


async def test_a_layer_that_was_lost_after_its_check_is_not_named(tmp_path) -> None:
    async with lab(tmp_path) as one:
        token = await one.far.token("bo", Granted.OPERATOR)
        await push(one, token, "web:1", {BASE: FAST})
        assert await find_digests(one, token, "web:2", BASE) == [digest(FAST)]
        next(tmp_path.rglob(digest(FAST))).unlink()
        assert await find_digests(one, token, "web:2", BASE) == []


async def test_a_long_check_goes_on_between_requests(tmp_path) -> None:
    may_end, unpack = threading.Event(), LayerChecks._unpack
    slowly = mock.Mock(side_effect=lambda *args: may_end.wait(30) and unpack(LayerChecks(), *args))
    async with lab(tmp_path) as one:
        token = await one.far.token("bo", Granted.OPERATOR)
        await push(one, token, "web:1", {BASE: FAST})
        with mock.patch.object(LayerChecks, "_unpack", slowly), mock.patch.object(known_layers, "_WAIT_S", 0):
            assert (await find(one, token, "web:2", BASE))["is_checking"]
            may_end.set()
            assert await find_digests(one, token, "web:2", BASE) == [digest(FAST)]
    assert slowly.call_count == 1


async def test_a_restricted_user_learns_of_no_layer_and_still_has_to_upload_it(tmp_path) -> None:
    async with lab(tmp_path) as one:
        token = await one.far.token("bo", Granted.OPERATOR)
        await push(one, token, "web:1", {BASE: FAST})
        assert await find_digests(one, token, "web:2", BASE) == [digest(FAST)]
        status, text = await one.say("POST", "/v1/layers", {"name": "web:2", "layers": [digest(BASE)]})
        assert (status, digest(FAST) in text) == (403, False)
        assert '"whole":false' in (await one.say("GET", f"/v1/content/{digest(FAST)}"))[1]
