"""Why a command does not run, or cannot read what it names, is told so that its owner can mend it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from swarmlet.workloads.hints import placed, why_closed, why_misread, why_not_started, why_variable_closed
from tests.fakes.opening import open_to_all
from tests.unit.workloads.processes.test_protected_files import make
from tests.unit.workloads.test_programs import program


@pytest.fixture
def place(tmp_path: Path) -> Path:
    """A directory that every user may look into."""
    open_to_all(tmp_path)
    return tmp_path


def closed(place: Path, *command: str, own_user: bool = True) -> str:
    """Ask with ``lent`` open and ``work`` its own."""
    return why_closed(command, ["/usr", f"{place}/lent"], f"{place}/work", own_user=own_user)


def test_a_file_that_may_not_be_read_is_named_with_what_lends_it(place: Path) -> None:
    make(place, "home/file", "lent/file", "work/file")
    why = closed(place, "cat", f"{place}/work/file", f"{place}/lent/file", f"{place}/home/file")
    assert why == f"workloads can read {place}/home/file only if it is in SWARM_READABLE_DIRS"


def test_a_directory_that_is_closed_to_users_of_their_own_is_named(place: Path) -> None:
    make(place, "lent/home/file")
    (place / "lent" / "home").chmod(0o700)
    (place / "lent" / "link").symlink_to(place / "lent" / "home" / "file")
    shut = f"workloads run as separate users, and not all users can access {place}/lent/home"
    for name in ("home/file", "link"):
        assert closed(place, "cat", f"{place}/lent/{name}") == shut
        assert closed(place, "cat", f"{place}/lent/{name}", own_user=False) == ""


def test_a_home_with_the_agents_data_is_lent_by_the_directories_in_it(place: Path) -> None:
    make(place, "home/main.py", "home/state/work/file")
    why = f"{place}/home contains the agent's data: add its subdirectories to SWARM_READABLE_DIRS"
    for word in (f"{place}/home", f"{place}/home/main.py"):
        readable, own = ["/usr", f"{place}/home/main.py"], f"{place}/home/state/work"
        assert why_closed(["python3", word], readable, own, own_user=False) == why
    program(place / "home" / "main.py", "#!/bin/sh")
    assert why_closed([f"{place}/home/main.py"], readable, own, own_user=False) == why


def test_what_is_open_by_another_name_or_only_looks_like_a_path_keeps_nothing(place: Path) -> None:
    (place / "bin").symlink_to("/usr/bin")
    for word in (f"{place}/bin/env", "/usr/none", "/dev/null", "/pattern/", f"{place}/no/such", "x" * 5000):
        assert closed(place, "sh", "-c", word) == ""


def test_a_file_that_would_be_made_elsewhere_needs_another_place_and_no_leave_to_read(place: Path) -> None:
    why = closed(place, "sh", "-c", f"date > {place}/log")
    assert why == f"{place}/log does not exist, and workloads can create files only in their own directory"


def test_a_file_in_tmp_is_made_where_a_workload_has_its_own_and_belongs_elsewhere_where_not() -> None:
    for word, place in (
        ("/tmp", "/tmp"),
        ("/tmp/no-such-file-x", "/tmp"),
        ("/var/tmp/no-such-x", "/var/tmp"),
    ):
        command = ["sh", "-c", f"echo x > {word}"]
        own = why_closed(command, ["/usr"], "/data/work/a", own_user=True, places=["/tmp", "/var/tmp"])
        assert own == ""
        none = why_closed(command, ["/usr"], "/data/work/a", own_user=False)
        assert none == f"workloads have no private {place} on this node; use $TMPDIR"


def test_a_variable_is_told_by_its_name_since_its_value_may_be_a_secret(place: Path) -> None:
    make(place, "home/file")
    env = {"HOME": f"{place}/work", "DB": f"{place}/home/file?password=1234", "KEY": f"{place}/home/file"}
    why = why_variable_closed(env, ["/usr"], f"{place}/work", own_user=False)
    assert why == "workloads cannot read the path in $DB; add it to SWARM_READABLE_DIRS"
    assert why_variable_closed({"HOME": f"{place}/work"}, ["/usr"], f"{place}/work", own_user=True) == ""


def test_a_script_that_may_read_itself_alone_is_told_so(place: Path) -> None:
    for directory, why in {
        "home": f"workloads can read other files in {place}/home only if it is in SWARM_READABLE_DIRS",
        "lent": "",
    }.items():
        assert closed(place, str(program(place / directory / "main.py", "#!/bin/sh"))) == why
    assert closed(place, str(program(place / "home" / "compiled"))) == ""


def not_started(program: object, path: str = "", *, own_user: bool = True, missing: bool = False) -> str:
    return why_not_started([str(program)], path, own_user=own_user, missing=missing)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("#!/no/such -x\n", "{} needs the interpreter /no/such, which does not exist"),
        ("#!/bin/sh\r\ndate\r\n", "{} has Windows line endings; dos2unix fixes that"),
        ("date\n", "{} does not start with a shebang line, such as #!/bin/sh"),
        ("", "{} does not start with a shebang line, such as #!/bin/sh"),
        ("\ufeff#!/bin/sh\ndate\n", "{} starts with a byte order mark (BOM); save it as UTF-8 without a BOM"),
        ("#!/bin/sh\ndate\n", ""),
        ("\x7fELF\0", ""),
    ],
)
def test_what_is_wrong_with_a_program_is_told(place: Path, text: str, why: str) -> None:
    file = str(program(place / "tool", text))
    assert not_started(file) == why.format(file)
    assert not_started("tool", str(place)) == why.format(file)


@pytest.mark.parametrize("command", ["{0}", "sh {0}", "sh -c {0}", "/usr/bin/env {0}", "timeout 5 {0}"])
def test_a_script_that_starts_and_then_trips_over_its_line_ends_is_told(place: Path, command: str) -> None:
    script = program(place / "tool", "#!/usr/bin/env python3\r\nprint()\r\n")
    why = f"{script} has Windows line endings; dos2unix fixes that"
    expected = "" if command.startswith("timeout") else why
    assert why_misread(command.format(script).split(), os.defpath) == expected
    script.write_text("#!/bin/sh\ndate\n")
    assert why_misread(command.format(script).split(), os.defpath) == ""


def test_files_of_a_workload_are_looked_for_where_it_runs(place: Path) -> None:
    program(place / "job.sh", "#!/bin/sh\r\ndate\r\n")
    program(place.parent / "other.sh")
    here = f"{place}/job.sh"
    for command, meant in (
        (["./job.sh", "-v"], [here, "-v"]),
        (["sh", "job.sh"], ["sh", here]),
        (["job.sh"], ["job.sh"]),  # a program without a slash is one of PATH
        (["sh", "../other.sh", "/etc/passwd"], ["sh", "../other.sh", "/etc/passwd"]),
    ):
        assert placed(command, str(place)) == meant
    assert "has Windows" in why_misread(placed(["sh", "./job.sh"], str(place)), os.defpath)


def test_a_program_for_another_processor_is_told_from_one_that_does_not_run(place: Path) -> None:
    there, here = ("x86-64", 62), ("ARM64", 183)
    if os.uname().machine == "x86_64":
        there, here = here, there
    for (name, number), is_foreign in ((there, True), (here, False)):
        head = b"\x7fELF\x02\x01\x01" + bytes(9) + b"\x02\x00" + number.to_bytes(2, "little")
        tool = program(place / "tool")
        tool.write_bytes(head)
        why = f"{tool} was built for the {name} architecture, but this node is {os.uname().machine}"
        assert not_started(tool) == (why if is_foreign else "")


def test_a_program_that_may_not_be_run_is_told_with_what_is_in_the_way(place: Path) -> None:
    python = program(place / "home" / "python", "\x7fELF\0")
    script = program(place / "script", f"#!{python}\n")
    python.parent.chmod(0o700)
    shut = f"workloads run as separate users, and not all users can access {python.parent}"
    assert not_started(script) == shut
    assert not_started(script, own_user=False) == ""
    script.chmod(0o644)
    assert not_started(script) == f"{script} is not executable; chmod +x fixes that"
    assert "is a directory" in not_started(place)


def test_a_program_whose_loader_is_missing_is_told_from_one_that_is_missing(place: Path) -> None:
    tool = program(place / "tool", "\x7fELF\0")
    assert (
        not_started(tool, missing=True)
        == f"{tool} was built for another system: its dynamic loader is missing"
    )


def test_a_program_that_is_not_there_needs_no_further_word(place: Path) -> None:
    assert not_started(f"{place}/none", missing=True) == ""
    assert not_started("none", os.defpath, missing=True) == ""


def test_packages_in_a_data_directory_that_is_a_link_are_not_blamed(place: Path) -> None:
    make(place, "private/packages/start")
    (place / "data").symlink_to("private")
    env, readable = {"PYTHONPATH": f"{place}/data/packages/start"}, [f"{place}/data/packages"]
    assert why_variable_closed(env, readable, f"{place}/data/work", own_user=False) == ""
