"""What a home server needs of its host: shared folders, privileged apps, and images that it builds."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers import identity
from tests.fakes.images import no_containers_left, remove_image, shell_image
from tests.integration import oracle
from tests.integration.harness import eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(240)]

STAY = "trap exit TERM; sleep 999 & wait"


@pytest.fixture
def image() -> Iterator[str]:
    with shell_image() as name:
        yield name


@pytest.fixture
def engine() -> Iterator[docker.APIClient]:
    with contextlib.closing(docker.APIClient(version="auto", timeout=60)) as client:
        yield client


@pytest.fixture
def home(home: Home, image: str, engine: docker.APIClient) -> Iterator[Home]:
    """The cluster of ``up``, of whose node the engine keeps nothing."""
    home.up()
    label = f"{identity.LABEL_NODE}={home.wait_state(home.own_node, 'ready')['node_uid']}"
    with no_containers_left(label):
        yield home
        home.stratoswarm("down")
    for volume in engine.volumes(filters={"label": label})["Volumes"] or ():
        engine.remove_volume(volume["Name"], force=True)


def on_node(home: Home, *words: str) -> subprocess.CompletedProcess[str]:
    return home.swarmlet(*words, STRATOSWARM_DATA_DIR=str(home.cluster_dir))


def printed(text: str, start: str) -> list[str]:
    """Return the words of the first command in a message that begins so."""
    return shlex.split(re.findall(rf"  ({start}.*?)(?:  |$)", text, re.MULTILINE)[0])


def project(home: Home, name: str, services: str) -> str:
    (folder := home.directory / name).mkdir(exist_ok=True)
    (folder / "compose.yaml").write_text(f"services:\n{services}")
    return str(folder)


def says(home: Home, name: str, text: str) -> None:
    eventually(lambda: text in home.stratoswarm("logs", name).stdout, f"{name} saying {text!r}")


@pytest.mark.parametrize("users", [1, 2])
def test_a_folder_that_is_shared_later_hides_no_data_and_no_app_gets_that_of_another(
    home: Home, image: str, tmp_path: Path, users: int
) -> None:
    def app(name: str) -> str:
        script = f"echo found $$(cat /config/log); echo {name} >> /config/log; {STAY}"
        usual = f"image: '{image}', user: '1000', volumes: ['{tmp_path}/srv/{name}/config:/config']"
        services = f'  {name}: {{{usual}, command: [sh, -c, "{script}"]}}\n'
        scanner = f'  {name}-scan: {{{usual}, command: [sh, -c, "{STAY}"]}}'
        return project(home, name, services + scanner * (users - 1))

    tv, music = app("tv"), app("music")
    first = home.stratoswarm("deploy", tv)
    assert on_node(home, *printed(first.stderr, "swarmlet share")[1:]).returncode == 0
    folder, switch = tmp_path / "srv/tv/config", ["deploy", *printed(first.stderr, "--use-shared")]

    kept = home.stratoswarm("deploy", tv)
    assert ("unchanged" in kept.stdout, "still uses its volume" in kept.stderr) == (True, True), kept.stderr
    (folder / "log").write_text("mine")
    refused = home.stratoswarm(*switch, tv)
    assert (refused.returncode, f"{folder} has log" in refused.stderr) == (2, True), refused.stderr
    assert {one.name: one.read_text() for one in folder.iterdir()} == {"log": "mine"}
    says(home, "tv", "found tv\n")
    as_it_is = home.stratoswarm(*switch, tv, *printed(refused.stderr, "--no-copy"), "--dry-run")
    assert (as_it_is.returncode, "is not copied" in as_it_is.stderr) == (0, True), as_it_is.stderr
    (folder / "log").unlink()
    if users == 2:
        home.stratoswarm_ok("stop", "--app", "tv")
        assert "still uses its volume" in home.stratoswarm("deploy", tv, "--dry-run").stderr
        home.stratoswarm_ok("rm", "tv")
        assert "still uses its volume" in home.stratoswarm("deploy", tv, "--dry-run").stderr, "and after  rm"
    switched = home.stratoswarm(*switch, tv)
    assert (switched.returncode, "is not copied" in switched.stderr) == (0, False), switched.stderr
    assert folder.stat().st_uid == 1000
    says(home, "tv", "found tv tv\n")
    eventually(lambda: (folder / "log").read_text() == "tv\n" * 3, "the third start")
    assert "unchanged" in home.stratoswarm_ok("deploy", tv)
    if users == 2:
        home.stratoswarm_ok("rm", "tv")
        again = home.stratoswarm("deploy", tv)
        assert (again.returncode, "volume" in again.stderr) == (0, False), "it continues with the folder"

    listed = on_node(home, "share", f"{tmp_path}/srv/music/config").stdout
    assert [line.split()[0] for line in listed.splitlines()[1:]] == ["config", "music-config"]
    (tmp_path / "srv/music/config").chmod(0o777)
    home.stratoswarm_ok("deploy", music)
    home.stratoswarm_ok("down")
    home.up()
    assert on_node(home, "share").stdout == listed

    assert on_node(home, "unshare", "config").returncode == 0
    assert "but no node shares that folder now" in home.stratoswarm("deploy", tv).stderr
    assert on_node(home, "share", f"config={tmp_path}/srv/music/config").returncode == 0
    home.stratoswarm("restart", "tv", "--detach")
    why = f", not {tmp_path}/srv/tv/config"
    eventually(lambda: why in home.stratoswarm("why", "tv").stdout, "tv waiting for its own folder")
    assert (tmp_path / "srv/music/config/log").read_text() == "music\n"


def test_no_change_of_the_file_moves_an_app_to_other_data_in_silence(
    home: Home, image: str, tmp_path: Path
) -> None:
    def app(name: str, source: object) -> str:
        usual = f'image: "{image}", command: [sh, -c, "{STAY}"], restart: always'
        return project(home, "r", f"  {name}: {{{usual}, volumes: ['{source}:/data']}}")

    def appended(name: str, word: str) -> str:
        return home.stratoswarm_ok(
            "exec", name, "--", "sh", "-c", f"echo {word} >> /data/db; xargs < /data/db"
        )

    moved, renamed = tmp_path / "srv/moved", tmp_path / "srv/renamed"
    home.stratoswarm_ok("deploy", app("one", "./data"))
    appended("one", "a")
    (home.directory / "r/data").mkdir()
    assert "earlier release" not in home.stratoswarm("deploy", app("one", "./data")).stderr
    assert (
        "lose access to its data in the volume data" in home.stratoswarm("deploy", app("one", moved)).stderr
    )
    assert on_node(home, "share", str(moved)).returncode == 0
    refused = home.stratoswarm("deploy", app("one", moved))
    assert (refused.returncode, "would hide the data in the volume data" in refused.stderr) == (2, True), (
        refused.stderr
    )
    home.stratoswarm_ok("deploy", app("one", moved), "--use-shared")
    assert appended("one", "b") == "a b\n"
    assert f"wrote to the host folder {moved}" in home.stratoswarm("update", "revert", "one").stderr
    assert (
        f"wrote to the host folder {moved}"
        in home.stratoswarm("deploy", app("one", "./data"), "--dry-run").stderr
    )
    home.stratoswarm_ok("rm", "r", "--volumes", "--yes")

    home.stratoswarm_ok("deploy", app("old", renamed))
    appended("old", "a")
    without = Path(app("old", renamed), "compose.yaml")
    without.write_text(without.read_text().replace(f"'{renamed}:/data'", ""))
    home.stratoswarm_ok("deploy", str(without))
    assert on_node(home, "share", str(renamed)).returncode == 0
    assert "would hide the data in the volume" in home.stratoswarm("deploy", app("old", renamed)).stderr
    home.stratoswarm_ok("deploy", app("new", renamed), "--use-shared")
    appended("new", "b")
    assert "still uses its volume" not in home.stratoswarm("deploy", app("new", renamed), "--prune").stderr
    home.stratoswarm_ok("rm", "r")
    home.stratoswarm_ok("deploy", app("newest", renamed))
    assert appended("newest", "c") == "a b c\n"


def test_paths_that_look_alike_keep_their_own_data(home: Home, image: str, tmp_path: Path) -> None:
    def app(*names: str) -> str:
        usual = f'image: "{image}", command: [sh, -c, "{STAY}"]'
        return project(
            home, "m", "".join(f"  {one}: {{{usual}, volumes: ['{paths[one]}:/config']}}\n" for one in names)
        )

    paths = {"a": tmp_path / "srv/a/config", "b": tmp_path / "srv/a-config", "c": tmp_path / "srv-a/config"}
    home.stratoswarm_ok("deploy", app("a", "b"))
    assert home.stratoswarm_ok("deploy", app("b", "a"), "--dry-run").count("unchanged") == 2
    assert "unchanged" in home.stratoswarm_ok("deploy", app("b"), "--dry-run")
    assert on_node(home, "share", *map(str, paths.values())).returncode == 0
    assert home.stratoswarm_ok("deploy", app("c", "b", "a"), "--dry-run").count("unchanged") == 2
    for name in "ab":
        home.stratoswarm_ok("exec", name, "--", "sh", "-c", f"echo {name} > /config/whose")
    home.stratoswarm_ok("deploy", app("c", "b", "a"), "--use-shared")
    assert [[one.read_text() for one in path.iterdir()] for path in paths.values()] == [["a\n"], ["b\n"], []]


def test_after_an_edit_no_path_gets_the_data_of_one_that_looks_alike(home: Home, image: str) -> None:
    def deploy(*mounts: str, options=()) -> subprocess.CompletedProcess[str]:
        service = f'image: "{image}", command: [sh, -c, "{STAY}"], volumes: {[*mounts]}'
        return home.stratoswarm("deploy", project(home, "e", f"  web: {{{service}}}"), *options)

    first = "/srv/nas/Фото:/a", "/srv/x-y/data:/b", "/srv/x/y-data:/c", "/srv/tv-shows:/d"
    deploy(*first)
    home.stratoswarm_ok("exec", "web", "--", "touch", "/a/A", "/b/B", "/c/C")
    assert "unchanged" in deploy(*first).stdout
    assert "would lose access to its data" in deploy("/srv/nas/Кино:/a", *first[1:]).stderr
    moved = "/srv/nas/Кино:/e", "/srv/x/y-data:/f", "/srv/tv/shows:/g"
    assert "does not get the data that the app had at /a" in deploy(*moved).stderr
    assert "previously had at /d, for the path /srv/tv-shows" in deploy(*moved).stderr
    said = deploy(*moved, options=["--without=volumes"]).stderr
    assert re.findall(r"now holds the data that web previously had at (/\w)", said) == ["/c", "/d"], said
    assert home.stratoswarm_ok("exec", "web", "--", "find", "/e", "/f", "-type", "f") == "/f/C\n"


def test_a_named_volume_is_not_taken_for_a_shared_folder_of_the_same_name(home: Home, image: str) -> None:
    def app(*mounts: str) -> str:
        service = f'image: "{image}", command: [sh, -c, "{STAY}"], volumes: {["data:/db", *mounts]}'
        return project(home, "n", f"  web: {{{service}}}\nvolumes: {{data: }}")

    home.stratoswarm_ok("deploy", app())
    folder = home.directory / "n/data"
    assert on_node(home, "share", str(folder)).returncode == 0
    home.stratoswarm_ok("deploy", app(f"{folder}:/files"))
    home.stratoswarm_ok("exec", "web", "--", "touch", "/db/row", "/files/photo")
    assert [one.name for one in folder.iterdir()] == ["photo"]


@pytest.fixture
def srv() -> Iterator[Path]:
    """A folder with a short path: volumes are named after the first 63 characters."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        yield Path(folder)


@pytest.mark.parametrize("disk", ["a", f"dev-disk-by-uuid-{uuid.UUID(int=1)}"])
def test_a_wider_or_narrower_mount_hides_no_data(srv: Path, home: Home, image: str, disk: str) -> None:
    def deploy(*words: str, code: int = 0) -> str:
        mounts = [word for word in words if ":" in word]
        app = project(
            home, "w", f'  arr: {{image: "{image}", command: [sh, -c, "{STAY}"], volumes: {mounts}}}'
        )
        done = home.stratoswarm("deploy", app, *words[len(mounts) :])
        assert done.returncode == code, done.stderr
        return done.stderr

    media, state = srv / disk / "media", srv / "state"
    assert on_node(home, "share", str(state)).returncode == 0
    (state / "db").write_text("old")
    file, own = f"{state}/db:/state/db", "./conf/a:/conf/a"
    assert "app's changes do not reach the host folder" in deploy(f"{media}/tv:/data/tv", file, own, code=2)
    deploy(f"{media}/tv:/data/tv", file, own, "--without=volumes")
    home.stratoswarm_ok("exec", "arr", "--", "sh", "-c", "echo film > /data/tv/x; echo new > /state/db")
    assert "stays in the volume conf-a" in deploy(f"{media}/tv:/data/tv", file, "./conf:/c", code=2)
    assert on_node(home, "share", str(media), f"{media}/tv/kids").returncode == 0
    for mount in (f"{media}:/data", f"{media}:/all", f"{media}/tv/kids:/data/tv/kids"):
        assert "which is now mounted at /data/tv." in deploy(mount, file, own, "--use-shared", code=2)
    assert on_node(home, "share", f"{media}/tv").returncode == 0
    deploy(f"{media}/tv:/data/tv", file, own, "--use-shared", "--without=volumes")
    wide = f"{media}:/data", f"{state}:/state", own
    refused = deploy(*wide, code=2)
    home.stratoswarm_ok(*printed(refused, "stratoswarm cp")[1:-1], str(state / "db"))
    deploy(*wide, *printed(refused, "--use-shared"))
    assert home.stratoswarm_ok("exec", "arr", "--", "cat", "/data/tv/x", "/state/db") == "film\nnew\n"
    deploy(*wide)


def test_apps_that_see_different_files_at_one_path_are_refused(srv: Path, home: Home, image: str) -> None:
    def deploy(name: str, *options: str, code: int = 0) -> str:
        service = f'image: "{image}", command: [sh, -c, "{STAY}"], volumes: ["{srv}/music:/music"]'
        done = home.stratoswarm("deploy", project(home, name, f"  {name}: {{{service}}}"), *options)
        assert done.returncode == code, done.stderr
        return done.stderr

    deploy("ripper")
    assert "would not see what ripper wrote there" in deploy("player", code=2)
    assert "can still write" not in on_node(home, "share", f"{srv}/music").stderr
    assert "deploy ripper with  --use-shared" in deploy("player", code=2)
    assert "does not see" not in deploy("ripper", "--use-shared") + deploy("player", "--dry-run")
    assert "can still write" in on_node(home, "share", f"{srv}/music:ro").stderr


def test_a_shared_folder_is_backed_up_and_restored(home: Home, image: str, tmp_path: Path) -> None:
    def said(*words: object) -> str:
        done = home.stratoswarm(*map(str, words))
        assert done.returncode == 0, done.stderr
        return done.stderr

    folder, before, after = tmp_path / "srv/j", tmp_path / "before.tar", tmp_path / "after.tar"
    service = f'image: "{image}", command: [sh, -c, "{STAY}"], volumes: ["{folder}:/data"]'
    app = project(home, "j", f"  web: {{{service}}}")
    said("deploy", app)
    said("backup", "j", before)
    (folder / "db").mkdir(parents=True)
    (folder / "db/rows").write_text("good")
    os.chown(folder / "db/rows", 70, 70)
    assert f"does not see the files in {folder}" in said("deploy", app)
    assert on_node(home, "share", str(folder)).returncode == 0
    said("deploy", app, "--use-shared")
    said("backup", "j", after)
    (folder / "db/rows").unlink()
    (folder / "db/log").write_text("newer")
    assert f"--clean {folder}" in said("restore", after, "--replace")
    assert ((folder / "db/rows").read_text(), (folder / "db/rows").stat().st_uid) == ("good", 70)
    assert (folder / "db/log").exists()
    said("restore", after, "--replace", "--clean", folder)
    assert sorted(one.name for one in folder.rglob("*")) == ["db", "rows"]
    assert f"without the data that it wrote to the host folder {folder}" in said(
        "restore", before, "--replace"
    )


def test_an_agent_that_is_killed_during_a_restore_leaves_no_hidden_copy(
    home: Home, image: str, engine: docker.APIClient, tmp_path: Path
) -> None:
    # Other tests share the engine, and have volumes of the same name.
    labels = ["stratoswarm.volume=db.0.data", f"{identity.LABEL_NODE}={home.node(home.own_node)['node_uid']}"]

    def volumes() -> set[str]:
        return {one["Name"] for one in engine.volumes(filters={"label": labels})["Volumes"] or ()}

    script = (
        "[ -e /data/0 ] || for n in 0 1 2 3 4 5 6 7 8 9; do head -c 9000000 /dev/urandom > /data/$$n; done"
    )
    script += f"; echo full; {STAY}"
    service = f'  db: {{image: "{image}", volumes: ["data:/data"], command: [sh, -c, "{script}"]}}'
    assert on_node(home, "share", f"shelf={tmp_path}/shelf").returncode == 0
    home.stratoswarm_ok("deploy", project(home, "shop", service + "\nvolumes: {data: }"))
    says(home, "db", "full")
    home.stratoswarm_ok("volume", "backup", "shop", "--folder", "shelf")
    restore, before = ("volume", "restore", "shop", "--folder", "shelf", "--replace"), volumes()
    with ThreadPoolExecutor(1) as thread:
        thread.submit(home.stratoswarm, *restore)
        eventually(lambda: volumes() - before, "the copy")
        home.cut_power()
        home.up()
    eventually(lambda: len(volumes()) == 1, "one volume")
    home.stratoswarm_ok(*restore)
    assert (len(volumes()), [*home.cluster_dir.glob("node/volumes/transfers/*.spare")]) == (1, [])


LOOK = """grep -E 'CapEff|CapBnd|NoNewPrivs|Seccomp:' /proc/self/status; id -G; ls /dev | grep -v '^[.]'
readlink /proc/self/ns/pid /proc/self/ns/ipc 2>&1 | grep -cF -e "$PID" -e "$IPC"
grep -E ' /(host|var/run/docker.sock|run/docker.sock) ' /proc/mounts | cut -d ' ' -f 2,4 | cut -d , -f 1"""


def test_a_privileged_app_needs_the_owner_and_the_flag_and_gets_what_compose_gives(
    home: Home, image: str, engine: docker.APIClient
) -> None:
    oracle.needs_compose()
    name = f"hub{uuid.uuid4().hex[:8]}"
    asks = {
        "all": "privileged: true, devices: [/dev/zero:/dev/ttyACM0]",
        "some": "cap_add: [SYS_ADMIN], cap_drop: [MKNOD], security_opt: ['seccomp:unconfined']",
        "beside": "pid: host, ipc: host, group_add: [77], volumes: ['/proc:/host:ro']",
        "socket": "volumes: ['/var/run/docker.sock:/var/run/docker.sock']",
        "radio": "network_mode: host, devices: ['/dev/zero:/dev/ttyUSB0']",
    }
    usual = f'image: "{image}", command: [sh, -c, "{STAY}"], restart: always'
    folder = project(home, name, "".join(f"  {one}: {{{usual}, {keys}}}\n" for one, keys in asks.items()))
    refused = home.stratoswarm("deploy", folder)
    deploy = ["deploy", folder, "--privileged"]
    assert printed(refused.stderr.splitlines()[-1], "stratoswarm deploy")[-2:] == deploy[1:], refused.stderr
    assert "swarmlet privileged on" in home.stratoswarm(*deploy).stderr
    assert on_node(home, *printed(refused.stderr, "swarmlet privileged")[1:]).returncode == 0
    assert "host access: privileged" in home.stratoswarm_ok(*deploy)
    assert "pid: host" in home.stratoswarm_ok("inspect", "beside")

    def look(container: str) -> str:
        spaces = {kind.upper(): str(Path(f"/proc/self/ns/{kind}").readlink()) for kind in ("pid", "ipc")}
        return engine.exec_start(
            engine.exec_create(container, ["sh", "-c", LOOK], environment=spaces)
        ).decode()

    ours = oracle.containers(engine, f"{identity.LABEL_APP}={name}", identity.LABEL_NAMES)
    try:
        oracle.compose(Path(folder), "up", "--detach")
        theirs = oracle.containers(engine, f"com.docker.compose.project={name}", "com.docker.compose.service")
        assert {one: look(ours[one]) for one in asks} == {one: look(theirs[one]) for one in asks}
    finally:
        oracle.compose(Path(folder), "down", "--timeout", "0")

    assert home.stratoswarm_ok("deploy", folder).count("unchanged") == len(asks)
    file = Path(folder, "compose.yaml")
    file.write_text(file.read_text().replace("[SYS_ADMIN]", "[SYS_ADMIN, SYS_PTRACE]"))
    assert re.search("SWL-553.*cap_add: SYS_PTRACE", home.stratoswarm("deploy", folder).stderr)

    project(home, name, f"  radio: {{{usual}, {asks['radio']}}}\n")
    assert "unchanged" in home.stratoswarm_ok("deploy", folder, "--dry-run"), "also without the others"

    assert on_node(home, "privileged", "off").returncode == 0
    running = {"label": f"{identity.LABEL_APP}={name}"}
    eventually(lambda: not engine.containers(filters=running), "the privileged containers ending")
    eventually(lambda: "does not allow privileged" in home.stratoswarm("why", "all").stdout, "the reason")
    assert on_node(home, "privileged", "on").returncode == 0
    eventually(lambda: len(engine.containers(filters=running)) == len(asks), "their return")


def test_a_helper_is_left_out_by_name_and_a_setup_runs_again_for_new_data(home: Home, image: str) -> None:
    setup = 'sh -c "echo a >> /data/log"'
    folder = project(
        home,
        "shop",
        f"""
  prepare: {{image: "{image}", restart: on-failure, volumes: ["data:/data"], command: {setup}}}
  once: {{image: "{image}", restart: "no", volumes: ["data:/data"], command: {setup}}}
  site:
    image: "{image}"
    depends_on: [updater]
    volumes: ["data:/data"]
    command: sh -c "until [ \\$$(cat /data/log | wc -l) = 2 ]; do sleep 0.1; done; echo ready; {STAY}"
  updater: {{image: "{image}", volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}}
volumes: {{data: }}
""",
    )
    without = re.findall(r"--without (\S+)", home.stratoswarm("deploy", folder).stderr)
    assert without == ["volumes"], "only the mount"
    for _ in range(2):
        home.stratoswarm_ok("deploy", folder, "--without", "updater")
        says(home, "site", "ready")
        home.stratoswarm_ok("stop", "--app", "shop")
        assert "runs again" not in home.stratoswarm_ok("deploy", folder, "--without", "updater", "--dry-run")
        home.stratoswarm_ok("volume", "rm", "--app", "shop", "--yes")
    assert (
        "has no effect"
        in home.stratoswarm("deploy", folder, "--without", "updater,nobody", "--dry-run").stderr
    )


def test_an_image_that_no_registry_has_is_built_and_its_earlier_builds_are_removed(
    home: Home, image: str, engine: docker.APIClient
) -> None:
    if not shutil.which("docker"):
        pytest.skip("needs the docker command")
    app = f"gate{uuid.uuid4().hex[:8]}"
    usual = f'image: "127.0.0.1:1/{app}", command: [sh, -c, "cat /word; {STAY}"]'
    tagged = usual.replace(app, f"{app}:latest")
    folder = project(home, app, f"  gate: {{build: ., {usual}}}\n  twin: {{{tagged}}}")
    Path(folder, "Dockerfile").write_text(f"FROM {image}\nLABEL {app}=1\nCOPY word /word\n")
    try:
        # The node shares this engine and tags the builds that it runs, so only this one loses its last tag.
        Path(folder, "word").write_text("never deployed")
        subprocess.run(["docker", "build", "--quiet", "--tag", f"{app}-gate", folder], check=True)
        for word in ("first", "second"):
            Path(folder, "word").write_text(word)
            done = home.stratoswarm("deploy", folder, timeout_s=180)
            assert (done.returncode, "cannot be pulled" in done.stderr) == (0, word == "first"), done.stderr
            says(home, "gate", word)
            says(home, "twin", word)
        # Other tests leave untagged images on the same engine.
        assert engine.images(filters={"dangling": True, "label": app}, quiet=True) == []
    finally:
        home.stratoswarm("rm", app)
        for tag in (f"{app}-gate", f"127.0.0.1:1/{app}"):
            remove_image(engine, tag)


def test_programs_gain_privileges_as_under_docker_unless_the_file_forbids_it(home: Home, image: str) -> None:
    usual = f'image: "{image}", user: "1000", command: [sh, -c, "grep NoNewPrivs /proc/self/status; {STAY}"]'
    services = f"  poll: {{{usual}, cap_add: [NET_RAW]}}\n  plain: {{{usual}, x-privileges: reduced}}\n"
    limited = f"  limited: {{{usual}, cap_add: [NET_RAW], security_opt: ['no-new-privileges:true']}}"
    home.stratoswarm_ok("deploy", project(home, "monitor", services + limited))
    for name, flag in (("poll", 0), ("plain", 1), ("limited", 1)):
        says(home, name, f"NoNewPrivs:\t{flag}")
