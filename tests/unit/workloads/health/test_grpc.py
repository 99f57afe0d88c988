"""Health by gRPC: any answer is judged within bounds, and a real server understands the question."""

from __future__ import annotations

import asyncio
import os
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.spec import HealthCheck
from swarmlet.model.workload import Resources
from swarmlet.workloads.driver_protocol import Job
from swarmlet.workloads.health.checker import check_once
from swarmlet.workloads.health.grpc import MOST_BYTES, Answer
from swarmlet.workloads.logs.output import LogBuffer
from tests.fakes.drivers import FakeRun
from tests.unit.workloads.samples import assignment

NO_GRPC = "did not get a plaintext gRPC response"
REFUSED = "was refused: the server has no health service, or no service with that name"
UNKNOWN = "returned UNKNOWN, or the server has no service with that name"
SERVER = """
import sys, grpc
from concurrent.futures import ThreadPoolExecutor
from grpc_health.v1 import health, health_pb2_grpc
server, service = grpc.server(ThreadPoolExecutor(1)), health.HealthServicer()
for name, status in {"cart": 1, "ü" * 200: 1, "mail": 2, "new": 0}.items():
    service.set(name, status)
health_pb2_grpc.add_HealthServicer_to_server(service, server)
port = server.add_insecure_port("127.0.0.1:0")
server.start()
print(port, flush=True)
sys.stdin.read()
"""


def frame(kind: int, flags: int = 0, stream: int = 1, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes((kind, flags)) + stream.to_bytes(4) + payload


SETTINGS, HEADERS, TRAILERS = frame(4, stream=0), frame(1, 4, payload=b"\x88"), frame(1, 5)
SERVING = b"\0\0\0\0\x02\x08\x01"
FRAMES = st.builds(
    frame, st.integers(0, 9), st.sampled_from([0, 1, 4, 8, 9]), st.integers(0, 2), st.binary(max_size=12)
)


def judged(data: bytes, size: int = 4096) -> tuple[str | None, bytes]:
    answer = Answer()
    parts = (*(data[start : start + size] for start in range(0, len(data), size)), b"")
    replies = b"".join(answer.feed(part) for part in parts if answer.problem is None)
    return answer.problem, replies


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        (SETTINGS + HEADERS + frame(0, payload=SERVING) + TRAILERS, ""),
        (SETTINGS + frame(0, 8, payload=b"\x02" + SERVING[:6] + b"\0\0") + frame(0, 1, payload=b"\x01"), ""),
        (SETTINGS + frame(0, 1, payload=SERVING[:6] + b"\x02"), "returned NOT_SERVING"),
        (SETTINGS + frame(0, 1, payload=bytes(5)), UNKNOWN),
        (SETTINGS + TRAILERS, REFUSED),
        (SETTINGS + frame(0, 1, stream=3, payload=SERVING), "closed the connection without a response"),
        (SETTINGS + frame(0, 1, payload=b"<html>"), NO_GRPC),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", NO_GRPC),
        (b"\x15\x03\x01\0\x02\x02F", NO_GRPC),
    ],
)
def test_an_answer_is_judged_by_its_message(data: bytes, problem: str) -> None:
    assert judged(data)[0] == problem


def test_settings_and_pings_are_acknowledged_and_a_server_that_never_ends_is_left() -> None:
    problem, replies = judged(SETTINGS + frame(6, 0, 0, b"12345678") * 10_000)
    assert problem == NO_GRPC
    assert replies.startswith(frame(4, 1, 0) + frame(6, 1, 0, b"12345678"))
    assert len(replies) <= MOST_BYTES


@given(st.lists(FRAMES | st.binary(max_size=12) | st.just(frame(0, payload=SERVING))), st.integers(1, 20))
def test_any_answer_gets_one_judgment_however_it_is_cut(parts: list[bytes], size: int) -> None:
    data = SETTINGS + b"".join(parts)
    problem, replies = judged(data, size)
    assert (problem, replies) == judged(data)
    assert problem is not None
    assert problem or b"\x08" in data
    assert len(replies) <= len(data)


@pytest.mark.core
@pytest.mark.skipif(
    "GRPC_PYTHON" not in os.environ, reason="GRPC_PYTHON names no Python with grpcio-health-checking"
)
def test_a_real_server_answers_about_itself_and_its_services() -> None:
    class Local(FakeRun):
        async def address(self, port: int, *, udp: bool = False) -> tuple[str, int]:
            return "127.0.0.1", port

    async def ask(port: int, service: str) -> str | None:
        run = Local(Job(assignment(), Resources()), LogBuffer(), stubborn=False)
        return (await check_once(run, HealthCheck(grpc=True, service=service, port=port, timeout_s=60))).text

    words = [os.environ["GRPC_PYTHON"], "-c", SERVER]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        port = int(server.stdout.readline())
        answers = [asyncio.run(ask(port, name)) for name in ("", "cart", "ü" * 200, "mail", "new", "nobody")]
    assert answers[:3] == ["", "", ""]
    assert answers[3:] == [
        "gRPC check of mail returned NOT_SERVING",
        f"gRPC check of new {UNKNOWN}",
        f"gRPC check of nobody {UNKNOWN}",
    ]
