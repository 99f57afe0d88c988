"""The root helper serves one process, whatever user, parent or connection another one has."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import msgspec
import pytest

from swarmlet.agent.root import caller
from swarmlet.agent.root.caller import MainProcess, admit_caller
from swarmlet.model.root_messages import LENGTH, Greeting

THIS = MainProcess(os.getpid(), "first")
Pair = tuple[socket.socket, socket.socket]


@pytest.fixture
def pair() -> Iterator[Pair]:
    helper, agent = socket.socketpair()
    with helper, agent:
        helper.settimeout(20)
        agent.settimeout(20)
        yield helper, agent


def read_challenge(agent: socket.socket) -> bytes:
    return msgspec.json.decode(agent.recv(999)[LENGTH.size :], type=Greeting).challenge


def admit(pair: Pair, answer, *mains: MainProcess) -> bool:
    """Return the helper's decision when the main processes are these, and the caller answers so."""
    with ThreadPoolExecutor() as pool:
        decision = pool.submit(admit_caller, pair[0], iter(mains).__next__)
        answer(read_challenge(pair[1]))
        return decision.result()


def test_the_main_process_is_admitted(pair: Pair) -> None:
    assert admit(pair, pair[1].sendall, THIS, THIS)


@pytest.mark.parametrize("pid", [os.getppid(), 0], ids=["its parent is the agent", "no agent runs"])
def test_another_process_of_the_same_user_gets_no_challenge(pair: Pair, pid: int) -> None:
    challenges = []
    assert not admit(pair, challenges.append, MainProcess(pid))
    assert challenges == [b""]


def test_a_child_cannot_use_the_connection_of_the_main_process(pair: Pair) -> None:
    def answer_in_child(challenge: bytes) -> None:
        code = f"import os; os.write(1, {challenge!r})"
        subprocess.run([sys.executable, "-c", code], stdout=pair[1].fileno(), check=True)

    assert not admit(pair, answer_in_child, THIS, THIS)


def test_an_answer_from_before_the_challenge_is_refused(pair: Pair) -> None:
    pair[1].sendall(bytes(16))
    assert not admit(pair, len, THIS, THIS)


def test_a_caller_is_refused_if_the_agent_restarts_meanwhile_with_the_same_number(pair: Pair) -> None:
    assert not admit(pair, pair[1].sendall, THIS, THIS._replace(run="second"))


@pytest.mark.parametrize(
    ("shown", "main"), [("MainPID=7\nInvocationID=ab\n", MainProcess(7, "ab")), ("", MainProcess(0))]
)
def test_systemd_names_the_main_process(monkeypatch, shown: str, main: MainProcess) -> None:
    monkeypatch.setattr(caller, "attempt", lambda *words: subprocess.CompletedProcess(words, 0, shown))
    assert caller.find_main_process("swarmlet.service") == main
