"""Listings come whole or in pages, and a page is right whatever came and went since the one before it."""

from __future__ import annotations

import base64
import contextlib
import json

import aiohttp
import msgspec
import pytest

from swarmlet.coordinator.control.listing import SLICE, Listing
from swarmlet.coordinator.store.commands import MintToken
from swarmlet.model.views import NodeList
from tests.fakes.coordinator import CLAIMS
from tests.fakes.mesh import QuietMesh
from tests.fakes.records import node
from tests.unit.coordinator.api.test_api import WORK, api

LISTS = ["/v1/nodes", "/v1/tokens", "/v1/workloads", "/v1/pairings", "/v1/events", "/v1/audit"]


async def whole(client, path: str) -> dict:
    status, body = await client.ask("GET", path)
    assert status == 200, body
    return body


async def pages(client, path: str, limit: int):
    """Yield the items of each page until there is none after it."""
    more = "&" if "?" in path else "?"
    query = f"{path}{more}limit={limit}"
    after = ""
    while True:
        page = await whole(client, query + after)
        assert len(page["items"]) <= limit
        yield page["items"]
        if page["next"] is None:
            return
        after = f"&after={page['next']}"


async def by_pages(client, path: str, limit: int) -> list:
    return [one async for page in pages(client, path, limit) for one in page]


def named(items: list) -> list[str]:
    return [one["name"] for one in items]


@contextlib.asynccontextmanager
async def busy(tmp_path):
    """A cluster with seven nodes, of which two are gone, five workloads and four tokens."""
    mesh = QuietMesh()
    async with api(tmp_path, planning=False, mesh=mesh) as client:
        for name in "gcafbed":
            await client.parts.join(name)
        for number in range(5):
            await client.ask("POST", "/v1/workloads", {**WORK, "name": f"work-{number}"})
        for number in range(1, 4):
            await client.parts.apply(
                MintToken, jti=f"{number:032x}", claims=CLAIMS, expires_ms=2**50, max_uses=1
            )
        for name in "ad":
            await client.ask("DELETE", f"/v1/nodes/{name}")
        yield client


@pytest.mark.parametrize("path", LISTS)
async def test_a_whole_listing_says_nothing_of_pages(tmp_path, path) -> None:
    async with api(tmp_path) as client:
        assert "next" not in await whole(client, path)


@pytest.mark.parametrize("limit", [1, 2, 3, 100])
@pytest.mark.parametrize(
    "path",
    ["/v1/nodes", "/v1/nodes?all=true", "/v1/tokens", "/v1/workloads", "/v1/workloads?all=true", "/v1/audit"],
)
async def test_the_pages_together_are_the_whole(tmp_path, path, limit) -> None:
    async with busy(tmp_path) as client:
        expected = (await whole(client, path))["items"]
        assert len(expected) > 3
        found = await by_pages(client, path, limit)
        for one in (*found, *expected):
            one.pop("heartbeat_age_ms", None)
        assert found == expected


async def test_no_row_comes_twice_or_is_missed_while_others_come_and_go(tmp_path) -> None:
    async with busy(tmp_path) as client:
        found = pages(client, "/v1/nodes", 2)
        assert named(await anext(found)) == ["b", "c"]
        for name in "bc":  # what the page ended with is gone, and rows before and after it are new
            await client.ask("DELETE", f"/v1/nodes/{name}")
        for name in ("aa", "ca", "z"):
            await client.parts.join(name)
        assert [one async for page in found for one in named(page)] == ["ca", "e", "f", "g", "z"]


async def test_pages_of_unfinished_work_leave_out_what_is_finished(tmp_path) -> None:
    async with busy(tmp_path) as client:
        for number in (0, 2, 3):
            await client.ask("POST", f"/v1/workloads/work-{number}/stop", {})
        assert named(await by_pages(client, "/v1/workloads", 1)) == ["work-4", "work-1"]
        assert len(await by_pages(client, "/v1/workloads?all=true", 1)) == 5


async def test_who_follows_events_page_by_page_misses_none(tmp_path) -> None:
    mesh = QuietMesh()
    async with api(tmp_path, mesh=mesh) as client:
        for number in range(7):
            mesh.happenings.add(1000 + number, "gossip", "suspect", "n", "")
        newest = await whole(client, "/v1/events?limit=2")
        assert ([one["sequence"] for one in newest["items"]], newest["next"]) == ([6, 7], None)
        seen, after = [], "1"
        while after is not None:
            page = await whole(client, f"/v1/events?limit=2&after={after}")
            seen += [one["sequence"] for one in page["items"]]
            after = page["next"]
        assert seen == [2, 3, 4, 5, 6, 7]


@pytest.mark.parametrize("path", ["/v1/nodes", "/v1/tokens", "/v1/workloads", "/v1/pairings", "/v1/audit"])
@pytest.mark.parametrize(
    "after",
    ["", "x", "\u00fc", "AAAA", "W10", base64.urlsafe_b64encode(b'["a",9e99]').decode(), "A" * 2000]
    + [base64.urlsafe_b64encode(json.dumps([10**n, "a", 1]).encode()).decode() for n in (1, 30)],
)
async def test_a_cursor_of_nothing_is_refused_with_what_it_may_be(tmp_path, path, after) -> None:
    async with api(tmp_path) as client:
        status, body = await client.ask("GET", f"{path}?limit=1&after={after}")
        assert (status, body["error"]["code"]) == (400, "SWL-608")
        assert "next" in body["error"]["what"]


@pytest.mark.parametrize("path", LISTS)
async def test_a_limit_or_view_that_cannot_be_is_refused(tmp_path, path) -> None:
    async with api(tmp_path) as client:
        for query in ("limit=0", "limit=-1", "limit=1000000", "limit=x", "view=short", "fields=name"):
            assert await client.error("GET", f"{path}?{query}") == (400, "SWL-608")


# ---- brief rows


def part_of(whole, brief) -> bool:
    """Say whether ``brief`` has nothing that ``whole`` has not."""
    if isinstance(brief, dict):
        return set(brief) <= set(whole) and all(part_of(whole[key], value) for key, value in brief.items())
    if isinstance(brief, list):
        return len(brief) == len(whole) and all(map(part_of, whole, brief))
    return bool(brief == whole)


@pytest.mark.parametrize(
    ("path", "without"),
    [("/v1/nodes", "profile"), ("/v1/workloads?all=true", "placement"), ("/v1/tokens", "nodes")],
)
async def test_a_brief_row_is_a_part_of_the_whole_one(tmp_path, path, without) -> None:
    async with busy(tmp_path) as client:
        full = (await whole(client, path))["items"]
        short = (await whole(client, f"{path}{'&' if '?' in path else '?'}view=brief"))["items"]
        assert full
        assert part_of(full, short)
        assert all(without in one for one in full)
        assert not any(without in one for one in short)


# ---- large ones


def test_a_long_listing_is_made_slice_by_slice() -> None:
    made: list[int] = []

    def show(some):
        made.append(len(some))
        return [msgspec.structs.replace(NodeList(items=()), notes=(str(one),)) for one in some]

    listing = Listing(range(3 * SLICE + 1), show, lambda further: NodeList(items=(), next=further), str)
    parts = listing.parts()
    next(parts)
    assert made == [SLICE]
    body = next(parts) + b"".join(parts)
    assert made == [SLICE, SLICE, SLICE, 1]
    assert body.endswith(b'],"notes":[]}')


@contextlib.asynccontextmanager
async def crowded(tmp_path, count: int):
    async with api(tmp_path, planning=False) as client:
        for number in range(count):
            uid = f"00000000-0000-4000-8000-{number:012d}"
            client.parts.cluster.put_node(node(f"n{number:05d}", node_uid=uid))
        yield client


async def test_a_large_listing_is_whole_and_in_order(tmp_path) -> None:
    async with crowded(tmp_path, 1500) as client:
        expected = [f"n{number:05d}" for number in range(1500)]
        assert named((await whole(client, "/v1/nodes"))["items"]) == expected
        assert named(await by_pages(client, "/v1/nodes?view=brief", 700)) == expected


async def test_a_page_looks_at_the_members_that_it_holds_alone(tmp_path) -> None:
    looked: list[str] = []

    class Watched(dict):
        def __getitem__(self, uid: str):
            looked.append(uid)
            return super().__getitem__(uid)

        def values(self):
            raise AssertionError("it looked at all nodes")

    async with crowded(tmp_path, 50) as client:
        client.parts.cluster.nodes = Watched(client.parts.cluster.nodes)
        page = await whole(client, "/v1/nodes?limit=5")
        assert named((await whole(client, f"/v1/nodes?limit=5&after={page['next']}"))["items"])[0] == "n00005"
        assert len(looked) == 2 * (5 + 1)  # one more says whether there is another page


async def test_of_a_page_the_mesh_is_asked_for_its_members_alone(tmp_path, monkeypatch) -> None:
    mesh, asked = QuietMesh(), []
    monkeypatch.setattr(mesh, "members", lambda nodes=None: asked.append(nodes) or {})
    async with api(tmp_path, planning=False, mesh=mesh) as client:
        uids = [await client.parts.join(name) for name in "abcd"]
        await whole(client, "/v1/nodes?limit=2")
        await whole(client, "/v1/nodes")
    assert asked == [uids[:3], None]  # one more says whether there is another page


async def test_nobody_takes_a_listing_that_broke_for_a_whole_one(tmp_path, monkeypatch) -> None:
    async with crowded(tmp_path, 1500) as client:
        heartbeats, asked = client.nodes.heartbeats, []

        def break_late(nodes):
            asked.append(nodes)
            return heartbeats(nodes) if len(asked) < 6 else 1 / 0

        monkeypatch.setattr(client.nodes, "heartbeats", break_late)
        with pytest.raises(aiohttp.ClientError):
            await client.ask("GET", "/v1/nodes")
        assert (await client.ask("GET", "/v1/cluster"))[0] == 200


async def test_why_work_waits_is_worked_out_once_for_all_that_want_the_same(tmp_path, monkeypatch) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        for number in range(6):
            wanted = {"constraints": [f"zone==z{number % 2}"], "name": f"w{number}"}
            await client.ask("POST", "/v1/workloads", {**WORK, **wanted})
        cluster = client.parts.cluster
        await client.parts.until(lambda: all(one in cluster.waiting for one in cluster.workloads))
        planning, asked = client.parts.planning, []
        explained = planning.explained
        monkeypatch.setattr(planning, "explained", lambda row: asked.append(row) or explained(row))
        for view in ("brief", "full"):
            asked.clear()
            items = (await whole(client, f"/v1/workloads?view={view}"))["items"]
            assert len(asked) == 2
            for one in items:
                alone = await whole(client, f"/v1/workloads/{one['name']}")
                assert part_of(
                    {**alone, "placement": None}, {**one, "placement": None} if view == "full" else one
                )
                assert "zone" in one["reason"]


async def test_nodes_are_listed_by_what_they_are(tmp_path) -> None:
    async with busy(tmp_path) as client:
        await client.ask("PATCH", "/v1/nodes/c/labels", {"labels": {"room": "lab"}})
        await client.ask("PATCH", "/v1/nodes/b/labels", {"labels": {"room": "lab"}})
        assert named((await whole(client, "/v1/nodes?where=room==lab"))["items"]) == ["b", "c"]
        assert named(await by_pages(client, "/v1/nodes?where=room==lab", 1)) == ["b", "c"]
        assert named((await whole(client, "/v1/nodes?where=room==lab,name!=c"))["items"]) == ["b"]
        assert (await whole(client, "/v1/nodes?where=room==attic"))["items"] == []
        status, body = await client.ask("GET", "/v1/nodes?where=lab")
        assert (status, body["error"]["code"]) == (400, "SWL-608")
