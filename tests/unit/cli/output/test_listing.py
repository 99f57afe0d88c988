"""Commands list page by page from a real coordinator's socket, and whole from one that knows no pages."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from swarmlet.cli.admin import audit
from swarmlet.cli.cluster import build
from swarmlet.cli.output import listing
from swarmlet.cli.parser import parse
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit, error
from tests.unit.coordinator.api.test_api import WORK, api
from tests.unit.coordinator.control.test_lists import crowded

COUNT = listing.FIRST + 150


class Counted(Api):
    """Remembers how many items each answer had."""

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self.items: list[int] = []

    def get(self, kind: type[Any], path: str, **query: str) -> Any:
        found = super().get(kind, path, **query)
        self.items.append(len(found.items))
        return found


class Older(Counted):
    """Stands before a coordinator of version 0.1: it refuses what it does not know."""

    def get(self, kind: type[Any], path: str, **query: str) -> Any:
        if unknown := set(query) - {"all"}:
            raise error("SWL-608", detail=f"the parameter {unknown.pop()!r} is not known", hint="known: all")
        return super().get(kind, path, **query)


async def call(admin: Api, *words: str) -> int:
    args, rest = parse(build(), words)
    args.rest = rest
    return int(await asyncio.to_thread(args.run, args, admin, Renderer(color=False)))


@pytest.mark.parametrize("kind", [Counted, Older])
@pytest.mark.parametrize("output", ["table", "wide", "name", "json"])
async def test_every_node_is_listed_once_in_order(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], kind: type[Counted], output: str
) -> None:
    async with crowded(tmp_path, COUNT) as client:
        admin = kind(client.path)
        assert await call(admin, "nodes", "ls", "-o", output) == Exit.DONE
    printed = capsys.readouterr().out
    if output == "json":
        found = json.loads(printed)
        assert set(found) == {"apiVersion", "items", "notes"}
        names = [one["name"] for one in found["items"]]
    else:
        lines = [line.split()[0] for line in printed.splitlines()]
        names = lines if output == "name" else lines[1:]
    assert names == [f"n{number:05d}" for number in range(COUNT)]
    in_pages = kind is Counted and output != "json"
    assert admin.items == ([listing.FIRST, COUNT - listing.FIRST] if in_pages else [COUNT])


async def test_the_first_lines_are_there_before_the_rest_is_asked_for(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    class Gone(Counted):
        def get(self, kind: type[Any], path: str, **query: str) -> Any:
            if "after" in query:
                raise error("SWL-700", path="x", detail="it went away")
            return super().get(kind, path, **query)

    async with crowded(tmp_path, COUNT) as client:
        with pytest.raises(Exception, match="SWL-700"):
            await call(Gone(client.path), "nodes", "ls")
    assert len(capsys.readouterr().out.splitlines()) == 1 + listing.FIRST


@pytest.mark.parametrize("kind", [Counted, Older])
@pytest.mark.parametrize(
    ("words", "shown"),
    [
        (("ps",), ["NAME", "work"]),
        (("ps", "-o", "wide"), ["NAME", "work"]),
        (("ps", "-o", "name"), ["work"]),
        (("cluster", "token", "ls"), ["ID", "a" * 12]),
        (("cluster", "token", "ls", "-o", "wide"), ["ID", "a" * 32]),
        (("nodes", "ls", "--all"), ["NAME", "n00000", "pi"]),
    ],
)
async def test_the_other_lists_are_as_ever(
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    kind: type[Counted],
    words: tuple[str, ...],
    shown: list,
) -> None:
    async with crowded(tmp_path, 1) as client:
        await client.parts.join("pi")
        await client.ask("POST", "/v1/workloads", WORK)
        assert await call(kind(client.path), *words) == Exit.DONE
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == shown


async def test_the_audit_log_is_shown_before_its_chain_is_checked(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    async with crowded(tmp_path, 1) as client:
        admin = Counted(client.path)
        assert await call(admin, "audit", "--limit", "1") == Exit.DONE
        printed = capsys.readouterr()
        assert "init-cluster" in printed.out
        assert printed.err == "the audit log is intact\n"
        assert await call(admin, "audit", "--limit", "1", "-o", "json") == Exit.DONE
    assert set(json.loads(capsys.readouterr().out)) == {"apiVersion", "items", "intact", "broken"}


async def test_the_audit_log_is_exported_page_by_page_to_its_first_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(audit, "_PAGE", 3)
    async with api(tmp_path, planning=False) as client:
        for number in range(7):
            await client.parts.join(f"pi-{number}")
        admin = Counted(client.path)

        async def exported(*words: str) -> list[int]:
            assert await call(admin, "audit", "-o", "jsonl", *words) == Exit.DONE
            return [json.loads(line)["sequence"] for line in capsys.readouterr().out.splitlines()]

        everything = await exported("--all")
        assert everything == list(range(len(everything), 0, -1))
        assert max(admin.items) == 3
        assert set(await exported()) < set(everything)
        assert await exported("--all", "--limit", "4") == everything[:4]


def test_columns_of_later_rows_are_where_they_were(capsys: pytest.CaptureFixture[str]) -> None:
    columns = listing._Columns(Renderer(color=False))
    columns.put(["NAME", "STATE"], [["long-name", "ready"]])
    columns.put(["NAME", "STATE"], [["a", "ready"], ["longer-than-all", "down"]])
    columns.put(["NAME", "STATE"], [["b", "down"]])
    assert capsys.readouterr().out.splitlines() == [
        "NAME       STATE",
        "long-name  ready",
        "a                ready",
        "longer-than-all  down",
        "b                down",
    ]
