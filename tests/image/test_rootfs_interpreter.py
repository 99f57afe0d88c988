"""The image's interpreter as people's programs use it, and that the agent takes nothing of that."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.image import rootfs
from tests.image.boxes import NATIVE, absent, fleet
from tests.integration.harness import eventually
from tests.integration.python.test_python import make_wheel

pytestmark = [pytest.mark.docker, pytest.mark.image, pytest.mark.timeout(rootfs.PATIENCE_S)]

#: A library of C called, and calling back.
CALLED = """
import ctypes
libc = ctypes.CDLL(None)
numbers = (ctypes.c_int * 4)(3, 1, 4, 2)
order = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.POINTER(ctypes.c_int), ctypes.POINTER(ctypes.c_int))
libc.qsort(numbers, ctypes.c_size_t(4), ctypes.c_size_t(4), order(lambda one, other: one[0] - other[0]))
print(list(numbers))
"""
SMALL = """
import bz2, cProfile, datetime, email.mime.text, sysconfig, zoneinfo
import multiprocessing.sharedctypes, xml.dom.minidom
print(bz2.decompress(bz2.compress(b"packed")).decode(), datetime.datetime.strptime("2026", "%Y").year)
print(zoneinfo.ZoneInfo.__name__, sysconfig.get_path("stdlib"))
"""
POPULAR = """
import ctypes, doctest, io, lzma, pdb, pydoc, unicodedata, unittest.mock, _multibytecodec
class Case(unittest.TestCase):
    def test(self): self.assertIs(pydoc.locate("lzma.open"), lzma.open)
passed = unittest.TextTestRunner(io.StringIO()).run(Case("test")).wasSuccessful()
version = ctypes.CDLL("libz.so.1").zlibVersion
version.restype = ctypes.c_char_p
packed = lzma.compress(b"xz", check=lzma.CHECK_SHA256)
print(lzma.decompress(packed), unicodedata.name("\\xe9"), "\\u0434".encode("cp1251"), end=" ")
print(passed, version()[:3].decode())
"""

#: Memory in blocks of middle size is taken and freed, and the process forks while threads allocate.
ALLOCATING = """
import os, threading, warnings
def megabytes(): return int(open("/proc/self/statm").read().split()[1]) * os.sysconf("SC_PAGE_SIZE") / 1e6
blocks = [b"x" * size for size in range(10_000, 20_000)]
most = megabytes()
del blocks
print(most - megabytes() > 100)
def allocate(): [len(bytearray(size)) for size in range(600, 30_000)]
[threading.Thread(target=allocate).start() for _ in range(3)]
warnings.simplefilter("ignore")
print({os.waitpid(os.fork() or os._exit(len(bytearray(5000)) % 5), 0)[1] for _ in range(30)})
"""

TABLE = """
import sqlite3
table = sqlite3.connect(":memory:")
table.execute("create table work (node text, seconds real)")
table.executemany("insert into work values (?, ?)", [("a", 1.5), ("b", 2), ("a", 3)])
print(table.execute("select node, sum(seconds) from work group by node order by 1").fetchall())
print(table.execute("select json_extract(?, '$.a[1]')", ('{"a": [1, 2]}',)).fetchone())
"""


def test_a_library_of_c_is_called_and_calls_back(platform: str) -> None:
    assert rootfs.python(platform, CALLED) == "[1, 2, 3, 4]\n"


def test_strings_are_hashed_so_that_nobody_can_make_them_collide(platform: str) -> None:
    assert rootfs.python(platform, "import sys; print(sys.hash_info.algorithm)") == "siphash13\n"


def test_freed_memory_goes_back_and_a_fork_finds_malloc_unlocked(platform: str) -> None:
    went_back, exit_codes = rootfs.python(platform, ALLOCATING).splitlines()
    assert exit_codes == "{0}"
    # qemu sometimes loads the C library just above the heap. Then malloc maps blocks, and frees them later.
    assert went_back == "True" or platform != NATIVE


def test_what_a_one_line_program_imports_is_there(platform: str) -> None:
    assert rootfs.python(platform, SMALL) == "packed 2026\nZoneInfo /usr/lib/python3.13\n"


def test_what_popular_packages_import_is_there(platform: str) -> None:
    assert rootfs.python(platform, POPULAR) == "b'xz' LATIN SMALL LETTER E WITH ACUTE b'\\xe4' True 1.3\n"


def test_extensions_are_found_by_the_names_that_wheels_for_musl_give_them(platform: str) -> None:
    triplets = {"amd64": "x86_64-linux-musl", "arm64": "aarch64-linux-musl", "v7": "arm-linux-musleabihf"}
    program = (
        "import _imp, sysconfig as s; print(_imp.extension_suffixes()[0], s.get_config_var('EXT_SUFFIX'))"
    )
    suffix = f".cpython-313-{triplets[platform.rpartition('/')[2]]}.so"
    assert rootfs.python(platform, program).split() == [suffix, suffix]


#: Imports every module of the product, as the agent's own interpreter would, and prints those that fail.
IMPORTING = """
import importlib, sys, zipfile
sys.path[:0] = ["/usr/lib/swarmlet/app.zip", "/usr/lib/swarmlet/packages.zip"]
for path in zipfile.ZipFile(sys.path[0]).namelist():
    if path.startswith("swarmlet/") and path.endswith(".pyc"):
        try:
            importlib.import_module(path[:-4].removesuffix("/__init__").replace("/", "."))
        except ImportError as lack:
            print(path, lack)
"""


def test_the_agent_can_import_all_its_modules_without_those_of_people() -> None:
    start = f"import os, sys; os.execv(sys.executable, [sys.executable, '-ISOO', '-c', {IMPORTING!r}])"
    if reason := absent(NATIVE):
        pytest.skip(reason)
    assert rootfs.python(NATIVE, start) == ""


def test_a_table_is_made_and_asked(platform: str) -> None:
    assert rootfs.python(platform, TABLE) == "[('a', 4.5), ('b', 2.0)]\n(2,)\n"


def test_the_agent_has_nothing_of_that_in_its_memory(tmp_path: Path) -> None:
    reason = absent(NATIVE)
    if reason:
        pytest.skip(reason)
    with fleet(tmp_path) as cluster:
        box = cluster.member("lean")
        mapped = Path(f"/proc/{box.pid}/maps").read_text(encoding="utf-8")
    assert "/usr/lib/swarmlet/swarmlet._native.so" in mapped
    assert "site-packages" not in mapped


SENSOR = """
import ssl, sys
import plain
print(plain.WORDS, sys.argv[1:], sys.executable, len(ssl.create_default_context().get_ca_certs()) > 99)
"""


def test_a_script_runs_in_the_image_with_what_it_requires(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reason = absent(NATIVE)
    if reason:
        pytest.skip(reason)
    make_wheel(tmp_path, "plain", "py3-none-any")
    for name, value in {"CONFIG_FILE": os.devnull, "NO_INDEX": "1", "FIND_LINKS": str(tmp_path)}.items():
        monkeypatch.setenv(f"PIP_{name}", value)
    (tmp_path / "sensor.py").write_text(SENSOR)
    with fleet(tmp_path) as cluster:
        cluster.member("pi", "--env", "SWARM_ALLOW_EXEC=true")
        cluster.ready("pi")
        given = ("--python", str(tmp_path / "sensor.py"), "--requirements", "plain")
        done = cluster.stratoswarm("run", "--name", "sensor", "--wait", *given, "--", "--fast")
        assert done.returncode == 0, done.stderr + cluster.stratoswarm("logs", "sensor").stdout
        assert cluster.stratoswarm_ok("logs", "sensor") == "plain 1.0 ['--fast'] /usr/bin/python3 True\n"


def test_a_command_and_files_get_into_a_replica_in_the_image(tmp_path: Path) -> None:
    reason = absent(NATIVE)
    if reason:
        pytest.skip(reason)
    (tmp_path / "settings").write_text("a = 1")
    with fleet(tmp_path) as cluster:
        cluster.member("pi", "--env", "SWARM_ALLOW_EXEC=true")
        cluster.ready("pi")
        cluster.stratoswarm_ok("run", "--name", "web", "--", "sleep", "600")
        eventually(lambda: cluster.workload("web").get("running"), "it running")
        cluster.stratoswarm_ok("cp", str(tmp_path / "settings"), "web:")
        assert cluster.stratoswarm_ok("exec", "web", "--", "sh", "-c", "cat settings") == "a = 1"
        cluster.stratoswarm_ok("cp", "web:settings", str(tmp_path / "back"))
        assert (tmp_path / "back").read_text() == "a = 1"
