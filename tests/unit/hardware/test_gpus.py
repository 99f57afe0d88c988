"""What is told of graphics processors, and by which files work finds them."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from swarmlet.hardware import nvml
from swarmlet.hardware.gather import cards
from swarmlet.hardware.gpus import Found, Told, described
from swarmlet.hardware.probe import probe
from swarmlet.model.gpus import AMD, NVIDIA, OTHER, TEGRA, Card, Gpu, spoken
from tests.fixtures import trees

LIST = """\
# A list of devices
1002  Advanced Micro Devices, Inc. [AMD/ATI]
\t73bf  Navi 21 [Radeon RX 6800/6800 XT / 6900 XT]
\t\t1002 0e3a  Radeon RX 6900 XT
8086  Intel Corporation
\t56a0  DG2 [Arc A770]
\t73bf  Something else
"""


def test_cards_of_nvidia_are_known_by_what_their_driver_says(tmp_path):
    found = cards(trees.load_tree("server").plant(tmp_path))
    assert [(one.maker, one.number, one.nodes) for one in found] == [
        (NVIDIA, 0, ("/dev/nvidia1",)),
        (NVIDIA, 1, ("/dev/nvidia0",)),
    ]
    assert (found[0].name, found[0].uuid) == ("0000:3b:00.0", "GPU-6b0d7c1e-2f43-9a58-1c7d-0e5f4a3b2c1d")


def test_cards_of_others_are_known_by_the_files_that_their_driver_makes(tmp_path):
    first, *others = cards(trees.load_tree("gpu_mi300x_server").plant(tmp_path))
    assert first == Card("0000:1b:00.0", AMD, 0, ("/dev/dri/renderD128",), "GPU-5e2a9b7c3f1d2e40")
    assert len(others) == 7
    assert [one.maker for one in cards(trees.load_tree("jetson_orin_nano").plant(tmp_path / "j"))] == [TEGRA]


def test_a_card_without_a_driver_is_told_and_never_given(tmp_path):
    root = trees.load_tree("workstation_two_sockets").plant(tmp_path)
    assert cards(root) == ()
    profile = probe(root)
    assert (profile.capabilities.gpu_count, len(profile.gpus)) == (0, 1)
    assert "gpu_compute" not in profile.classification.suitability


def test_a_card_whose_device_file_the_agent_lacks_does_not_count(tmp_path):
    tree = trees.load_tree("gpu_mi300x_server")
    tree.files.update({"/dev/null": b"", "/dev/dri/renderD128": b""})
    assert (
        "/dev/kfd, which the amdgpu driver creates, is missing"
        in trees.profile_of(tree, tmp_path / "no-kfd").gpus[0].lacks
    )
    tree.files["/dev/kfd"] = b""
    profile = trees.profile_of(tree, tmp_path)
    assert profile.capabilities.gpu_count == 1
    assert "/dev/dri/renderD136" in profile.gpus[1].lacks


def test_in_a_container_without_an_engine_only_cards_count_whose_files_it_has(tmp_path):
    tree = trees.load_tree("server")
    tree.files.update({"/dev/null": b"", "/dev/nvidia0": b"", "/run/.containerenv": b""})
    profile = trees.profile_of(tree, tmp_path)
    assert profile.capabilities.gpu_count == 1
    assert "cannot access /dev/nvidia1" in profile.gpus[0].lacks


def test_a_card_that_its_driver_excludes_is_never_given(tmp_path):
    tree = trees.load_tree("server")
    tree.files["/proc/driver/nvidia/gpus/0000:3b:00.0/information"] += b"\nGPU Excluded:\t Yes\n"
    assert [card.nodes for card in cards(tree.plant(tmp_path))] == [("/dev/nvidia0",)]


def test_a_card_keeps_its_name_when_its_driver_learns_the_uuid(tmp_path):
    tree = trees.load_tree("server")
    used = cards(tree.plant(tmp_path / "used"))
    for path, text in tree.files.items():
        if path.startswith("/proc/driver/nvidia"):
            tree.files[path] = text.replace(b"GPU-", b"GPU-????")
    fresh = cards(tree.plant(tmp_path / "fresh"))
    assert [(card.name, card.uuid) for card in fresh] == [(card.name, "") for card in used]


@pytest.mark.parametrize(
    ("vendor", "device", "model"),
    [
        ("0x1002", "0x73bf", "AMD Radeon RX 6800/6800 XT / 6900 XT"),
        ("0x8086", "0x56a0", "Intel Arc A770"),
        ("0x8086", "0x0e3a", "Intel 8086:0e3a"),
    ],
)
def test_models_are_called_as_the_list_of_pci_devices_has_them(vendor, device, model, tmp_path):
    place = "/sys/bus/pci/devices/0000:03:00.0"
    tree = trees.parse_tree(f"{place}/class: 0x030000\n{place}/vendor: {vendor}\n{place}/device: {device}\n")
    tree.files["/usr/share/misc/pci.ids"] = LIST.encode()
    (gpu,) = trees.profile_of(tree, tmp_path).gpus
    assert gpu == Gpu(model, None, "the GPU's driver is not loaded")


def test_the_library_knows_better_than_files():
    found = Found(Gpu("NVIDIA Tesla T4"), Card("GPU-a", NVIDIA, 0, uuid="GPU-a"))
    other = Found(Gpu("AMD"), Card("b", OTHER, 0))
    assert described((found, other), (Told("GPU-a", None, 15_835),)) == (
        Gpu("NVIDIA Tesla T4", 15_835),
        Gpu("AMD"),
    )


def test_like_ones_are_told_together():
    t4 = Gpu("NVIDIA T4", 15_835)
    assert spoken((t4, t4, Gpu(None, lacks="the GPU's driver is not loaded"))) == (
        "2 x NVIDIA T4 with 16 GB, unknown model (unusable: the GPU's driver is not loaded)"
    )


NVML = """
#include <string.h>
int nvmlInit_v2(void) { return 0; }
int nvmlShutdown(void) { return 0; }
int nvmlDeviceGetCount_v2(unsigned int *count) { *count = 2; return 0; }
int nvmlDeviceGetHandleByIndex_v2(unsigned int index, void **device) { *device = 0; return index; }
int nvmlDeviceGetName(void *device, char *name, unsigned int size) { strcpy(name, "NVIDIA H100"); return 0; }
int nvmlDeviceGetUUID(void *device, char *uuid, unsigned int length) { strcpy(uuid, "GPU-x"); return 0; }
int nvmlDeviceGetMemoryInfo(void *device, unsigned long long *memory) { *memory = 85520809984; return 0; }
"""


@pytest.mark.skipif(shutil.which("cc") is None, reason="needs a C compiler")
def test_the_library_tells_name_and_memory_of_each_card_that_answers(tmp_path):
    pytest.importorskip("cffi")
    source, library = tmp_path / "nvml.c", str(tmp_path / "libfake-cards.so.1")
    source.write_text(NVML)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, str(source)], check=True)
    assert nvml.list_cards(library) == (Told("GPU-x", "NVIDIA H100", 85_520), Told())
