"""What services of a Compose file mount becomes volumes, folders and files of ours."""

from __future__ import annotations

from swarmlet.manifests.compose.storage.mounts import LentPath, NoPaths
from swarmlet.manifests.compose.to_deploy_file import convert
from swarmlet.manifests.document import read
from swarmlet.manifests.files import PathKind
from swarmlet.manifests.values import parts_of
from swarmlet.model.spec import Listing

#: What is there on this machine.
HERE = {
    "./app.conf": PathKind.FILE,
    "/srv/app/app.conf": PathKind.FILE,
    "./conf": PathKind.FOLDER,
    "./empty": PathKind.EMPTY,
    "./large": PathKind.FOLDER,
}

ACCESS = {"access": {"mode": str(0o644), "uid": "0", "gid": "0"}}
LISTING = {"listing": {"digest": "0" * 64, "size": "1"}}

#: What devices lend.
LENT = {"/srv/films": LentPath("films", read_only=True), "/home/ana/papers": LentPath("papers")}


class Machine(NoPaths):
    def kind(self, path: str) -> PathKind:
        return HERE.get(path, PathKind.MISSING)

    def real(self, path: str) -> str:
        return self.whole(path)

    def volumes_of_others(self, app: str) -> set[str]:
        return {"shop_old"}

    def listing(self, path: str) -> Listing:
        return Listing("0" * 64, 1)

    def trouble(self, path: str) -> str:
        return "it is too large" if path == "./large" else ""

    def whole(self, path: str) -> str:
        return path.replace("~", "/home/ana")

    def lent(self, app: str, path: str, name: str = "") -> LentPath | None:
        return LENT.get(path)


def read_all(text: str) -> tuple[dict[str, dict[str, object]], list[str], list[str]]:
    """Return volumes and files of each service, what is lost, and what is refused."""
    root, faults = read(text.encode())
    assert not faults
    found, lost, refused, *_ = convert(root, {}, lambda *_: {}, "shop", paths=Machine())
    workloads = {
        name: {
            key: plain(value)
            for key, value in parts_of(fields).items()
            if key in {"volumes", "files", "folders"}
        }
        for name, fields in parts_of(parts_of(found)["workloads"]).items()
    }
    said = [[f"{notice.path} {notice.text}" for notice in part] for part in (lost, refused)]
    return workloads, said[0], said[1]


def plain(value: object) -> object:
    """Return a value of a file without its places."""
    content = getattr(value, "content", value)
    if isinstance(content, dict):
        return {name: plain(item) for name, item in content.items()}
    return [plain(item) for item in content] if isinstance(content, list) else content


def one(*volumes: str) -> tuple[dict[str, object], list[str], list[str]]:
    """Return what becomes of the volumes of one service."""
    listed = "".join(f"\n      - {volume}" for volume in volumes)
    workloads, lost, refused = read_all(f"services:\n  web:\n    image: web\n    volumes:{listed}\n")
    return workloads["web"], lost, refused


def test_a_folder_that_is_not_there_yet_is_a_volume_named_after_it() -> None:
    web, lost, refused = one(
        "./data:/data", "{type: bind, source: db/data, target: /db}", "~/x:/x", "/srv/x:/y"
    )
    assert web["volumes"] == [
        {"name": "data", "path": "/data"},
        {"name": "db-data", "path": "/db"},
        {"name": "x", "path": "/x", "host_path": "/home/ana/x"},
        {"name": "srv-x", "path": "/y", "host_path": "/srv/x"},
    ]
    assert not refused
    (told,) = lost
    assert told.startswith(
        "services.web.volumes[2] and other mounts start as empty volumes that other apps cannot see"
    )
    assert "swarmlet share /home/ana/x /srv/x  on the app's node" in told


def test_two_folders_never_become_one_volume() -> None:
    web, _, refused = one("data:/named", "./data:/data", "~/data:/home")
    names = [volume["name"] for volume in web["volumes"]]
    assert names[0] == "data"
    assert len({*names}) == 3
    assert all(name.startswith("data") for name in names)
    assert not refused


def test_files_and_folders_to_read_that_are_there_are_brought() -> None:
    web, lost, refused = one(
        "./app.conf:/etc/app.conf:ro", "/srv/app/app.conf:/etc/b:ro", "./conf/:/conf/:ro"
    )
    assert web == {
        "files": {
            "/etc/app.conf": {"file": "./app.conf"} | ACCESS,
            "/etc/b": {"file": "/srv/app/app.conf"} | ACCESS,
            "/conf": {"file": "./conf"} | ACCESS | LISTING,
        }
    }
    assert not lost + refused


def test_files_lie_beside_configs() -> None:
    workloads, _, refused = read_all("""
services:
  web: {image: web, volumes: ["./app.conf:/a:ro"], configs: [{source: b, target: /b}]}
configs: {b: {content: hi}}
""")
    assert workloads["web"] == {"files": {"/a": {"file": "./app.conf"} | ACCESS, "/b": {"content": "hi"}}}
    assert not refused


def test_a_folder_that_cannot_be_brought_is_refused_with_the_reason() -> None:
    for entry in ("./large:/large", "./large:/large:ro"):
        assert one(entry) == ({}, [], ["services.web.volumes[0] it is too large"])


def test_a_file_that_is_missing_is_named_before_anything_starts() -> None:
    _, _, (told,) = one("./nginx.conf:/etc/nginx/nginx.conf")
    assert "there is no file ./nginx.conf next to the Compose file: create it first" in told
    _, _, (told,) = one("/opt/app/cert.p12:/cert.p12:ro")
    assert "there is no file /opt/app/cert.p12 on this machine: create it, and deploy will upload it" in told


def test_folders_to_read_that_are_missing_are_empty_with_one_warning() -> None:
    web, (told,), refused = one("./site:/site:ro")
    assert web["volumes"] == [{"name": "site", "path": "/site", "read_only": "true"}]
    assert (
        told
        == "services.web.volumes[0] is empty: ./site does not exist on this machine, or contains no files"
    )
    assert not refused
    _, (told,), refused = one("./site:/site:ro", "./more:/more:ro", "./data:/data")
    assert told == (
        "services.web.volumes[0] and other mounts are empty: ./site, ./more do not exist on this machine, "
        "or contain no files"
    )
    assert not refused


def test_a_folder_to_write_to_becomes_a_volume_that_follows_it() -> None:
    volumes = [
        {"name": name, "path": f"/{name}", "initial": f"./{name}"} | LISTING for name in ("conf", "empty")
    ]
    assert one("./conf:/conf", "./empty:/empty") == ({"volumes": volumes}, [], [])


def test_volumes_from_brings_the_mounts_of_another_service() -> None:
    text = """
services:
  reader: {image: a, volumes_from: ["web:ro"], volumes: [/own]}
  web: {image: a, volumes: ["data:/data", /cache, "more:/own"]}
"""
    workloads, _, refused = read_all(text)
    taken = [
        {"name": name, "path": f"/{name}", "of": "web", "read_only": "true"} for name in ("data", "cache")
    ]
    assert (workloads["reader"]["volumes"], refused) == ([{"name": "own", "path": "/own"}, *taken], [])
    for wrong in ("container:web", "nobody", "reader"):
        (refusal,) = read_all(text.replace("web:ro", wrong))[2]
        assert refusal.startswith(
            (
                "services.reader.volumes_from[0] the entry must ",
                "services.reader.volumes_from[0] volumes_from ",
            )
        )


def test_services_share_the_volume_of_the_first_that_names_it() -> None:
    workloads, lost, refused = read_all("""
services:
  writer: {image: w, volumes: ["book:/book", "./conf:/conf", /own]}
  reader: {image: r, volumes: ["book:/book:ro", "./conf:/c:ro", /own]}
volumes: {book: }
""")
    assert workloads["writer"]["volumes"] == [
        {"name": "book", "path": "/book"},
        {"name": "conf", "path": "/conf", "initial": "./conf"} | LISTING,
        {"name": "own", "path": "/own"},
    ]
    assert workloads["reader"]["volumes"] == [
        {"name": "book", "path": "/book", "of": "writer", "read_only": "true"},
        {"name": "conf", "path": "/c", "of": "writer", "read_only": "true"},
        {"name": "own", "path": "/own"},
    ]
    assert not lost
    assert not refused


def test_volumes_of_elsewhere_begin_empty_and_drivers_are_not_kept() -> None:
    text = """
services: {db: {image: d, volumes: ["DB_data:/data", {type: volume, source: more, target: /more}]}}
volumes: {DB_data: {external: true}, more: {driver: nfs}, plain: }
"""
    workloads, lost, refused = read_all(text)
    assert [volume["name"] for volume in workloads["db"]["volumes"]] == ["db_data", "more"]
    assert [line.split()[0] for line in lost] == ["volumes.DB_data", "volumes.more.driver"]
    assert not refused


def test_a_folder_that_a_device_lends_is_asked_for_by_its_name() -> None:
    web, lost, refused = one("/srv/films:/films:ro", "~/papers/:/papers", "./data:/data")
    assert web == {
        "folders": [
            {"name": "films", "path": "/films", "read_only": "true"},
            {"name": "papers", "path": "/papers"},
        ],
        "volumes": [{"name": "data", "path": "/data"}],
    }
    assert not lost + refused
    _, _, (told,) = one("/srv/films:/films")
    assert "the host folder /srv/films is shared read-only: add :ro" in told


def test_a_folder_to_read_that_nobody_lends_is_refused_with_the_setting_that_lends_it() -> None:
    _, lost, (told,) = one("~/My Films:/films:ro")
    assert (
        "no node shares the host folder /home/ana/My Films. Run  swarmlet share '/home/ana/My Films:ro'  on"
        in told
    )
    assert not lost


def test_paths_of_the_device_itself_are_left_out_or_refused_with_what_takes_their_place() -> None:
    left_out = ["/etc/localtime:/etc/localtime:ro", "/run/udev:/run/udev:ro"]
    web, lost, refused = one(*left_out, "/lib/modules:/lib/modules:ro")
    assert (web, len(lost), refused) == ({}, 0, [])
    closed = {
        "/var/run/docker.sock:/var/run/docker.sock:ro": "stratoswarm ui",
        "/run/user/1000/docker.sock:/s": "stratoswarm ui",
        "/:/rootfs:ro": "stratoswarm top",
        "/sys:/sys:ro": "stratoswarm top",
        "/dev:/dev": "devices",
        "/var/run/dbus:/run/dbus": "privileged apps",
        "/var/run:/var/run:ro": "stratoswarm ui",
        "/var/lib/docker/containers:/logs:ro": "stratoswarm logs",
    }
    for entry, instead in closed.items():
        _, lost, (told,) = one(entry)
        assert instead in told
        assert not lost


def apart(writer: str, reader: str) -> list[str]:
    """Return the notices about folders inside others, for two services with these volumes."""
    text = f"services:\n  w: {{image: w, volumes: [{writer}]}}\n  r: {{image: r, volumes: [{reader}]}}\n"
    _, lost, refused = read_all(text)
    assert not refused
    return [notice for notice in lost if "stored separately" in notice]


def test_a_service_gets_the_paths_that_others_mount_inside_its_folder() -> None:
    text = "services: {w: {image: w, volumes: [./data:/d]}, r: {image: r, volumes: ['./data/media:/m:ro']}}"
    workloads, lost, refused = read_all(text)
    assert workloads["w"]["volumes"] == [
        {"name": "data", "path": "/d"},
        {"name": "data-media", "path": "/d/media"},
    ]
    assert workloads["r"]["volumes"] == [{"name": "data-media", "path": "/m", "of": "w", "read_only": "true"}]
    assert not lost + refused
    assert not apart("/srv/d:/d, /srv/d/x:/x", "")
    assert not apart("./data:/data, ./data/x:/data/x", "./data:/data")
    assert not apart("./a:/a", "./a/b:/b, ./a/b/c:/c")


def test_a_path_that_cannot_be_mounted_inside_a_folder_is_said_to_be_apart() -> None:
    assert "from /home/ana/papers of w" in apart("/home/ana/papers:/p", "~/papers/new:/n")[0]
    assert apart("./data:/data, ./data/x:/x", "./data:/data:ro")
    assert apart("./data:/data, other:/data/x", "./data/x:/x")


def test_folders_that_miss_nothing_of_each_other_get_no_notice() -> None:
    assert not apart("./data:/data", "./database:/d, ./data:/m")
    assert not apart("./data:/data, ./data/x:/data/x/", "./data/x:/x")
    assert not apart("./conf:/c:ro", "./conf/x:/x:ro")
    assert not apart("./conf:/conf:ro", "./app.conf:/conf/app.conf")


def test_a_fixed_name_that_another_application_may_mean_is_said_not_to_be_shared() -> None:
    def said(volume: str) -> str:
        return "".join(
            read_all(f"services:\n  w: {{image: w, volumes: [v:/v]}}\nvolumes:\n  v: {volume}\n")[1]
        )

    assert "volumes.v.name does not share media with other apps" in said("{name: media}")
    assert said("{name: shop_old}")
    assert said("{name: workshop}")
    assert not said("{name: shop_data}")
    assert "does not share" not in said("{name: media, external: true}")


def test_a_folder_that_has_to_be_there_is_refused_when_it_is_not() -> None:
    entry = "{type: bind, source: %s, target: /d, bind: {create_host_path: false}}"
    for source in ("./data", "/srv/data"):
        assert f"{source} does not exist on this machine" in one(entry % source)[2][0]
    for source in ("./conf", "./empty", "/home/ana/papers"):
        assert not one(entry % source)[2]


def test_nocopy_is_said_not_to_be_kept() -> None:
    for entry in ("v:/v:ro,nocopy", "{type: volume, source: v, target: /v, volume: {nocopy: true}}"):
        assert "in spite of  nocopy" in one(entry)[1][0]
