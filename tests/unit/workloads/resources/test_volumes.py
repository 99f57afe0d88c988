"""What stays on a node when its replicas are gone."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest
from msgspec import UNSET, UnsetType

from swarmlet.clock import SystemClock
from swarmlet.errors import SwarmletError, error
from swarmlet.model.spec import File, Mode, Volume
from swarmlet.model.volumes import Kept
from swarmlet.model.workload import Kind, Resources
from swarmlet.workloads.driver_protocol import Job, NotYetError
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.volume_notes import Notes
from swarmlet.workloads.resources.volumes import Volumes
from tests.unit.workloads.samples import assignment

DATA = (Volume("data", "/data", size_mb=1),)


class Engine:
    """An engine's volumes, of which each holds a thousand bytes."""

    def __init__(self) -> None:
        self.there: set[str] = set()

    async def has(self, name: str) -> bool:
        return name in self.there

    async def inherit(self, keys, _node_uids):
        return {key: name for key in keys if (name := "-".join(map(str, key))) in self.there}

    async def find(self, key) -> str:
        return (await self.inherit([key], ())).get(key, "")

    async def make(self, key, called: str) -> str:
        name = called or "-".join(map(str, key))
        self.there.add(name)
        return name

    async def remove(self, name: str) -> None:
        self.there.discard(name)

    async def sizes(self, names):
        return dict.fromkeys(names, 1000)


def job(name: str = "w.0.1", **fields) -> Job:
    return Job(assignment(name, **{"volumes": DATA, **fields}), Resources())


async def test_a_later_assignment_of_a_replica_has_what_the_one_before_it_wrote(tmp_path) -> None:
    root = tmp_path / "volumes" / "cluster"
    here = Volumes(root, SystemClock())
    (place,) = (await here.grant(job())).places
    assert (place.target, place.writable) == ("data", True)
    Path(place.source, "file").write_text("kept")
    await here.take_back("w.0.1")
    later = Volumes(root, SystemClock())  # of the next agent
    (again,) = (await later.grant(job("other.0.1", workload="other"))).places
    assert Path(again.source, "file").read_text() == "kept"
    (second,) = (await later.grant(job("w.1.1", replica=1))).places
    assert not [*Path(second.source).iterdir()]
    assert [one.key for one in later.kept()] == [("w", 0, "data"), ("w", 1, "data")]
    assert not Volumes(tmp_path / "volumes" / "other", SystemClock()).kept()


async def test_what_runs_on_every_node_finds_its_own_whatever_its_number_is_there(tmp_path) -> None:
    here = Volumes(tmp_path / "volumes", SystemClock())
    first = await here.grant(job(mode=Mode.DAEMON, replica=3))
    await here.take_back("w.0.1")
    assert await here.grant(job(mode=Mode.DAEMON, replica=7)) == first


async def test_who_writes_too_much_into_one_is_told_and_its_data_stays(tmp_path) -> None:
    here = Volumes(tmp_path / "volumes", SystemClock())
    (place,) = (await here.grant(job())).places
    here.usage()
    assert (here.limited, list(here.too_full())) == (True, [])
    Path(place.source, "file").write_bytes(bytes(1_500_000))
    assert here.usage()["w.0.1"] >= 1_500_000
    assert here.left() < 0
    (full,) = here.too_full()
    assert full.assignment_id == "w.0.1"
    assert "size limit: 1.5 MB of 1 MB" in full.why
    await here.take_back("w.0.1")
    assert not here.limited
    assert list(here.usage()) == ["volume w.0.data"]


async def test_only_one_that_nobody_has_can_be_removed(tmp_path) -> None:
    here = Volumes(tmp_path / "volumes", SystemClock())
    (place,) = (await here.grant(job())).places
    with pytest.raises(SwarmletError, match="SWL-592"):
        await here.remove(("w", 0, "data"))
    await here.take_back("w.0.1")
    await here.remove(("w", 0, "data"))
    assert not Path(place.source).exists()
    with pytest.raises(SwarmletError, match="SWL-591"):
        await here.remove(("w", 0, "data"))


async def test_containers_have_volumes_of_their_engine(tmp_path) -> None:
    engine = Engine()
    root = tmp_path / "volumes"
    here = Volumes(root, SystemClock(), lambda: engine)
    (place,) = (await here.grant(job(kind=Kind.CONTAINER, image="i"))).places
    assert (place.source, place.target) == ("w-0-data", "/data")
    await here.count_engine()
    assert here.kept()[0].size == 1000
    later = Volumes(root, SystemClock(), lambda: engine)
    assert (await later.grant(job(kind=Kind.CONTAINER, image="i"))).places == (place,)
    await later.take_back("w.0.1")
    await later.remove(("w", 0, "data"))
    assert not engine.there


async def test_what_an_image_declares_is_kept_under_a_name_made_from_its_path(tmp_path) -> None:
    engine = Engine()
    here = Volumes(tmp_path, SystemClock(), lambda: engine)
    work = job(kind=Kind.CONTAINER, image="i", scratch=("/cache",))._replace(
        declared=("/data", "/cache/", "/var/lib/db", "/var-lib/db", "/data/")
    )
    grant = await here.grant(work)
    names = [name for _, _, name in (kept.key for kept in here.kept())]
    assert names == ["data", "var-lib-db", "var-lib-db-b90499"]
    assert [place.target for place in grant.places] == ["/data", "/var-lib/db", "/var/lib/db"]
    later = Volumes(tmp_path, SystemClock(), lambda: engine)  # of an agent that finds the container
    await later.recall(work._replace(declared=()), grant.labels)
    with pytest.raises(SwarmletError, match="SWL-592"):
        await later.remove(("w", 0, "var-lib-db"))
    await later.take_back("w.0.1")
    await later.remove(("w", 0, "var-lib-db"))


async def test_a_volume_stays_with_the_user_that_had_it_before_containers_began_as_root(tmp_path) -> None:
    here = Volumes(tmp_path, SystemClock())

    async def held(volumes: Volumes) -> bool:
        (place,) = (await volumes.grant(job())).places
        return place.held

    assert not await held(here), "a new one belongs to nobody yet"
    here.hold("w.0.1", job().assignment.spec.name, held=True)
    assert await held(here)
    assert await held(Volumes(tmp_path, SystemClock())), "the next agent knows it"
    here.hold("w.0.1", job().assignment.spec.name, held=False)
    assert not await held(Volumes(tmp_path, SystemClock()))
    (tmp_path / "w.0.data" / "about").write_text('{"used_ms":5}')  # as an agent before this wrote it
    assert await held(Volumes(tmp_path, SystemClock()))


# ---- shared volumes, and those that begin with a folder


FOLDER = File(".", "d" * 64, 10, unpack=True)


class FilledEngine(Engine):
    """An engine that says what was put into its volumes."""

    def __init__(self) -> None:
        super().__init__()
        self.begun: list[str] = []
        self.fails = False

    def name_of(self, key) -> str:
        return "-".join(map(str, key))

    async def has(self, name: str) -> bool:
        return name in self.there

    async def renew(self, key, name: str) -> None:
        self.begun.append("renewed")

    async def fill(self, name: str, folder: File, image: str, owner: str) -> None:
        assert folder == FOLDER
        self.begun.append(f"filled for {owner}")
        if self.fails:
            raise error("SWL-503", detail="it went away")


def sharing(
    name: str, of: str | UnsetType = UNSET, initial: File | UnsetType = FOLDER, *, read_only: bool = False
) -> Job:
    volumes = (Volume("book", "/book", of=of, initial=initial, read_only=read_only),)
    return job(f"{name}.0.1", workload=name, title=name, volumes=volumes, image="x")


async def started(here: Volumes, asked: Job, owner: str = "1:1") -> None:
    """Do what a driver does before a container starts."""
    for place in (await here.grant(asked)).places:
        if place.begin is not None:
            await place.begin("image", owner)


async def test_a_volume_of_another_workload_is_one_and_nobody_removes_it_while_either_uses_it(
    tmp_path,
) -> None:
    here = Volumes(tmp_path / "volumes", SystemClock(), FilledEngine)
    await started(here, sharing("writer"))
    await started(here, sharing("reader", of="writer"))
    (kept,) = here.kept()
    assert kept.key == ("writer", 0, "book")
    for name in ("writer.0.1", "reader.0.1"):
        with pytest.raises(SwarmletError, match="book"):
            await here.remove(kept.key)
        await here.take_back(name)
    await here.remove(kept.key)
    assert not here.kept()


async def test_a_new_volume_gets_its_folder_once_and_an_interrupted_copy_begins_anew(tmp_path) -> None:
    engine = FilledEngine()
    engine.fails = True
    with pytest.raises(SwarmletError):
        await started(Volumes(tmp_path / "volumes", SystemClock(), lambda: engine), sharing("writer"))
    engine.fails = False
    for _ in range(2):  # the next agent, and the one after it
        here = Volumes(tmp_path / "volumes", SystemClock(), lambda: engine)
        await started(here, sharing("writer"))
        await started(here, sharing("reader", of="writer"))
    assert engine.begun == ["renewed", "filled for 1:1"] * 2


async def test_the_first_who_may_write_gets_the_files_of_a_volume_that_others_read_before(tmp_path) -> None:
    engine = FilledEngine()
    for _ in range(2):
        here = Volumes(tmp_path / "volumes", SystemClock(), lambda: engine)
        await started(here, sharing("reader", of="writer", read_only=True), "2:2")
    await started(here, sharing("writer"), "1:1")
    await started(here, sharing("other", of="writer"), "3:3")
    assert engine.begun == ["renewed", "filled for 2:2", "filled for 1:1"]


async def test_a_volume_that_was_there_before_keeps_what_is_in_it(tmp_path) -> None:
    engine = FilledEngine()
    here = Volumes(tmp_path / "volumes", SystemClock(), lambda: engine)
    await started(here, sharing("writer", initial=UNSET))
    await started(here, sharing("writer"))
    lost = Volumes(tmp_path / "other", SystemClock(), lambda: engine)  # only the engine knows of the volume
    await started(lost, sharing("writer"))
    assert not engine.begun


@pytest.mark.parametrize("deleted", ["volumes", "volumes/cluster/w.0.data", "volumes/cluster/w.0.data/data"])
@pytest.mark.parametrize("restarts", [True, False])
async def test_a_deleted_volume_is_not_made_anew_until_it_is_removed(tmp_path, deleted, restarts) -> None:
    root = tmp_path / "volumes" / "cluster"
    here = Volumes(root, SystemClock())
    await here.grant(job())
    await here.take_back("w.0.1")
    shutil.rmtree(tmp_path / deleted)
    here = Volumes(root, SystemClock()) if restarts else here
    with pytest.raises(NotYetError, match="SWL-589: the volume w/data"):
        await here.grant(job())
    assert ([one.lost for one in here.kept()], here.stored(("w", 0, "data"))) == ([True], None)
    await here.remove(("w", 0, "data"))
    assert not Volumes(root, SystemClock()).kept()
    assert (await here.grant(job())).places


@pytest.mark.parametrize(
    ("files", "age_s", "is_lost"),
    [((), -9, True), (("back",), -9, False), ((), 9, False)],
    ids=["anew", "filled", "copy"],
)
async def test_an_empty_directory_in_place_of_a_volume_is_a_loss(tmp_path, files, age_s, is_lost) -> None:
    root = tmp_path / "volumes" / "cluster"
    here = Volumes(root, SystemClock())
    data = Path((await here.grant(job())).places[0].source)
    if "user.swarmlet.volume" not in os.listxattr(data):
        pytest.skip("this file system has no extended attributes")
    changed_s = here.kept()[0].used_ms / 1000 - age_s
    os.utime(data, (changed_s, changed_s))
    assert not Volumes(root, SystemClock()).kept()[0].lost, "its program may empty it"
    data.rmdir()
    data.mkdir()
    for name in files:
        (data / name).touch()
    os.utime(data, (changed_s, changed_s))
    assert Volumes(root, SystemClock()).kept()[0].lost == is_lost


async def test_volumes_on_a_disk_that_is_mounted_late_are_there_again(tmp_path) -> None:
    root = tmp_path / "volumes" / "cluster"
    await Volumes(root, SystemClock()).grant(job())
    shutil.rmtree(tmp_path / "volumes-known")  # as an agent of 0.1.0 left them
    assert Volumes(root, SystemClock()).kept()
    root.parent.rename(tmp_path / "disk")
    here = Volumes(root, SystemClock())
    assert [one.lost for one in here.kept()] == [True]
    (tmp_path / "disk").rename(root.parent)
    await here.check(engine=False)
    assert [one.lost for one in here.kept()] == [False]


async def test_a_volume_that_the_engine_has_pruned_is_lost(tmp_path) -> None:
    engine = Engine()
    here = Volumes(tmp_path / "volumes" / "cluster", SystemClock(), lambda: engine)
    container = job(kind=Kind.CONTAINER, image="db:1")
    await here.grant(container)
    await here.measure()
    engine.there.clear()
    await here.measure()
    assert [(one.lost, one.size) for one in here.kept()] == [(True, 1000)]
    assert here.engine_name(("w", 0, "data")) == "w-0-data", "a restore must not write under this name"
    with pytest.raises(NotYetError):
        await here.grant(container)
    assert not engine.there


@pytest.mark.parametrize("kind", [Kind.PROCESS, Kind.CONTAINER])
async def test_a_volume_that_a_restored_node_expects_is_lost_unless_its_engine_has_it(tmp_path, kind) -> None:
    root, engine = tmp_path / "volumes" / "cluster", Engine()
    Notes(root).expect([Kept("w", 0, "data", used_ms=5, backed_up_ms=7)])
    here = Volumes(root, SystemClock(), (lambda: engine) if kind.needs_engine else None)
    with pytest.raises(NotYetError, match="SWL-589"):
        await here.grant(job(kind=kind))
    assert (here.kept(), engine.there) == ((Kept("w", 0, "data", 5, 0, 7, lost=True),), set())
    engine.there.add("w-0-data")
    unfinished_copies.note_spare(str(tmp_path), "w-0-data")  # a restore is writing it
    await here.check(engine=False)
    assert [one.lost for one in here.kept()] == [True]
    unfinished_copies.forget_spare(str(tmp_path), "w-0-data")
    await here.check(engine=False)
    assert [(one.lost, one.backed_up_ms) for one in here.kept()] == [(not kind.needs_engine, 7)]


@pytest.mark.parametrize("is_container", [True, False])
async def test_a_volume_is_refused_to_the_other_kind_of_workload(tmp_path, is_container: bool) -> None:
    here = Volumes(tmp_path / "volumes" / "cluster", SystemClock(), Engine)
    first, second = ({"image": "img"}, {}) if is_container else ({}, {"image": "img"})
    (place,) = (await here.grant(job(**first))).places
    if not is_container:
        Path(place.source, "db").write_text("data")
    with pytest.raises(SwarmletError, match="holds the data of a"):
        await here.grant(job("w.0.2", **second))
