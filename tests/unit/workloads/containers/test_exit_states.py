"""How a container ended, or why its program never ran, is read from what engines and inits say."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.workloads.containers import exit_states
from swarmlet.workloads.exit_reasons import Exit, describe
from swarmlet.workloads.resources.grants import HostPath

PROGRAM = exit_states.Program("nope", "pi", "img", "amd64", "amd64")


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ({"ExitCode": 0}, Exit(code=0, out_of_memory=False)),
        ({"ExitCode": 3}, Exit(code=3, out_of_memory=False)),
        ({"ExitCode": 137, "OOMKilled": True}, Exit(signal=9, out_of_memory=True)),
        ({"ExitCode": 143}, Exit(signal=15, out_of_memory=False)),
        ({"ExitCode": 127, "Error": "bad mount"}, Exit(code=127, detail="bad mount")),
    ],
)
def test_an_end_is_read_from_the_engines_words(state: dict[str, Any], expected: Exit) -> None:
    assert exit_states.read_exit(state) == expected


@pytest.mark.parametrize(
    ("state", "said"),
    [
        ({"ExitCode": 137, "OOMKilled": True}, "killed: out of memory"),
        ({"ExitCode": 3, "OOMKilled": True}, "exit code 3; a process in it was killed for want of memory"),
        ({"ExitCode": 0, "OOMKilled": True}, "exit code 0; a process in it was killed for want of memory"),
        ({"ExitCode": 137}, "killed by signal 9 (SIGKILL)"),
    ],
)
def test_memory_is_named_as_the_end_only_of_what_it_ended(state: dict[str, Any], said: str) -> None:
    assert describe(exit_states.read_exit(state)) == said


def test_podman_may_miss_that_memory_ran_out() -> None:
    assert (
        describe(exit_states.read_exit({"ExitCode": 137}, podman=True))
        == "killed by signal 9 (out of memory?)"
    )


@pytest.mark.parametrize("status", ["exited", "dead", "stopped"])
def test_every_word_for_an_ended_container_is_known(status: str) -> None:
    assert exit_states.has_ended({"Status": status})
    assert not exit_states.has_ended({"Status": "running"})


def test_a_missing_program_is_told_from_other_refusals() -> None:
    def code(words: str) -> str:
        found = exit_states.why_unstarted(words, PROGRAM)
        return "" if found is None else found.code

    assert code('exec: "/nope": stat /nope: no such file or directory: unknown') == "SWL-501"
    assert code('exec: "nope": executable file not found in $PATH: unknown') == "SWL-501"
    assert code('exec: "/etc/passwd": permission denied: unknown') == "SWL-510"
    assert code("cannot allocate memory") == ""
    assert code("mount: permission denied") == ""


NO_NOPE = "SWL-501: the command nope does not exist in the image img"
NOT_A_PROGRAM = (
    "SWL-510: the command cannot be run in the image img: {}: the file is neither a binary for this"
)


@pytest.mark.parametrize(
    ("output", "said"),
    [
        (b"[FATAL tini (7)] exec nope failed: No such file or directory\n", NO_NOPE),
        (
            b"[FATAL tini (7)] exec /etc failed: Permission denied\n",
            "SWL-510: the command cannot be run in the image img: /etc: permission denied",
        ),
        (b"ERROR (catatonit:6): failed to exec pid1: No such file or directory\n", NO_NOPE),
        (b"exec /script: exec format error\n", NOT_A_PROGRAM.format("/script")),
        (b"[FATAL tini (7)] exec /script failed: Exec format error\n", NOT_A_PROGRAM.format("/script")),
        (b"[FATAL tini (7)] exec x failed: Input/output error\n", "None"),
        (b"it ran\n[FATAL tini (7)] exec nope failed: No such file or directory\n", "None"),
        (b"exec nope\n", "None"),
        (b"", "None"),
        (b"\xff\xfe", "None"),
    ],
)
def test_what_an_init_says_instead_of_a_program_is_told_as_an_engine_would(output: bytes, said: str) -> None:
    assert str(exit_states.unstarted(output, PROGRAM)).startswith(said)


@pytest.mark.parametrize("why", ["Exec format error", "No such file or directory"])
def test_an_image_for_another_processor_is_named_as_the_cause(why: str) -> None:
    """Where the image has no shell, C libraries say of a foreign program that it is missing."""
    foreign = PROGRAM._replace(made_for="arm64")
    found = exit_states.unstarted(f"[FATAL tini (7)] exec /app failed: {why}\n".encode(), foreign)
    said = "SWL-514: the image img is for arm64 processors and the processor of the node pi is amd64"
    assert str(found) == said


@pytest.mark.parametrize(("made_for", "processor"), [("386", "amd64"), ("arm", "arm64"), ("arm64", "")])
def test_a_program_that_may_well_run_here_is_only_missing(made_for: str, processor: str) -> None:
    program = PROGRAM._replace(made_for=made_for, processor=processor)
    assert str(exit_states.unstarted(b"exec /app: no such file or directory\n", program)).startswith(
        "SWL-501"
    )


@pytest.mark.parametrize(
    "words",
    [
        "failed to mount runtime directory for rootless netns: no such file",
        "failed to set up container networking: network swarmlet-shop-6411d8f4 not found",
        "unable to find network with name or ID swarmlet-shop-6411d8f4: network not found",
    ],
)
def test_an_engine_whose_own_means_fail_is_a_fault_of_the_node(words: str) -> None:
    broken = exit_states.why_broken(words, "pi")
    assert broken is not None
    assert broken.code in NODE_FAULTS
    assert exit_states.why_broken("unable to find user nosuch", "pi") is None


@pytest.mark.parametrize(
    ("output", "said"),
    [
        (b"a: libfoo.so.3: cannot open shared object file: No such", "lacks the system library libfoo.so.3;"),
        (b"env: can't execute 'python3': No such file or directory", "has no python3"),
        (b"OSError: PortAudio library not found", "lacks the system library PortAudio;"),
        (b"ImportError: Unable to find zbar shared library", "lacks the system library zbar;"),
        (b"ImportError: failed to find libmagic.  Check", "lacks the system library libmagic;"),
    ],
)
def test_what_a_program_misses_is_missing_in_its_image(output: bytes, said: str) -> None:
    outcome = Exit(code=127, hint=exit_states.hint(output, PROGRAM))
    assert describe(outcome).startswith(f"exit code 127; the image {said}")


ONLY = (
    "with a read-only file system, a container can write only to /tmp, /run, the image's volumes"
    " and directories that are empty in the image"
)
NOBODY = "this container has fewer privileges than under Docker (docs/reference/operations.md)"


@pytest.mark.parametrize(
    ("output", "said"),
    [
        ('2026/12/19 [emerg] mkdir() "/var/x" failed (30: Read-only file system)\n', f"/var/x: {ONLY}"),
        ("touch: cannot touch '/a b': Read-only file system\nbye\n", f"/a: {ONLY}"),
        ("OSError: [Errno 30] Read-only file system: '/etc/x'", f"/etc/x: {ONLY}"),
        ("chown: /data: Operation not permitted\n", f"/data: {NOBODY}"),
        ("sh: 1: Permission denied\n", NOBODY),
        ("Permission denied\n" + "and much more\n" * 20, ""),
        ("all is well\n", ""),
        ("", ""),
    ],
)
def test_what_a_failed_program_wanted_is_explained(output: str, said: str) -> None:
    assert exit_states.hint(output.encode()).text == said


@given(st.binary(max_size=300))
def test_no_output_breaks_the_reading(output: bytes) -> None:
    exit_states.hint(output)
    exit_states.unstarted(output, PROGRAM)


@pytest.mark.parametrize(
    "words",
    [
        'invalid mount config for type "bind": bind source path does not exist: /dev/shm/a/b',
        "statfs /dev/shm/a/b: no such file or directory",
    ],
)
def test_an_engine_that_does_not_see_what_the_agent_has_is_told_with_the_option(words: str) -> None:
    places = (HostPath("/dev/shm/a/b", "/run/secrets"),)
    told = exit_states.why_unseen(words, places, "pi")
    assert told is not None
    assert "-v /dev/shm:/dev/shm" in told.next
    assert exit_states.why_unseen(words, (), "pi") is None
    assert exit_states.why_unseen("the disk /dev/shm/a/b is full", places, "pi") is None


@pytest.mark.parametrize(
    "output",
    [
        "chown: /data: Operation not permitted",
        "s6-svscan: fatal: Permission denied",
        "this has to run as root",
    ],
)
def test_an_image_that_wants_root_is_told_with_the_command_that_allows_it(output: str) -> None:
    program = exit_states.Program("/init", "pi-1", lacks_root=True)
    said = exit_states.hint(output.encode(), program).text
    assert said.endswith("this node does not allow; to allow it: stratoswarm nodes grant pi-1 --allow root")
    assert "nodes grant" not in exit_states.hint(output.encode(), program._replace(lacks_root=False)).text
    assert not exit_states.hint(b"the rooted tree is no address", program).text
