"""Small input never grows large, and ``docs/reference/limits.md`` has each limit."""

from __future__ import annotations

import argparse
import asyncio
import bz2
import contextlib
import gzip
import io
import lzma
import re
import tarfile
import zipfile
import zlib
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swarmlet.client.streams import copy_in
from swarmlet.config import text_decoding
from swarmlet.coordinator.api import live, server
from swarmlet.coordinator.control import watches
from swarmlet.coordinator.kube.protocol import patches
from swarmlet.coordinator.kube.writes import bodies, delayed_start
from swarmlet.coordinator.nodes import relay
from swarmlet.coordinator.store import receivers
from swarmlet.errors import SwarmletError
from swarmlet.manifests import body, budget, document, shell_words
from swarmlet.manifests.compose import assembly
from swarmlet.manifests.kubernetes import references
from swarmlet.model import tar_limits
from swarmlet.model.people import Granted
from swarmlet.model.requests import DeployRequest
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.model.workload_requests import MOST_WORKLOADS, SubmitRequest
from swarmlet.workloads import archives
from swarmlet.workloads.processes import wheels
from tests.fakes.api import FakeApi
from tests.fakes.deploy_line import requests_of
from tests.fakes.large_inputs import LARGE, config_map
from tests.unit.coordinator.api.test_https_port import outside
from tests.unit.coordinator.kube.writes.test_handlers import kube_api, of_container, workload

_FIELDS = {field.name: field.type for field in msgspec.structs.fields(body.limited(SubmitRequest))}
#: The beginning of each row of the page, with the limit in the code.
ROWS = {
    "Size of one file": document.MOST_BYTES,
    "Values in one file": document.MOST_VALUES,
    "Nesting depth of one file": budget.MOST_DEPTH,
    "Values in all files": budget.MOST_VALUES,
    "Size of all files": budget.MOST_BYTES,
    "Services or workloads": MOST_WORKLOADS,
    "Values in one service": budget.MOST_OF_WORKLOAD,
    "Entries in a service's": budget.MOST_ENTRIES,
    "Ports that one service publishes": body.core_of(_FIELDS["ports"])[1]["max_length"],
    "Values counted for each entry": budget.VALUES_OF_ENTRY,
    "Files that a Compose project": assembly.MOST_FILES,
    "Length of a chain": budget.MOST_DEPTH,
    "Size of `.env`": text_decoding.MOST_BYTES,
    "Words, gaps between words": shell_words.MOST_PIECES,
    "Size of one string": budget.MOST_TEXT,
    "Containers, volumes or mounts": references.MOST_PARTS,
    "Environment variables in one pod": references.MOST_VARIABLES,
    "Files that one pod": references.MOST_FILES,
    "Size of an object": bodies.MOST_BYTES,
    "Values in an object": patches.MOST_VALUES,
    "Nesting depth of an object": patches.MOST_DEPTH,
    "Characters in a field name": patches.MOST_NAME,
    "Operations in a JSON patch": patches.MOST_OPERATIONS,
    "Data that a JSON patch": patches.MOST_COPIED,
    "Size of a request": server.MAX_BODY,
    "Errors that Swarmlet collects": budget.MOST_FAULTS,
    "Open watches (streaming requests) per user": watches.MOST_OF_ONE,
    "Open watches of all users": watches.MOST_OF_ALL,
    "Streams from one node that follow": relay.MOST_FOLLOWERS,
    "Other open requests to one node": relay.MOST_STREAMS,
    "Topics that one dashboard page": live.MOST,
    "Receivers of": receivers.MOST_RECEIVERS,
    "Size of all tar headers": tar_limits.MOST_HEADER_BYTES,
    "Size of one tar header": archives.READ_BYTES,
    "Unpacked size of a Python package": wheels.MOST_GROWTH,
    "Unpacked size that any": wheels.ALWAYS_BYTES,
}


def test_the_manual_has_each_limit_as_the_code_has_it() -> None:
    page = (Path(__file__).parents[2] / "docs/reference/limits.md").read_text()
    rows = re.findall(r"(?m)^\| (.+) \| ([\d,]+)( KiB| MiB|) \|$", page)
    told = {
        next(start for start in ROWS if what.startswith(start)): int(number.replace(",", ""))
        << {"": 0, " KiB": 10, " MiB": 20}[unit]
        for what, number, unit in rows
    }
    assert told == ROWS


class NoCluster(FakeApi):
    """A cluster that has nothing."""

    def get(self, kind: Any, _path: str, *_rest: object, **_more: object) -> Any:
        """Return an empty list."""
        return argparse.Namespace(items=(), version="")


@pytest.mark.parametrize("name", LARGE)
def test_files_that_would_grow_large_are_refused_with_their_limit(tmp_path: Path, name: str) -> None:
    files, limit = LARGE[name]
    for path, text in files().items():
        (tmp_path / path).write_text(text)
    with pytest.raises(SwarmletError) as refusal:
        requests_of(NoCluster(), [str(tmp_path)])
    assert (refusal.value.code, refusal.value.fields["count"]) == ("SWL-405", "1")
    assert limit in refusal.value.what


@pytest.mark.parametrize(
    ("text", "name", "limit"),
    [
        ("a: &a [*a]", "a.yaml", "50 levels"),
        ("[" * 100_000 + "]" * 100_000, "a.json", "50 levels"),
        ("a." * 20_000 + "a = 1", "a.toml", "50 levels"),
        (f"a = [{'1,' * 60_000}]", "a.toml", "50000 values"),
    ],
    ids=["an alias in its anchor", "deep JSON", "deep TOML", "long TOML"],
)
def test_each_format_is_measured_before_it_is_built(text: str, name: str, limit: str) -> None:
    with pytest.raises(document.FaultyError, match=limit):
        document.read(text.encode(), name)


def test_a_request_with_many_faults_names_the_first() -> None:
    unknown = ",".join(f'"k{number}":1' for number in range(50_000))
    with pytest.raises(SwarmletError, match="and at least 95 more"):
        body.read(DeployRequest, f'{{"workloads": [{{{unknown}}}]}}'.encode())


async def test_patches_that_would_grow_large_are_refused_and_change_nothing(
    tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(delayed_start, "QUIET_S", 0)  # else the start is a later change
    long = {"op": "add", "path": "/x", "value": ["a" * 100_000]}
    variables = [{"name": "A", "value": "x" * 50_000}, {"name": "B", "value": "$(A)" * 50_000}]
    changes = {
        "copies more than": [long, *[{"op": "copy", "from": "/x", "path": "/x/-"}] * 12],
        "larger than 1 MiB": of_container(env=variables),
        "10000 variables": of_container(envFrom=[{"configMapRef": {"name": "c"}}] * 5000),
        "too many unknown fields": of_container(**{f"k{number}": 1 for number in range(20_000)}),
        "larger than 1048576 bytes": of_container(env=[{"name": "L", "value": "(sealed)"}] * 5000),
        "1024 characters": {"x" * 2000: 1},
    }
    async with kube_api(tmp_path) as kube:
        await kube.create(config_map(1000), workload(env=[{"name": "L", "value": "x" * 30_000}]))
        before = await kube.head()
        for limit, patch in changes.items():
            answer = await kube.send("PATCH", "Deployment/web", patch)
            assert answer.status in {400, 413, 422}
            assert limit in answer.body["message"]
        assert await kube.head() == before


async def test_watches_are_limited_for_each_user_and_for_all(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(watches, "MOST_OF_ONE", 2)
    monkeypatch.setattr(watches, "MOST_OF_ALL", 3)
    pods, page = "/k8s/api/v1/pods?watch=true", '/v1/stream?watch=[{"id":1,"topic":"nodes"}]'
    async with kube_api(tmp_path) as kube, contextlib.AsyncExitStack() as held:
        other = await kube.user("ann", Granted.VIEWER)

        async def watch(token: str, path: str) -> Any:
            return await held.enter_async_context(kube.far.request("GET", path, token))

        first = await watch(kube.token, pods)
        asked = ((kube.token, page), (kube.token, pods), (kube.token, page), (other.token, pods))
        assert [(await watch(*pair)).status for pair in asked] == [200, 429, 429, 200]
        assert "SWL-718" in await (await watch(other.token, pods)).text()
        first.close()
        async with asyncio.timeout(60):
            while (await watch(other.token, pods)).status != 200:
                await asyncio.sleep(0.01)


def header(kind: bytes, size: int) -> bytes:
    """Return the block of a tar archive that announces an entry."""
    entry = tarfile.TarInfo("a")
    entry.type, entry.size = kind, size
    return entry.tobuf(tarfile.GNU_FORMAT)


@pytest.mark.parametrize(
    "start",
    [
        *(header(kind, 7 << 30) for kind in (b"L", b"K", b"x", b"g")),
        (header(b"L", 1) + b"a".ljust(512, b"\0")) * 5000,
        header(b"0", -512),
    ],
    ids=["name", "link", "attributes", "settings", "a row of names", "a negative size"],
)
def test_a_header_is_not_believed(start: bytes) -> None:
    with pytest.raises(tarfile.ReadError):
        list(BoundedTar.open(fileobj=io.BytesIO(start + bytes(4096)), mode="r|"))


@pytest.mark.parametrize("pack", [bytes, gzip.compress, bz2.compress, lzma.compress])
def test_an_archive_on_standard_input_is_unpacked_as_far_as_it_is_read(pack: Any) -> None:
    whole = header(b"0", 3) + b"abc".ljust(512, b"\0") + bytes(1024)
    archive, left_out = copy_in.open_archive(io.BytesIO(pack(whole))), list[str]()
    assert archive is not None
    assert (b"".join(copy_in.repacked(archive, left_out))[512:515], left_out) == (b"abc", [])
    assert copy_in.open_archive(io.BytesIO(pack(header(b"L", 7 << 30) + bytes(1 << 21)))) is None


def test_a_package_that_would_fill_the_disk_is_not_unpacked(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(wheels, "ALWAYS_BYTES", 1000)
    with zipfile.ZipFile(tmp_path / "a.whl", "w", zipfile.ZIP_DEFLATED) as wheel:
        wheel.writestr("a.py", bytes(1 << 20))
    with pytest.raises(SwarmletError, match="100 times its size"):
        wheels.unpack(tmp_path / "a.whl", "a", tmp_path / "out")
    assert not (tmp_path / "out").exists()


async def test_a_packed_request_is_unpacked_only_up_to_the_limit(tmp_path: Path) -> None:
    async with outside(tmp_path) as far:
        token, request = await far.token("root", Granted.ADMIN), b'{"workloads": [], "dry_run": true}'

        async def ask(body: bytes, encoding: str = "gzip", token: str = token) -> int:
            return (await far.ask("POST", "/v1/deployments", token, body, **{"Content-Encoding": encoding}))[
                0
            ]

        assert await ask(gzip.compress(request)) == await ask(zlib.compress(request), "deflate") == 200
        assert await ask(request) == 400
        # The end of this stream is damaged, which only a reader of all of it would notice.
        large = gzip.compress(request + b" " * 8 * server.MAX_BODY)[:-8] + bytes(8)
        assert (await ask(large), await ask(large, token="")) == (413, 401)
