"""What a device calls itself, and what kind of device it is by all signs together."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.hardware.kind import DeviceKind, judge
from swarmlet.hardware.parse_board import Signs, board_model, packages, parse_strings


def device_type(signs: Signs) -> str | None:
    return judge(signs).name


TEGRA = ("nvidia,p3768-0000+p3767-0003", "nvidia,tegra234", "nvidia,tegra23x")


@pytest.mark.parametrize(
    ("model", "kind"),
    [
        ("Raspberry Pi 4 Model B Rev 1.4", "raspberry_pi_4"),
        ("Raspberry Pi 3 Model B Plus Rev 1.3", "raspberry_pi_3"),
        ("Raspberry Pi 5 Model B Rev 1.0", "raspberry_pi_5"),
        ("Raspberry Pi Zero 2 W Rev 1.0", "raspberry_pi_zero_2"),
        ("Raspberry Pi Zero W Rev 1.1", "raspberry_pi_zero"),
        ("Raspberry Pi Model B Plus Rev 1.2", "raspberry_pi_1"),
        ("Raspberry Pi 2 Model B Rev 1.1", "raspberry_pi_2"),
        ("Raspberry Pi 400 Rev 1.0", "raspberry_pi_400"),
        ("Raspberry Pi Compute Module 4 Rev 1.0", "raspberry_pi_compute_module_4"),
        ("Raspberry Pi Compute Module Rev 1.0", "raspberry_pi_compute_module_1"),
        ("NVIDIA Jetson Orin Nano Developer Kit", "jetson_orin_nano"),
        ("NVIDIA Jetson Orin Nano Engineering Reference Developer Kit Super", "jetson_orin_nano"),
        ("NVIDIA Jetson AGX Orin Developer Kit", "jetson_agx_orin"),
        ("NVIDIA Jetson Xavier NX Developer Kit", "jetson_xavier_nx"),
        ("NVIDIA Jetson Nano Developer Kit", "jetson_nano"),
        ("jetson_tx1", "jetson_tx1"),
        ("Radxa ROCK 5B", "radxa_rock_5b"),
        ("Orange Pi 5 Plus", "orange_pi_5_plus"),
        ("\x01", None),
    ],
)
def test_a_board_is_known_by_its_model(model, kind):
    assert device_type(Signs(model=model)) == kind


def test_a_jetson_whose_model_does_not_say_so_is_known_by_its_chip():
    assert device_type(Signs(model="NVIDIA Orin Nano Developer Kit", compatible=TEGRA)) == "jetson_orin_nano"


@pytest.mark.parametrize(
    ("model", "form", "lid", "kind"),
    [
        ("Apple MacBook Air (13-inch, M1, 2020)", None, False, "laptop"),
        ("Pine64 Pinebook Pro", "laptop", False, "laptop"),
        ("Google Spherion (rev0 - 3)", None, True, "laptop"),
        ("Dell XPS 13 9345", "laptop", False, "laptop"),
        ("Olimex A20-OLinuXino-LIME2", None, False, "olimex_a20_olinuxino_lime2"),
        ("OnePlus 6", "handset", False, "oneplus_6"),
        ("Raspberry Pi 4 Model B Rev 1.4", None, False, "raspberry_pi_4"),
    ],
)
def test_a_battery_makes_no_laptop_of_a_board(model, form, lid, kind):
    assert device_type(Signs(model=model, form=form, battery=True, lid=lid)) == kind


def test_a_battery_makes_a_laptop_of_a_personal_computer_whatever_its_firmware_says():
    found = judge(Signs(dmi=("Google", "Eve"), chassis="3", battery=True))
    assert found == DeviceKind("laptop", "it has a battery, although the firmware reports desktop")
    assert device_type(Signs(dmi=("Supermicro", "Super Server"), chassis="3", battery=True)) == "server"


def test_a_laptop_without_battery_adapter_and_lid_is_none():
    signs = Signs(dmi=("Star Labs", "Byte"), chassis="9", battery=False)
    assert device_type(signs) == "desktop"
    assert device_type(signs._replace(mains=True)) == "laptop", "its battery was taken out"
    assert device_type(signs._replace(battery=None)) == "laptop", "nothing speaks against it"


@pytest.mark.parametrize(
    ("dmi", "chassis", "cpu", "kind"),
    [
        (("Dell Inc.", "PowerEdge T40"), "7", "Intel(R) Xeon(R) E-2224G CPU @ 3.50GHz", "server"),
        (("Dell Inc.", "Precision 7920 Tower"), "7", "Intel(R) Xeon(R) Gold 5118 CPU @ 2.30GHz", "desktop"),
        (("Giga Computing", "MZ33-AR0"), "3", "AMD EPYC 9354P 32-Core Processor", "server"),
        (("Default string", "N100DC"), "17", "Intel(R) N100", "desktop"),
        (("ASRockRack", "B565D4-V1L"), "17", "AMD Ryzen 9 5950X 16-Core Processor", "server"),
    ],
)
def test_what_firmware_says_of_the_chassis_is_weighed(dmi, chassis, cpu, kind):
    assert device_type(Signs(dmi=dmi, chassis=chassis, cpu=cpu)) == kind


@pytest.mark.parametrize(
    ("chassis", "kind"),
    [("9", "laptop"), ("31", "laptop"), ("3", "desktop"), ("35", "desktop"), ("23", "server"),
     ("34", "embedded_pc"), ("1", None), ("", None), ("x", None), ("9999", None), (None, None)],
)  # fmt: skip
def test_a_personal_computer_is_known_by_its_chassis(chassis, kind):
    assert device_type(Signs(dmi=("Dell Inc.",), chassis=chassis)) == kind


@pytest.mark.parametrize(
    "dmi",
    [
        ("QEMU", "Standard PC (Q35 + ICH9, 2009)"), ("VMware, Inc.", "VMware Virtual Platform"),
        ("innotek GmbH", "VirtualBox"), ("Microsoft Corporation", "Virtual Machine"), ("Xen", "HVM domU"),
        ("Google", "Google Compute Engine"), ("Amazon EC2", "t4g.small"), ("DigitalOcean", "Droplet"),
        ("Hetzner", "vServer"), ("Apple Inc.", "Apple Virtualization Generic Platform"),
    ],
)  # fmt: skip
def test_firmware_of_a_virtual_machine_is_known(dmi):
    assert device_type(Signs(dmi=dmi, chassis="3")) == "virtual_machine"


def test_a_virtual_machine_is_known_by_the_processors_flag_and_by_its_device_tree():
    assert device_type(Signs(hypervisor=True, chassis="23", packages=2)) == "virtual_machine"
    assert device_type(Signs(model="linux,dummy-virt", compatible=("linux,dummy-virt",))) == "virtual_machine"


@pytest.mark.parametrize("name", ["linux,dummy-virt", "xen,xenvm-4.17", "riscv-virtio", "qemu,pseries"])
def test_a_virtual_machine_is_known_by_its_device_tree(name):
    assert device_type(Signs(model="some,model", compatible=(name,))) == "virtual_machine"


def test_a_chromebook_with_an_arm_processor_is_known_by_its_maker():
    chromebook = Signs(
        model="Acer Kingdisplay", compatible=("google,kevin-rev15", "google,kevin"), battery=True
    )
    assert device_type(chromebook) == "laptop"
    assert device_type(chromebook._replace(form="handset")) == "acer_kingdisplay"


def test_a_bare_machine_of_a_cloud_is_not_virtual():
    assert device_type(Signs(dmi=("Amazon EC2", "m6g.metal"), packages=2)) == "server"


def test_other_signs_count_when_nothing_names_the_kind():
    assert device_type(Signs(battery=True)) == "laptop"
    assert device_type(Signs(packages=2)) == "server"
    assert device_type(Signs(container=True)) == "container"
    assert device_type(Signs()) is None


def test_the_board_wins_over_the_container_around_it():
    assert device_type(Signs(model="Raspberry Pi 4 Model B", container=True)) == "raspberry_pi_4"
    assert device_type(Signs(chassis="23", container=True)) == "server"


def test_a_container_that_is_a_part_of_a_machine_is_judged_by_its_size():
    signs = Signs(dmi=("Supermicro",), chassis="17", container=True, part=True)
    assert device_type(signs) == device_type(signs._replace(chassis="3")) == "container"
    assert device_type(signs._replace(chassis="10")) == "laptop"


def test_a_board_that_its_container_hides_is_known_by_its_processor():
    signs = Signs(cpu="ARM Cortex-A55 + ARM Cortex-A76", container=True)
    assert judge(signs) == DeviceKind("board", "its CPU is typical of single-board computers")
    assert device_type(signs._replace(cpu="ARM Neoverse-N1")) == "container"


def test_the_model_is_taken_from_the_best_place():
    assert board_model(("tree", "soc", "cpuinfo"), (), ()) == "tree"
    assert board_model((None, None, "cpuinfo"), (), ()) == "cpuinfo"
    assert board_model((None,), (), ("Sony UK", "Raspberry Pi 4 Model B")) == "Raspberry Pi 4 Model B"
    assert board_model((None, None), (), ("LENOVO",)) is None


def test_a_makers_or_a_chips_name_gives_way_to_that_of_the_board():
    assert board_model(("AMLOGIC", None, None, "ODROIDC"), ("AMLOGIC,8726_M8B",), ()) == "ODROIDC"
    assert board_model((None, None, None, "BCM2835"), (), ()) is None
    assert board_model(("sun8i", None, None, "Allwinner sun8i Family"), (), ()) == "sun8i"


@pytest.mark.parametrize(
    ("model", "compatible", "kind"),
    [
        (
            "T-HEAD Light Lichee Pi 4A configuration for 8GB DDR board",
            ("thead,light-val", "thead,light"),
            "lichee_pi_4a",
        ),
        (
            "Hardkernel odroid-xu3 board based on EXYNOS5422",
            ("Hardkernel,odroid-xu3",),
            "hardkernel_odroid_xu3",
        ),
        ("Very Long " + "word " * 20, (), "very_long_word_word_word_word_word_word"),
    ],
)
def test_a_long_name_ends_between_words(model, compatible, kind):
    assert device_type(Signs(model=model, compatible=compatible)) == kind


def test_a_string_list_is_split_at_zero_bytes():
    assert parse_strings("a\0b\0\0") == ("a", "b")
    assert parse_strings(None) == ()


def test_two_package_ids_are_two_packages():
    assert packages("0", "1") == 2
    assert packages("0", "0") == 1
    assert packages(None, "1") == 1


@given(
    st.builds(
        Signs,
        model=st.none() | st.text(),
        compatible=st.lists(st.text()).map(tuple),
        chassis=st.none() | st.text(),
        dmi=st.lists(st.text()).map(tuple),
        battery=st.none() | st.booleans(),
    )
)
def test_no_sign_makes_judging_fail(signs):
    kind = device_type(signs)
    assert kind is None or kind
