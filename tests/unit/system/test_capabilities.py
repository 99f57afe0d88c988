"""An agent that runs as root knows which capabilities it lacks, and the fix for the way it was started."""

from __future__ import annotations

import pytest

from swarmlet.system.capabilities import lack_in, lack_of

UNIT = "0::/system.slice/stratoswarm.service/agent\n"


def status(uid: int, effective: int, bounded: int) -> str:
    return f"Uid:\t{uid}\t{uid}\t{uid}\t{uid}\nCapEff:\t{effective:016x}\nCapBnd:\t{bounded:016x}\n"


@pytest.mark.parametrize("text", [status(0, 0xEB, 0xEB), status(0, 2**41 - 1, 0), status(1000, 0, 0), ""])
def test_nothing_lacks_with_all_six_or_without_root(text):
    assert lack_in(text, UNIT) is None


@pytest.mark.parametrize(
    ("effective", "bounded", "cgroups", "missing", "fix"),
    [
        (0x6B, 0xEB, UNIT, "CAP_SETUID", "systemctl edit stratoswarm,  add  User=  below"),
        (
            0x4B,
            0x4B,
            UNIT,
            "CAP_KILL and CAP_SETUID",
            "add  CapabilityBoundingSet=CAP_KILL CAP_SETUID ",
        ),
        (0xEA, 0xEA, "0::/\n", "CAP_CHOWN", "--cap-add CHOWN"),
    ],
)
def test_the_fix_fits_what_took_the_capability(effective, bounded, cgroups, missing, fix):
    lack = lack_in(status(0, effective, bounded), cgroups)
    assert lack is not None
    assert f"without {missing}, so" in lack.why
    assert fix in lack.fix


def test_a_process_that_is_gone_lacks_nothing():
    assert lack_of(2**31) is None
