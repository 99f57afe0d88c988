"""An agent and the helper that it starts: consent, commands, and the end of a shell."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import subprocess
from collections.abc import AsyncIterator

import pytest

from swarmlet.agent.root import access, commands, helper
from swarmlet.agent.root.obstacles import Placement, find_obstacle
from swarmlet.cli import node
from swarmlet.config import sharing
from swarmlet.config.node_settings import Config
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.stream_targets import ShellTarget
from swarmlet.model import exec_frames, root_messages
from swarmlet.model.exec_frames import Part, Parts


@pytest.fixture
def config(tmp_path, monkeypatch) -> Config:
    """Return the settings of an agent that has the consent, and starts its helper as the tests' user."""
    monkeypatch.setattr(access, "read_placement", lambda: Placement(is_root=True))
    monkeypatch.setattr(access, "CHECK_S", 0.05)
    sharing.allow_root(str(tmp_path))
    return Config(data_dir=str(tmp_path))


@contextlib.asynccontextmanager
async def open_shell(config: Config, *command: str) -> AsyncIterator[socket.socket]:
    async with access.open_root(config, "pi", ShellTarget(command)) as descriptors:
        with socket.socket(fileno=os.dup(descriptors.source)) as connection:
            connection.setblocking(False)  # noqa: FBT003
            yield connection


async def receive(connection: socket.socket) -> bytes:
    return await asyncio.wait_for(asyncio.get_running_loop().sock_recv(connection, 65536), 30)


async def read_parts(connection: socket.socket) -> dict[Part, bytes]:
    reader, found = Parts(), {}
    while data := await receive(connection):
        for kind, payload in reader.feed(data):
            found[kind] = found.get(kind, b"") + payload
    return found


async def await_end(pid: int) -> None:
    async with asyncio.timeout(30):
        while os.access(f"/proc/{pid}", os.F_OK):
            await asyncio.sleep(0.05)


async def test_a_command_gets_input_and_none_of_the_agents_variables(config: Config, monkeypatch) -> None:
    monkeypatch.setenv("SWARM_CLUSTER", "somewhere")
    async with open_shell(config, "sh", "-c", 'cat; echo "[$SWARM_CLUSTER]" >&2; exit 7') as shell:
        shell.send(exec_frames.packed(Part.INPUT, b"typed") + exec_frames.packed(Part.INPUT))
        parts = await read_parts(shell)
    assert exec_frames.read_exit(parts.pop(Part.EXIT)) == 7
    assert parts == {Part.OUTPUT: b"typed", Part.ERRORS: b"[]\n"}


@pytest.mark.parametrize(("program", "code"), [("no-such-program", 127), ("/etc/passwd", 126), ("a\0", 126)])
async def test_a_program_that_cannot_start_exits_as_in_a_shell(config: Config, program, code) -> None:
    async with open_shell(config, program) as shell:
        parts = await read_parts(shell)
    assert exec_frames.read_exit(parts[Part.EXIT]) == code
    assert parts[Part.ERRORS].startswith(program.encode())


async def test_a_command_that_ignores_input_and_hangups_ends_with_its_stream(config: Config) -> None:
    async with open_shell(config, "sh", "-c", "trap '' HUP; echo $$; exec sleep 600") as shell:
        pid = int((await receive(shell))[8:])
        await asyncio.get_running_loop().sock_sendall(
            shell, exec_frames.packed(Part.INPUT, bytes(60_000)) * 2
        )
    await await_end(pid)


async def test_withdrawing_the_consent_ends_a_shell_and_refuses_the_next(config: Config) -> None:
    async with open_shell(config, "sh", "-c", "echo $$; exec sleep 600") as shell:
        pid = int((await receive(shell))[8:])
        sharing.store(config.data_dir, sharing.Sharing())
        await await_end(pid)
    with pytest.raises(SwarmletError) as refusal:
        async with open_shell(config, "true"):
            pass
    assert refusal.value.code == Code.ROOT_NOT_ALLOWED


async def test_a_sandboxed_agent_without_a_helper_names_the_command(config, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(access, "read_placement", lambda: Placement(is_root=True, unit="swarmlet"))
    monkeypatch.setattr(root_messages, "SOCKET", str(tmp_path / "missing"))
    for detail in ("is not installed", "does not respond"):
        with pytest.raises(SwarmletError, match=detail) as refusal:
            async with open_shell(config, "true"):
                pass
        assert "sudo swarmlet privileged on" in refusal.value.fields["hint"]
        (tmp_path / "missing").touch()


@pytest.mark.parametrize(
    ("agent", "words"),
    [
        (Placement(is_root=True, in_container=True), "in a container"),
        (Placement(is_root=False), "other than root"),
        (Placement(is_root=True, unit="stratoswarm"), "sandbox of stratoswarm.service"),
        (Placement(is_root=False, unit="swarmlet", is_update=True), "create-join-token --privileged"),
    ],
)
def test_only_root_on_the_host_starts_a_helper_itself(agent: Placement, words: str) -> None:
    assert words in " ".join(find_obstacle(agent))


@pytest.mark.parametrize("listed", ["", "/usr/sbin/nologin", "/bin/false", "/bin/missing"])
def test_an_account_without_a_usable_shell_gets_sh(listed: str) -> None:
    assert commands.choose_shell(listed) == "/bin/sh"


@pytest.mark.parametrize(("has_systemd", "command"), [(True, "systemctl reboot"), (False, "reboot")])
def test_a_refused_reboot_is_reported(monkeypatch, has_systemd: bool, command: str) -> None:
    def refuse(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.CompletedProcess(words, 1, "", " ".join(words))

    monkeypatch.setattr(helper, "attempt", refuse)
    monkeypatch.setattr(helper, "_NOTICE_S", 0)
    monkeypatch.setattr(helper.systemd, "is_running", lambda: has_systemd)
    near, far = socket.socketpair()
    with near, far:
        far.shutdown(socket.SHUT_WR)
        helper._reboot(near)
        assert far.recv(999) == exec_frames.packed(Part.ERRORS, command.encode()) + exec_frames.packed_exit(1)


def test_the_messages_and_the_option_of_installed_helpers_stay_the_same() -> None:
    assert node._AS_ROOT_HELPER == root_messages.AS_HELPER == "--as-root-helper"
    request = root_messages.RootRequest(("id",), (24, 80), reboot=True)
    assert (
        root_messages.pack_message(request) == b'\0\0\0003{"command":["id"],"terminal":[24,80],"reboot":true}'
    )
    assert root_messages.pack_message(root_messages.Greeting(b"abc")) == b'\0\0\0\x14{"challenge":"YWJj"}'
