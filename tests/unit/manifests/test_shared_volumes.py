"""Volumes that several workloads of an application use."""

from __future__ import annotations

from typing import Any

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.manifests.document import read
from swarmlet.manifests.shared_volumes import begun_before, with_owners
from swarmlet.model.spec import File, Volume
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import Kind, WorkloadSpec

FOLDER = File(".", "d" * 64, 10, unpack=True)
LATER = File(".", "e" * 64, 10, unpack=True)


def faults(workloads: str, app: str = "app: shop") -> list[str]:
    root, _ = read(f"{app}\nworkloads:\n{workloads}".encode())
    return [f"{fault.path} {fault.text}" for fault in parse_workloads(root)[1]]


def spec(name: str, *volumes: Volume, **fields: Any) -> WorkloadSpec:
    return WorkloadSpec(name=name, kind=Kind.CONTAINER, image="x", volumes=volumes, **fields)


def test_a_volume_of_another_workload_has_to_be_there_in_the_same_application() -> None:
    reader = "  reader: {image: r, volumes: [{name: book, path: /b, of: writer}]}\n"
    writer = "  writer: {image: w, volumes: ['book:/book']}\n"
    assert not faults(writer + reader)
    (alone,) = faults(writer + reader, "x-a: b")
    assert "workloads.reader.volumes[0]" in alone
    assert "add  app: NAME  at the top" in alone
    (nobody,) = faults(reader)
    assert "this file has no workload named writer" in nobody
    (other,) = faults(reader + "  writer: {image: w, volumes: ['page:/book']}\n")
    assert "writer does not define a volume book" in other
    (process,) = faults(reader + "  writer: {command: w, volumes: ['book:/book']}\n")
    assert "they cannot share volumes" in process


def test_processes_have_volumes_of_their_own_to_write_to() -> None:
    (told,) = faults("  writer: {command: w, volumes: ['book:/book:ro']}\n")
    assert "read_only of the volume book applies only to containers" in told


def test_everybody_who_shares_a_volume_knows_how_it_begins() -> None:
    own, used = Volume("book", "/book", 5, initial=FOLDER), Volume("book", "/b", of="writer", read_only=True)
    writer, reader, other = with_owners([
        spec("writer", own), spec("reader", used), spec("other", Volume("book", "/o")),
    ])  # fmt: skip
    assert writer.volumes == (replace(own, of="writer"),)
    assert reader.volumes == (replace(used, size_mb=5, initial=FOLDER),)
    assert other.volumes == (Volume("book", "/o"),)
    assert (
        key_of(writer, 0, writer.volumes[0]) == key_of(reader, 3, reader.volumes[0]) == ("writer", 0, "book")
    )


def test_who_had_a_shared_volume_keeps_it_when_the_file_names_another_first() -> None:
    before = [spec("writer", Volume("book", "/book"))]
    reader, writer = with_owners(
        [spec("reader", Volume("book", "/b")), spec("writer", Volume("book", "/book", of="reader"))], before
    )
    assert [volume.of for volume in (*reader.volumes, *writer.volumes)] == ["writer", "writer"]


def test_a_volume_that_has_begun_is_no_reason_for_an_update() -> None:
    before = spec("writer", Volume("book", "/book", initial=FOLDER), Volume("old", "/old"))
    after = spec(
        "writer", Volume("book", "/book", initial=LATER), Volume("old", "/old", initial=LATER),
        Volume("new", "/new", initial=LATER),
    )  # fmt: skip
    assert [volume.initial for volume in begun_before(before, after).volumes] == [FOLDER, UNSET, LATER]
