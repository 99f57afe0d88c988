"""Workers and scripts have the project as it is here, and files come back only through ``outputs``."""

# ruff: noqa: F811
from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from swarmlet.client import Swarm
from tests.integration.harness import World
from tests.integration.python.test_differences import on_nodes
from tests.integration.python.test_like_here import same_output, write
from tests.integration.python.two_nodes import access, swarm, world  # noqa: F401 - fixtures

pytestmark = [pytest.mark.timeout(240), pytest.mark.usefixtures("swarm")]


def make_repository(folder: Path, files: dict[str, str]) -> None:
    write(folder, {".gitignore": "/cache/\n*.key\n", **files})
    subprocess.run(["git", "init", "-q"], cwd=folder, check=True)


NAMED = """
import os
from pathlib import Path
from ways import mapped
def look(path):
    counts = len([*Path("data").rglob("*.csv")]), sum(len(names) for _, _, names in os.walk("data"))
    return counts, path.resolve().parent.name, path.read_text(), path.resolve()
parts = sorted(Path("data").rglob("*.csv"))
for files in (["."], parts, ["data/2025", "data/2026", "data/extra.csv"]):
    print(mapped(look, parts, files=files))
print(mapped(look, [Path("hub/snapshot/config.json")], files=["data", "hub/snapshot"]))
"""


def test_named_files_keep_their_places_and_links_lead_where_they_do_here(tmp_path: Path) -> None:
    names = ("data/2025/part-0.csv", "data/2026/part-0.csv", "data/extra.csv", "hub/blobs/1f")
    write(
        folder := tmp_path / "shop",
        {"main.py": NAMED, "hub/snapshot/.keep": "", **{one: one for one in names}},
    )
    (folder / "hub/snapshot/config.json").symlink_to("../blobs/1f")
    assert "((3, 3), '2026', 'data/2026/part-0.csv'" in same_output(folder)


CHANGING = """
import os, shutil
from pathlib import Path
from ways import executor, mapped
def look(_):
    found = (one for one in Path("../data").rglob("*") if one.is_file())
    return sorted((str(one), one.read_text()[:9], one.stat().st_size) for one in found)
def write(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)
shutil.rmtree("../data", ignore_errors=True)
write("../data/large", "x" * 300_000)
os.makedirs("../data/empty/too")
with executor() as pool:
    for change in (
        int,
        lambda: write("../data/a", "1"),
        lambda: write("../data/a", "2"),
        lambda: write("../data/empty/too/b", "3"),
        lambda: write("../data/large", "y" * 9_000_000),
        lambda: (os.remove("../data/a"), write("../data/a/c", "4")),
        lambda: shutil.rmtree("../data/a"),
    ):
        change()
        print(pool.submit(look, 0).result(), mapped(look, [0]))
"""


def test_each_call_has_the_repository_as_it_is_then_on_the_same_workers(tmp_path: Path, swarm: Swarm) -> None:
    make_repository(tmp_path, {"notebooks/main.py": CHANGING})
    before = len(swarm.workloads(ended=True))
    same_output(tmp_path / "notebooks")
    assert len(swarm.workloads(ended=True)) == before + 1


WRITING = """
import os, pathlib, sqlite3, tempfile
def save(name, text="1", mode="w"):
    pathlib.Path(name).parent.mkdir(parents=True, exist_ok=True)
    with open(name, mode) as file:
        file.write(text)
    return pathlib.Path(name).resolve()
def append(text):
    save("out/all.csv", text)
def leave_open(_):
    vars(os)["kept"] = open("out/log", "w")
os.makedirs("out/figures")
for _ in range(2):
    paths = mapped(save, ["out/figures/a", "out/new/b", "out/old"], outputs=["out"])
    print([(os.path.relpath(one), one.read_text()) for one in paths])
with tempfile.TemporaryDirectory() as folder:
    mapped(lambda n: save(f"{folder}/{n}.csv"), range(2), outputs=folder)
    print(sorted(os.listdir(folder)))
    attempt(mapped, lambda n: save(f"{folder}/3.csv"), [0])
for name in ("new.csv", "data/n", ".cache/x"):
    attempt(mapped, save, [name], outputs=["out"], files=["data"])
attempt(mapped, append, ["a", "b"], outputs=["out"])
attempt(mapped, lambda name: save(name, mode="a"), ["out/other"], outputs=["out"])
def insert(_):
    (table := sqlite3.connect("out/runs.db")).execute("create table runs (n)")
    table.close()
for _ in range(2):
    attempt(mapped, insert, [0], outputs=["out"])
attempt(mapped, lambda _: os.getcwdb(), [0])
with executor(outputs=["out"]) as pool:
    assert [pool.submit(save, "out/again", text).result().read_text() for text in "ab"] == ["a", "b"]
attempt(mapped, leave_open, [0], outputs=["out"])
attempt(mapped, save, ["x"], outputs=["."])
"""


def test_outputs_start_afresh_and_come_back_and_any_other_write_fails(tmp_path: Path) -> None:
    printed, warned = on_nodes(tmp_path, WRITING, {"data/n": "1", "out/old": "old", "out/other": "stays"})
    *lines, appended, _, inserted, with_path, left_open, whole = printed.splitlines()
    first, second, temporary, *refused, conflict = lines
    assert ("it added to" in appended, "it added to" in inserted) == (True, True)
    assert "put relative paths into it" in with_path
    assert first == second == "[('out/figures/a', '1'), ('out/new/b', '1'), ('out/old', '1')]"
    assert (temporary, (tmp_path / "out/other").read_text(), warned) == ("['0.csv', '1.csv']", "stays", "")
    assert [("Permission denied" in line, "outputs=" in line) for line in refused] == [(True, True)] * 4
    assert "out/all.csv, and so did input 0 of append, with other content" in conflict
    assert "out/log is still open close the file" in left_open
    assert "cannot be an output" in whole


PACKAGE = {
    "pyproject.toml": "",
    "src/shop/__init__.py": "import pathlib\nDATA = pathlib.Path(__file__).resolve().parents[2] / 'data'",
    "data/answer.txt": "42",
    "data/api.key": "",
    ".env": "",
}
JOB = """
import os, pathlib, shop, sys
print((shop.DATA / "answer.txt").read_text(), open(sys.argv[1]).read(), open("conf/extra").read())
print(os.listdir(shop.DATA), os.path.exists(shop.DATA.parent / ".env"), os.listdir("results"))
pathlib.Path("results/total").write_text("7")
"""


@pytest.mark.parametrize(
    ("start", "script", "answer"), [(".", "jobs/job.py", "data"), ("jobs", "job.py", "../data")]
)
def test_a_script_has_the_same_layout_from_the_library_and_the_command(
    world: World, swarm: Swarm, tmp_path: Path, monkeypatch, *, start: str, script: str, answer: str
) -> None:
    make_repository(tmp_path, PACKAGE | {"jobs/job.py": JOB, f"{start}/results/stale": ""})
    monkeypatch.chdir(tmp_path / start)
    answer, expected = f"{answer}/answer.txt", "42 42 42\n['answer.txt'] False []\n"
    job = swarm.run([answer], python=script, files=[f"{answer}:conf/extra"], outputs=["results"])
    assert job.output() == expected
    job.download("results/total", str(tmp_path / "total"))
    assert (tmp_path / "total").read_text() == "7"
    words = ("--python", script, "--file", f"{answer}:conf/extra", "--outputs", "results", "--", answer)
    assert world.stratoswarm_ok("run", "--attach", *words) == expected
