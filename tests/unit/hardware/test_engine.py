"""A container engine is known by what it answers, and never waited for long."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.hardware import engine
from tests.fakes.opening import open_to_all

DOCKER = (
    b"HTTP/1.0 200 OK\r\nServer: Docker\r\n\r\n"
    b'{"Version":"27.3.1","ApiVersion":"1.47","Components":[{"Name":"Engine"}]}'
)
PODMAN = (
    b'HTTP/1.1 200 OK\r\n\r\n{"Version":"4.9.3","ApiVersion":"1.41","Components":[{"Name":"Podman Engine"}]}'
)


@pytest.mark.parametrize(
    ("answer", "version"),
    [
        (DOCKER, "docker 27.3.1 (api 1.47)"),
        (PODMAN, "podman 4.9.3 (api 1.41)"),
        (b'HTTP/1.0 200 OK\r\n\r\n{"Version":"1"}', "docker 1"),
        (b'HTTP/1.0 500 Oops\r\n\r\n{"Version":"1"}', None),
        (b"HTTP/1.0 200 OK\r\n\r\n[]", None),
        (b"HTTP/1.0 200 OK\r\n\r\n{", None),
        (b'HTTP/1.0 200 OK\r\n\r\n{"Version":"\\u0007"}', None),
        (b"SSH-2.0-OpenSSH_9.2", None),
        (b"", None),
    ],
)
def test_an_answer_is_read(answer, version):
    assert engine.parse_version(answer) == version


@given(st.binary() | st.binary().map(lambda body: b"HTTP/1.0 200 OK\r\n\r\n" + body))
def test_no_answer_makes_reading_fail(answer):
    engine.parse_version(answer)


@contextlib.contextmanager
def serve(path, *pieces, hold=False):
    """A server on a unix socket that sends these pieces and, with ``hold``, never closes."""
    done = threading.Event()
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(path)
        listener.listen(1)

        def run():
            connection, _ = listener.accept()
            with connection:
                request = b""
                while b"\r\n\r\n" not in request:
                    request += connection.recv(4096)
                assert request.startswith(b"GET /version HTTP/1.0\r\n")
                for piece in pieces:
                    connection.sendall(piece)
                if hold:
                    done.wait(30)

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join(30)


def test_an_engine_that_answers_is_found(tmp_path):
    path = str(tmp_path / "engine.sock")
    with serve(path, DOCKER[:20], DOCKER[20:]):
        assert engine.find_engine(path) == ("docker 27.3.1 (api 1.47)", path, "", None, "")


def test_a_server_that_says_nothing_costs_a_second_at_most(tmp_path):
    path = str(tmp_path / "engine.sock")
    before = time.monotonic()
    with serve(path, hold=True):
        view = engine.find_engine(path)
    assert view.version is None
    assert view.reason == f"{path} is not responding: timed out"
    assert view.lack is engine.Lack.SILENT
    assert time.monotonic() - before < 5


def test_an_engine_that_is_slow_to_name_itself_is_known_by_its_greeting(tmp_path):
    """Podman looks up its packages for ``/version``, which takes seconds on a small board."""
    path = str(tmp_path / "engine.sock")
    greeting = (
        b"HTTP/1.0 200 OK\r\nApi-Version: 1.41\r\nLibpod-Api-Version: 4.3.1\r\n"
        b"Server: Libpod/4.3.1 (linux)\r\n\r\nOK"
    )
    done = threading.Event()
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(path)
        listener.listen()

        def run():
            slow, _ = listener.accept()
            quick, _ = listener.accept()
            assert quick.recv(4096).startswith(b"GET /_ping ")
            quick.sendall(greeting)
            quick.close()
            done.wait(30)
            slow.close()

        thread = threading.Thread(target=run)
        thread.start()
        try:
            assert engine.find_engine(path).version == "podman 4.3.1 (api 1.41)"
        finally:
            done.set()
            thread.join(30)


def test_rootless_engines_are_looked_for_where_workloads_use_them():
    own = f"/run/user/{os.getuid()}"
    assert {f"{own}/docker.sock", f"{own}/podman/podman.sock"} < set(engine.paths())


@pytest.mark.parametrize(
    ("arch", "machine", "architecture", "images"),
    [
        ("arm", "aarch64", "armv7", "linux/arm/v7"),
        ("386", "x86_64", "x86", "linux/386"),
        ("arm", "armv7l", "armv7", None),
        ("arm", "armv6l", "armv6", None),
        ("arm64", "aarch64", "arm64", None),
        ("riscv64", "riscv64", "", None),
    ],
)
def test_a_32_bit_engine_on_a_64_bit_kernel_is_told_with_the_images_that_it_runs(
    arch, machine, architecture, images
):
    assert engine.architecture_of(arch, machine) == architecture
    told = engine.narrow_system(engine.EngineView("docker 26", "/s", "", None, architecture), machine)
    assert (told and told[1]) == (images and f"use images for {images}, or install a 64-bit system")


def test_an_engine_that_could_run_nothing_is_called_too_old():
    assert engine.is_too_old("docker 17.05 (api 1.29)")
    assert not engine.is_too_old("docker 17.06 (api 1.30)")


def test_something_else_on_the_socket_is_told(tmp_path):
    path = str(tmp_path / "engine.sock")
    with serve(path, b"HTTP/1.0 404 Not Found\r\n\r\n"):
        view = engine.find_engine(path)
    assert view.reason == f"the program listening on {path} is not a container engine"
    assert view.lack is engine.Lack.FOREIGN


def test_a_socket_that_nobody_listens_on_is_told(tmp_path):
    path = str(tmp_path / "engine.sock")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(path)
    view = engine.find_engine(path)
    assert view.reason == f"{path} is not responding: connection refused"
    assert view.lack is engine.Lack.SILENT


def test_no_socket_at_all_is_told(tmp_path):
    view = engine.find_engine(str(tmp_path / "absent"))
    assert view.reason.startswith("no container engine socket found; tried: ")
    assert view.lack is engine.Lack.ABSENT


def test_an_engine_that_is_turned_off_is_not_asked():
    assert engine.find_engine("off") == (None, None, "turned off by SWARM_DOCKER_HOST", engine.Lack.OFF, "")


@pytest.mark.docker
def test_a_real_engine_is_found_where_engines_listen():
    view = engine.find_engine()
    assert view.version is not None
    assert view.version.startswith(("docker ", "podman "))
    assert view.path in engine.paths()


@pytest.mark.skipif(os.geteuid() != 0, reason="changes its user")
def test_a_socket_of_others_is_told_with_what_to_do(tmp_path):
    path = str(tmp_path / "engine.sock")
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(path)
        listener.listen(1)
        open_to_all(tmp_path)
        Path(path).chmod(0o600)
        os.seteuid(65534)
        try:
            view = engine.find_engine(path)
        finally:
            os.seteuid(0)
    assert view.version is None
    assert view.reason.startswith(f"this user has no permission to use {path}")
    assert view.lack is engine.Lack.FORBIDDEN


@pytest.mark.skipif(os.geteuid() != 0, reason="gives a socket away, which takes root")
def test_an_engine_without_root_is_known_by_the_owner_of_its_socket(tmp_path):
    path = str(tmp_path / "engine.sock")
    assert not engine.maps_root(path)
    with serve(path, DOCKER):
        assert [(os.chown(path, owner, -1), engine.maps_root(path))[1] for owner in (0, 1000, 65534)] == [
            False,
            True,
            False,
        ]
        engine.who(path)
    assert not engine.maps_root("off")
