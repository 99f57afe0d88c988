"""Who a container runs as and where it may write, by images of the shapes that people run."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Generator, Mapping
from types import MappingProxyType

import pytest

from swarmlet.workloads.containers.images import inspection
from swarmlet.workloads.containers.images.inspection import read_places
from swarmlet.workloads.containers.images.user_and_paths import Folder, Places, keep_run_of_image, unseen

#: What every image made of Debian has below /var.
DEBIAN = {
    "/var/backups/": (0, 0), "/var/cache/apt/archives/partial/": (42, 0), "/var/mail/": (0, 8),
    "/var/cache/debconf/config.dat": (0, 0), "/var/lib/dpkg/status": (0, 0), "/var/lib/misc/": (0, 0),
    "/var/log/dpkg.log": (0, 0), "/var/run": (0, 0), "/run/lock/": (0, 0),
}  # fmt: skip
PASSWD = b"root:x:0:0::/root:/bin/sh\nodd\nserver:x:999:1000::/data:/bin/sh\n"
NOBODY = "65534:65534"
#: What an image without ``/tmp`` gets.
SHARED = Folder("/tmp", 0o1777)


def seen(  # noqa: PLR0917 - what an image has
    files: Mapping[str, tuple[int, int]],
    user: str = "",
    volumes: tuple[str, ...] = (),
    passwd: bytes = PASSWD,
    directory: str = "",
    modes: Mapping[str, int] = MappingProxyType({}),
) -> Places:
    """Look into an image with these files, whose directories end in a slash; the values are their owners."""

    def fetch(path: str) -> Generator[bytes] | None:
        if path == "/etc/passwd":
            return parts({"passwd": passwd}, {})
        below = {name: owner for name, owner in files.items() if f"{name}/".startswith(f"{path}/")}
        above = path.rpartition("/")[0]
        around = {f"{path}/": files.get(f"{path}/", (0, 0))}
        inside = {name.removeprefix(above).lstrip("/"): owner for name, owner in (around | below).items()}
        of_inside = {name.removeprefix(above).lstrip("/"): mode for name, mode in modes.items()}
        return parts(dict.fromkeys(inside, b"x"), inside, of_inside) if below else None

    return read_places(fetch, user, volumes, directory)


def parts(
    files: Mapping[str, bytes],
    owners: Mapping[str, tuple[int, int]],
    modes: Mapping[str, int] = MappingProxyType({}),
) -> Generator[bytes]:
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w") as archive:
        for name, data in files.items():
            one = tarfile.TarInfo(name.rstrip("/"))
            one.uid, one.gid = owners.get(name, (0, 0))
            is_directory = name.endswith("/")
            one.type, one.mode = (tarfile.DIRTYPE, 0o755) if is_directory else (tarfile.REGTYPE, 0o644)
            one.mode = modes.get(name, one.mode)
            one.size = 0 if is_directory else len(data)
            archive.addfile(one, None if is_directory else io.BytesIO(data))
    whole = made.getvalue()
    yield from (whole[at : at + 700] for at in range(0, len(whole), 700))


def test_a_server_finds_room_where_its_image_has_empty_directories() -> None:
    nginx = DEBIAN | {"/var/cache/nginx/": (101, 0), "/var/log/nginx/access.log": (0, 0)}
    found = seen(nginx)
    assert found[:3] == (NOBODY, NOBODY, ("/run/lock", "/var/cache/nginx"))
    assert found.run == ("/run", "/run/lock"), "on its own disk it has the rest"
    assert found.given == (Folder("/var/cache/nginx", 0o755), SHARED)


def test_a_program_finds_room_beside_it_where_that_was_left() -> None:
    home = "/usr/local/tomcat"
    files = {
        f"{home}/{name}": (0, 0) for name in ("", "bin/run", "lib/", "lib/deep/a", "logs/", "temp/", "x")
    }
    found = seen(DEBIAN | files, directory=f"{home}/")
    assert found.memory == ("/run/lock", f"{home}/logs", f"{home}/temp")
    assert seen({"/work/": (0, 0)}, directory="/work").memory == ("/work",)
    assert seen({"/data/": (999, 999)}, volumes=("/data",), directory="/data").memory == ()


def test_an_image_that_begins_as_root_runs_as_the_owner_of_its_volume() -> None:
    postgres = {"/var/lib/postgresql/data/": (999, 1000), "/var/lib/postgresql/": (999, 1000)}
    redis = {"/data/": (999, 1000)}
    for files, volume in ((redis, "/data"), (postgres, "/var/lib/postgresql/data")):
        found = seen(DEBIAN | files, "root", (volume,))
        assert (found.user, found.owner) == ("999:1000", "999:1000")
        assert volume not in found.memory, "it stays a volume, on the disk"


def test_a_volume_that_its_user_cannot_write_to_is_in_memory() -> None:
    assert seen({"/files/": (0, 0)}, "", ("/files/",))[:3] == (NOBODY, NOBODY, ("/files",))
    found = seen({"/files/": (5, 5)}, "server", ("/files",))
    assert found[:3] == ("server", "999:1000", ("/files",))
    assert found.given == (Folder("/files", 0o755), SHARED), (
        "where it can write to its disk, it owns it there"
    )


def test_an_image_with_a_user_of_its_own_keeps_it_and_gets_only_what_that_one_owns() -> None:
    files = DEBIAN | {
        "/var/lib/grafana/plugins/": (999, 0),
        "/var/lib/grafana/": (999, 0),
        "/var/lib/x/": (0, 0),
    }
    for user, owner in (
        ("server", "999:1000"),
        ("999", "999:1000"),
        ("999:7", "999:7"),
        ("server:web", "999:1000"),
    ):
        found = seen(files, user)
        assert (found.user, found.owner) == (user, owner)
        assert found.memory == ("/run/lock", "/var/lib/grafana", "/var/lib/grafana/plugins")
        assert found.given == (SHARED,), "it may write to them anyway"


@pytest.mark.parametrize("more", [{}, {"/run/utmp": (0, 0)}])
def test_with_the_privileges_of_the_engine_directories_in_run_keep_their_owners(more) -> None:
    found = keep_run_of_image(seen({"/run/": (0, 0), "/run/sshd/": (0, 0), **more}, "server"))
    assert (found.run, found.given) == ((), (SHARED,))


def test_what_an_image_has_in_run_and_tmp_stays_visible() -> None:
    found = seen({"/run/": (0, 0), "/run/service/web": (0, 0), "/run/lock/": (0, 0)}, "server")
    assert found.run == ()
    assert found.given == (Folder("/run/lock", 0o755), SHARED, Folder("/run", 0o1777))
    assert seen({"/tmp/": (0, 0)}, "server").given == (SHARED,), "everybody may write there"
    assert seen({"/tmp/": (0, 0)}, "server", modes={"/tmp/": 0o1777}).given == ()


@pytest.mark.parametrize(
    "user",
    ["", "root", "0", "root:root", "0:0", "00", "+0", "-0", ":5", "root:1000", " root ", "0:\n", "toor"],
)
def test_nothing_runs_as_root(user: str) -> None:
    assert seen({}, user, passwd=PASSWD + b"toor:x:0:0::/:/bin/sh\n").user == NOBODY
    assert seen({"/v/": (0, 0)}, user, ("/v",), PASSWD + b"toor:x:0:0::/:/bin/sh\n").user == NOBODY
    if user != "toor":
        assert unseen(user).user == NOBODY


@pytest.mark.parametrize("user", ["1000", "nginx", "app:app", "rooted", "10", "01", "65534:65534"])
def test_an_image_that_names_someone_else_keeps_it(user: str) -> None:
    assert seen({}, user).user == unseen(user).user == user


def test_of_a_large_image_only_what_was_seen_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inspection, "MOST_BYTES", 1500)
    files = {f"/var/lib/{name}/": (0, 0) for name in "abcdef"}
    found = seen(files).memory
    assert found
    assert len(found) < len(files)
