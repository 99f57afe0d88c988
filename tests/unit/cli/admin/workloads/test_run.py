"""What ``run`` and ``stop`` say of a workload that could not start, waits for a node or goes on."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from swarmlet.cli.admin.workloads.run_request import build_request
from swarmlet.cli.cluster import build
from swarmlet.cli.parser import parse
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.wait import not_started, places
from swarmlet.errors import Exit, SwarmletError, error
from swarmlet.model.causes import Cause, of_error
from swarmlet.model.states import AssignmentState, WorkloadState
from swarmlet.model.views import AssignmentView, WaitsFor, WorkloadView

RUNNING = msgspec.convert(
    {
        "workload_id": "ab12", "name": "lamp", "state": "running", "since_ms": 0, "reason": "", "wanted": 1,
        "running": 1, "exit_code": None, "created_ms": 0, "created_by": "uid:0",
        "spec": {"name": "lamp", "kind": "process", "command": ["/no/such"]},
    },
    WorkloadView,
)  # fmt: skip
HERE = AssignmentView("ab12.0.1", 0, 1, "pi", "n1", AssignmentState.RUNNING, 0, "", None, 0, stop=False)


class Coordinator(Api):
    """Says the same of a workload whatever it is asked."""

    def __init__(self, item: WorkloadView) -> None:
        super().__init__("/nowhere")
        self.item = item

    def get(self, _kind: type[Any], _path: str, **_query: str) -> Any:
        return self.item

    def change(self, _kind: type[Any], _method: str, _path: str, _body: Any = None) -> Any:
        return self.item


def call(item: WorkloadView, *words: str) -> int:
    args, rest = parse(build(), words)
    args.rest = rest
    return int(args.run(args, Coordinator(item), Renderer(color=False, quiet=True)))


def failed(reason: str | SwarmletError, exit_code: int | None) -> WorkloadView:
    cause = of_error(reason) if isinstance(reason, SwarmletError) else Cause()
    one = msgspec.structs.replace(
        HERE, state=AssignmentState.FAILED, reason=str(reason), cause=cause, exit_code=exit_code
    )
    return msgspec.structs.replace(
        RUNNING,
        state=WorkloadState.FAILED,
        reason=f"replica 0 failed: {reason}",
        exit_code=exit_code,
        assignments=(one,),
    )


def test_a_missing_command_is_the_catalogues_error_with_the_name_on_stdout(
    capsys: pytest.CaptureFixture[str],
) -> None:
    item = failed(error("SWL-501", command="/no/such", node="pi"), None)
    with pytest.raises(SwarmletError) as caught:
        call(item, "run", "--wait", "-q", "--", "/no/such")
    failure = caught.value
    assert (failure.code, failure.exit_code) == ("SWL-512", Exit.FAILED)
    assert "/no/such does not exist on the node pi" in failure.what
    assert "check the command's path" in failure.next
    assert "stratoswarm inspect lamp" in failure.next
    assert capsys.readouterr().out == "lamp\n"


def test_a_command_line_given_as_one_word_is_told_as_one_that_works() -> None:
    item = failed(error("SWL-501", command="sleep 1; echo it", node="pi"), None)
    item = msgspec.structs.replace(
        item, spec=msgspec.structs.replace(item.spec, command=("sleep 1; echo it",))
    )
    failure = not_started(item)
    assert failure is not None
    assert failure.next.startswith("stratoswarm run -- sh -c 'sleep 1; echo it'")


@pytest.mark.parametrize(
    ("refusal", "helps"),
    [
        (error("SWL-543", node="pi", path="/dev/shm/a/b", place="/dev/shm"), "-v /dev/shm:/dev/shm"),
        (error("SWL-550", node="pi", port="80"), "add 80 to SWARM_HOST_PORTS on that node"),
        (error("SWL-542", node="pi", name="key", detail="why", hint="lost"), "lost"),
    ],
)
def test_what_helps_names_what_the_node_named(refusal: SwarmletError, helps: str) -> None:
    failure = not_started(failed(refusal, None))
    assert failure is not None
    assert helps in failure.next
    assert "{" not in failure.next


def spoken(item: WorkloadView, *words: str) -> int:
    args, rest = parse(build(), words)
    args.rest = rest
    return int(args.run(args, Coordinator(item), Renderer(color=False)))


def test_who_waits_is_told_where_the_cause_of_a_failure_stands(capsys: pytest.CaptureFixture[str]) -> None:
    assert spoken(failed("exit code 3", 3), "run", "--wait", "--", "x") == 3
    assert "exit code 3; next: stratoswarm logs lamp\n" in capsys.readouterr().err


def test_what_is_held_up_says_why_once_and_when_it_was_waited_for_long_enough(
    capsys: pytest.CaptureFixture[str],
) -> None:
    why = "exit code 1; starts again in 9 s"
    item = msgspec.structs.replace(RUNNING, state=WorkloadState.STARTING, reason=why)
    with pytest.raises(SwarmletError, match=r"still starting .exit code 1; starts again in 9 s") as caught:
        spoken(item, "run", "--wait", "--timeout", "1s", "--", "x")
    assert caught.value.exit_code == Exit.TIMED_OUT
    assert capsys.readouterr().err.count(why) == 1


def test_logs_of_what_was_stopped_before_it_ran_are_empty(capsys: pytest.CaptureFixture[str]) -> None:
    item = msgspec.structs.replace(RUNNING, state=WorkloadState.STOPPED, assignments=())
    assert spoken(item, "logs", "lamp") == Exit.DONE
    assert capsys.readouterr() == ("", "lamp has no logs: it is stopped and never ran\n")


def test_what_ran_and_failed_is_its_own_affair() -> None:
    assert not_started(failed("exit code 3", 3)) is None
    assert call(failed("exit code 3", 3), "run", "--wait", "--", "x") == 3


@pytest.mark.parametrize(
    ("reason", "exit_code", "shown"),
    [
        ("exit code 3", 3, "exit:     3"),
        ("SWL-501: the command lamp does not exist", None, "exit:     none, the workload failed to start"),
    ],
)
def test_inspect_shows_an_exit_code_only_of_what_ran(
    reason: str, exit_code: int | None, shown: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert call(failed(reason, exit_code), "inspect", "lamp") == 0
    lines = capsys.readouterr().out.splitlines()
    assert shown in lines
    assert any(line.startswith("state:") and reason in line for line in lines)


def test_a_wait_that_is_over_says_that_the_workload_goes_on(capsys: pytest.CaptureFixture[str]) -> None:
    item = msgspec.structs.replace(RUNNING, assignments=(HERE,))
    with pytest.raises(SwarmletError) as caught:
        call(item, "run", "--wait", "--timeout", "1s", "--", "x")
    failure = caught.value
    assert (failure.code, failure.exit_code) == ("SWL-511", Exit.TIMED_OUT)
    assert failure.unchanged == "lamp was not stopped"
    assert "stratoswarm inspect lamp" in failure.next
    assert "stratoswarm stop lamp" in failure.next


@pytest.mark.parametrize(("default_s", "waited"), [(0.1, "1 s"), (1.1, "1.1 s")])
def test_timeout_extends_the_wait_for_a_start_and_never_shortens_it(
    default_s: float, waited: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("swarmlet.client.wait.PLACE_S", default_s)
    item = msgspec.structs.replace(RUNNING, state=WorkloadState.STARTING)
    with pytest.raises(SwarmletError, match=f"lamp is still starting after {waited}"):
        call(item, "run", "--timeout", "1s", "--", "x")


def test_a_workload_that_no_node_fits_is_still_named_on_stdout(capsys: pytest.CaptureFixture[str]) -> None:
    item = msgspec.structs.replace(RUNNING, state=WorkloadState.PENDING, reason="no node", running=0)
    with pytest.raises(SwarmletError) as caught:
        call(item, "run", "--", "x")
    assert caught.value.exit_code is Exit.NO_NODE_FITS
    assert capsys.readouterr().out == "lamp\n"


WAITS = msgspec.structs.replace(RUNNING, state=WorkloadState.PENDING, reason="pi: 1 cores asked", running=0)


class Changing(Coordinator):
    """Says something else of a workload each time it is asked."""

    def __init__(self, *items: WorkloadView) -> None:
        super().__init__(items[0])
        self.items = list(items)

    def get(self, _kind: type[Any], _path: str, **_query: str) -> Any:
        return self.items.pop(0) if len(self.items) > 1 else self.items[0]


@pytest.mark.parametrize("waits_for", [WaitsFor.ROOM, WaitsFor.NODE])
def test_waiting_goes_on_while_a_node_may_take_it(
    waits_for: WaitsFor, capsys: pytest.CaptureFixture[str]
) -> None:
    waits = msgspec.structs.replace(WAITS, waits_for=waits_for)
    over = msgspec.structs.replace(RUNNING, state=WorkloadState.SUCCEEDED, exit_code=0, succeeded=1)
    args, args.rest = parse(build(), ("run", "--wait", "--", "x"))
    assert args.run(args, Changing(waits, waits, RUNNING, over), Renderer(color=False)) == 0
    said = capsys.readouterr().err
    assert said.count("start automatically: pi: 1 cores asked") == 1
    assert said.endswith("lamp succeeded\n")


def test_waiting_ends_where_no_node_will_ever_fit_and_nothing_runs() -> None:
    never = msgspec.structs.replace(WAITS, waits_for=WaitsFor.CHANGE, remedy="stratoswarm nodes uncordon pi")
    part_runs = msgspec.structs.replace(never, assignments=(HERE,))
    args, args.rest = parse(build(), ("run", "--wait", "--", "x"))
    coordinator = Changing(part_runs, part_runs, never)
    with pytest.raises(SwarmletError) as caught:
        args.run(args, coordinator, Renderer(color=False, quiet=True))
    assert coordinator.items == [never]
    assert caught.value.exit_code is Exit.NO_NODE_FITS
    assert caught.value.next == "stratoswarm nodes uncordon pi;  or  stratoswarm inspect lamp"


def test_what_waits_for_room_alone_is_accepted_and_no_failure(capsys: pytest.CaptureFixture[str]) -> None:
    assert call(msgspec.structs.replace(WAITS, waits_for=WaitsFor.ROOM), "run", "--", "x") == 0
    assert capsys.readouterr().out == "lamp\n"
    with pytest.raises(SwarmletError, match="SWL-500"):
        call(msgspec.structs.replace(WAITS, waits_for=WaitsFor.NODE), "run", "--", "x")


@pytest.mark.parametrize(
    ("replicas", "words", "path", "shown"),
    [
        (1, (), "logs", "on\n"),
        (3, ("--replica", "0"), "logs", "on\n"),
        (3, (), "lines", "lamp.0  | on\nlamp.10 | ... 5 bytes dropped ...\nlamp.10 | le\n"),
        (3, ("--replica", "0", "--since", "1h"), "lines", "on\n... 5 bytes dropped ...\nle"),
        (
            1,
            ("-t",),
            "lines",
            (
                "1970-01-01T00:00:01.002Z on\n"
                "1970-01-01T00:00:02.000Z ... 5 bytes dropped ...\n"
                "-                        le\n"
            ),
        ),
    ],
)
def test_logs_of_several_replicas_stand_behind_their_names_and_one_looks_as_it_wrote(
    replicas: int, words: tuple[str, ...], path: str, shown: str, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    class Output(Coordinator):
        def stream(self, asked: str, **_query: str) -> Iterator[bytes]:
            assert asked == f"/v1/workloads/lamp/{path}"
            if path == "logs":
                yield b"on\n"
            else:
                yield b"0.1 1002 o on\n10.2 2000 n 5 bytes"
                yield b" dropped\n10.2 0 O le\n- 0 a a remark\n"

    other = msgspec.structs.replace(HERE, replica=10, node="other")
    item = msgspec.structs.replace(RUNNING, wanted=replicas, assignments=(HERE, other))
    args, _ = parse(build(), ("logs", "lamp", *words))
    assert int(args.run(args, Output(item), Renderer(color=False))) == 0
    printed = capfdbinary.readouterr()
    assert printed.out.decode() == shown
    assert printed.err == (b"a remark\n" if path == "lines" else b"")


def test_logs_of_what_wrote_nothing_say_how_it_is(capsys: pytest.CaptureFixture[str]) -> None:
    class Silent(Coordinator):
        def stream(self, _path: str, **_query: str) -> Iterator[bytes]:
            yield from ()

    args, _ = parse(build(), ("logs", "lamp"))
    item = failed("SWL-502: the image lamp is not on the node", None)
    assert int(args.run(args, Silent(item), Renderer(color=False))) == 0
    printed = capsys.readouterr()
    assert printed.out == ""
    assert printed.err.startswith("lamp has no logs; its state is failed: replica 0 failed: SWL-502")


@pytest.mark.parametrize(
    ("state", "reason", "said"),
    [
        (
            WorkloadState.STOPPING,
            "node pi is away",
            "lamp is stopping: node pi is away, and may keep running there",
        ),
        (WorkloadState.STOPPED, "", "lamp is stopped\n"),
    ],
)
def test_stop_says_what_a_node_that_is_away_may_still_run(
    state: WorkloadState, reason: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    lost = msgspec.structs.replace(HERE, state=AssignmentState.LOST, stop=True)
    item = msgspec.structs.replace(RUNNING, state=state, reason=reason, assignments=(lost,))
    args, _ = parse(build(), ("stop", "lamp"))
    assert int(args.run(args, Coordinator(item), Renderer(color=False))) == 0
    printed = capsys.readouterr()
    assert printed.out == "lamp\n"
    assert printed.err.startswith(said)


def test_many_replicas_are_counted_by_node_and_not_listed() -> None:
    def on(*nodes: str) -> list[AssignmentView]:
        return [msgspec.structs.replace(HERE, replica=at, node=node) for at, node in enumerate(nodes)]

    assert places(on("pi", "pi", "box")) == "replica 0 on pi, replica 1 on pi, replica 2 on box"
    assert places(on("pi", *["box"] * 150, "pi")) == "152 replicas, 150 on box, 2 on pi"
    assert places(on(*"abcdef")).endswith("1 on d and 2 more nodes")


def test_one_that_is_not_there_keeps_no_other_from_being_stopped(capsys: pytest.CaptureFixture[str]) -> None:
    class Picky(Coordinator):
        def change(self, _kind: type[Any], _method: str, path: str, _body: Any = None) -> Any:
            if "nosuch-app" in path:
                raise error("SWL-504", name="nosuch-app", app="nosuch-app")
            if "nosuch" in path:
                raise error("SWL-504", name="nosuch")
            return self.item

    args, _ = parse(build(), ("stop", "nosuch", "nosuch-app", "lamp"))
    item = msgspec.structs.replace(RUNNING, state=WorkloadState.STOPPED)
    assert args.run(args, Picky(item), Renderer(color=False)) == Exit.NOT_FOUND
    printed = capsys.readouterr()
    assert printed.out == "lamp\n"
    assert "there is no workload nosuch" in printed.err
    assert printed.err.count("stop --app") == printed.err.count("stop --app nosuch-app") == 1


@pytest.mark.parametrize(
    ("said", "meant"), [("no", "never"), ("unless-stopped", "always"), ("OnFailure", "on-failure")]
)
def test_words_of_other_tools_for_a_restart_are_taken(said: str, meant: str) -> None:
    assert parse(build(), ("run", "--restart", said, "lamp"))[0].restart == meant


@pytest.mark.parametrize("said", ["all", "device=0", '"device=0,1"'])
def test_dockers_words_for_gpus_are_answered_with_ours(said: str) -> None:
    with pytest.raises(SwarmletError, match="specify only how many: --gpus 1"):
        parse(build(), ("run", "--gpus", said, "lamp"))
    assert build_request(*parse(build(), ("run", "--gpus", "2", "lamp"))).resources.gpus == 2


@pytest.mark.parametrize(("name", "option"), [("s.sh", "--source"), ("s.py", "--python")])
def test_a_script_in_the_place_of_an_image_is_told_with_its_option(
    tmp_path: Path, name: str, option: str
) -> None:
    script = tmp_path / name
    assert build_request(*parse(build(), ("run", str(script)))).image == str(script)
    script.touch()
    with pytest.raises(SwarmletError) as caught:
        build_request(*parse(build(), ("run", str(script))))
    assert caught.value.next == f"stratoswarm run {option} {script}"
