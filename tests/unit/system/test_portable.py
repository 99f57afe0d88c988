"""What stands in for Linux and for the native part on macOS and Windows."""

import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from packaging.tags import sys_tags
from packaging.utils import parse_wheel_filename

from swarmlet.errors import SwarmletError
from swarmlet.system import portable, windows
from swarmlet.tokens import seed
from swarmlet.transfer import tar

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    "path",
    [
        "C:/x",
        "a\\..\\b",
        "//host/share",
        "a:stream",
        "NUL",
        "a/com1.txt",
        "con/a",
        "end.",
        "a /b",
        "a?",
        "...",
    ],
)
def test_a_name_that_means_something_else_on_windows_is_not_written_there(path: str) -> None:
    assert not windows.is_plain_path(path)


@pytest.mark.parametrize("path", ["", ".", "../a", "/etc/a", "a/.hidden", "console", "a/null.txt", "ä b/c"])
def test_usual_names_are_written_on_windows(path: str) -> None:
    assert windows.is_plain_path(path)


@pytest.mark.parametrize(
    ("word", "on_windows", "elsewhere"),
    [("C:\\a:b", "C:\\a", "C"), ("c:/a", "c:/a", "c"), ("c:a", "c", "c"), ("web:/a", "web", "web")],
)
def test_only_windows_has_drives(
    monkeypatch: pytest.MonkeyPatch, word: str, on_windows: str, elsewhere: str
) -> None:
    assert portable.partition_path(word)[0] == elsewhere
    monkeypatch.setattr(portable, "_IS_WINDOWS", True)
    assert portable.partition_path(word)[0] == on_windows


@pytest.mark.parametrize("numbers", [(0, 0), (1, 3), (259, 70_000), (2**21 - 1, 2**21 - 1)])
def test_a_backup_numbers_devices_as_linux_does(numbers: tuple[int, int]) -> None:
    assert tar._device(*numbers) == os.makedev(*numbers)
    assert tar._device_numbers(os.makedev(*numbers)) == numbers


def test_claims_for_another_key_make_no_token() -> None:
    with pytest.raises(SwarmletError, match="another key"):
        seed.TokenSeed.generate().assemble(seed.TokenSeed.generate().public_key + bytes(64))


def test_only_the_signed_message_is_accepted() -> None:
    key = Ed25519PrivateKey.generate()
    public, signature = key.public_key().public_bytes_raw(), key.sign(b"release")
    assert seed.verify(public, b"release", signature)
    assert not seed.verify(public, b"another", signature)
    assert not seed.verify(b"short", b"release", signature)


def test_the_wheels_of_other_systems_are_one_of_linux_without_its_native_part(tmp_path: Path) -> None:
    linux, about = tmp_path / "swarmlet-1.0-cp311-abi3-manylinux_2_28_x86_64.whl", "swarmlet-1.0.dist-info"
    same = {"swarmlet/__init__.py": b"pass\n", f"{about}/METADATA": b"Name: swarmlet\n"}
    with zipfile.ZipFile(linux, "w") as archive:
        for name in ("swarmlet/_native.abi3.so", f"{about}/sboms/crates.json", f"{about}/RECORD", *same):
            archive.writestr(name, same.get(name, b"of Linux"))
        archive.writestr(f"{about}/WHEEL", "Wheel-Version: 1.0\nTag: cp311-abi3-manylinux_2_28_x86_64\n")
    words = [sys.executable, ROOT / "wheels/client.py", linux, "--into", tmp_path / "out"]
    subprocess.run(words, check=True, capture_output=True)
    platforms = []
    for path in sorted((tmp_path / "out").iterdir()):
        (tag,) = parse_wheel_filename(path.name)[3]
        assert tag not in set(sys_tags())
        platforms.append(tag.platform)
        with zipfile.ZipFile(path) as archive:
            entries = {name: archive.read(name) for name in archive.namelist()}
        assert {line.split(",")[0] for line in entries[f"{about}/RECORD"].decode().split()} == set(entries)
        del entries[f"{about}/RECORD"]
        assert entries == same | {f"{about}/WHEEL": f"Wheel-Version: 1.0\nTag: {tag}\n".encode()}
    assert platforms == ["macosx_11_0_universal2", "win_amd64", "win_arm64"]
    workflow = (ROOT / ".github/workflows/wheels.yml").read_text()
    assert all(f"platform: {platform}," in workflow for platform in platforms)
