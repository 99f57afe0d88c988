"""``make proof ONLY=network``: a web server, an API and PostgreSQL on three nodes behind two routers.

``gate`` and ``one`` share a router, which forwards the ports 80 and 443; ``store`` has another. An
observer outside asks their domain 200 times a second, whatever the answers take; half of it stores orders.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import NamedTuple

import aiohttp
import docker
import pytest

from swarmlet.model.proxy_workload import IMAGE
from swarmlet.workloads.containers.identity import LABEL_NODE
from tests.integration.harness import eventually
from tests.integration.home import Home, home_in
from tests.integration.internet import Authority, Visitor, caddy_image, names_for
from tests.tiers.prove import BASE

pytestmark = [
    pytest.mark.timeout(1800),
    pytest.mark.proof("network"),
]

RATE, URL = 200, "https://shop.example.com/api"
PROGRAMS = Path(__file__).parents[2] / "fixtures/programs"


class Request(NamedTuple):
    number: int
    began_s: float
    took_s: float
    failure: str


class Observer:
    """Asks as browsers do, over connections that it keeps, and repeats nothing."""

    def __init__(self, visitor: Visitor) -> None:
        self._visitor = visitor
        self.requests: list[Request] = []
        self._open: dict[int, float] = {}
        self._is_over = False

    @contextlib.contextmanager
    def asking(self) -> Iterator[None]:
        def run() -> None:
            self._visitor.host.enter()
            asyncio.run(self._ask_all())

        thread = threading.Thread(target=run)
        thread.start()
        try:
            yield
        finally:
            self._is_over = True
            thread.join()

    async def _ask_all(self) -> None:
        connector, began = aiohttp.TCPConnector(limit=0, ssl=self._visitor.tls), time.monotonic()
        timeout = aiohttp.ClientTimeout(10)
        async with (
            aiohttp.ClientSession(connector=connector, timeout=timeout) as session,
            asyncio.TaskGroup() as tasks,
        ):
            session._retry_connection = False
            for number in count():
                if self._is_over:
                    return
                await asyncio.sleep(began + number / RATE - time.monotonic())
                tasks.create_task(self._ask(session, number))

    async def _ask(self, session: aiohttp.ClientSession, number: int) -> None:
        began = self._open[number] = time.monotonic()
        method, body = ("POST", str(number)) if number % 2 else ("GET", None)
        named = {"headers": {"Host": "shop.example.com"}, "server_hostname": "shop.example.com"}
        try:
            async with session.request(
                method, f"https://{self._visitor.address}/api", data=body, **named
            ) as answer:
                is_of_proxy = b"is not responding" in await answer.read()
                failure = "" if answer.status == 200 else f"{answer.status}{' of the proxy' * is_of_proxy}"
        except (aiohttp.ClientError, TimeoutError) as error:
            failure = type(error).__name__
        self.requests.append(Request(number, began, time.monotonic() - began, failure))
        del self._open[number]

    def _is_well(self) -> bool:
        recent = time.monotonic() - 3
        answers = [one.failure for one in self.requests[-10 * RATE :] if one.began_s > recent]
        return len(answers) > 2 * RATE and not any(answers)

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[Counter[str]]:
        """Count the failures of the requests from the start of a block until all is well again."""
        began, failures = time.monotonic(), Counter[str]()
        yield failures
        time.sleep(3)
        eventually(self._is_well, f"answers after {name}", 180)
        ended = time.monotonic()
        eventually(lambda: min([*self._open.values(), ended]) == ended, "the last answers")
        own = [one for one in self.requests.copy() if began <= one.began_s < ended]
        failures.update(one.failure for one in own if one.failure)
        failed, took = [one.began_s for one in own if one.failure], sorted(one.took_s for one in own)
        gap = f" within {max(failed) - min(failed):.1f} s {dict(failures)}" if failed else ""
        times = f"median {took[len(took) // 2] * 1000:.0f} ms, longest {took[-1]:.2f} s"
        print(f"{name}: {len(own)} requests in {ended - began:.0f} s, {len(failed)} failed{gap}; {times}")


def forward(home: Home, router: str, node: str) -> None:
    rule = f"add rule ip t in iifname eth0 tcp dport {{ 80, 443 }} dnat to {home.host(node).address}"
    chain = "add chain ip t in { type nat hook prerouting priority dstnat; }"
    subprocess.run(home.host(router).command(["nft", f"{chain}; {rule}"]), check=True)


def test_no_request_fails_through_updates_and_a_move_and_no_order_is_lost(tmp_path: Path) -> None:
    folder = shutil.copytree(PROGRAMS / "orders", tmp_path / "orders")
    shutil.copy(PROGRAMS / "start.sh", folder)
    (folder / "password").write_text("sesame")
    with contextlib.closing(docker.APIClient(version="auto")) as engine, home_in(tmp_path) as home:
        caddy_image(engine, IMAGE)
        home.forks = False
        home.behind_router("gate", "one")
        home.behind_router("store")
        outside, router = home.host("outside"), home.host("rgate")
        forward(home, "rgate", "gate")
        home.network.plug_in(str(os.getpid()), "10.77.0.200", "lan")  # the way out of the engine's containers

        def deploy(version: int) -> None:
            (folder / ".env").write_text(f"IMAGE={BASE}\nVERSION={version}\n")
            home.stratoswarm_ok("deploy", str(folder), timeout_s=600)

        with names_for([home.desk, outside], {"shop.example.com": router.address}):
            home.start_cluster()
            token = home.token("--allow", "docker,root,ports", "--uses", "3")
            agents = {name: home.device(name, token=token) for name in ("gate", "one", "store")}
            uids = {name: home.wait_state(name, "ready")["node_uid"] for name in agents}
            authority = Authority(home, outside)
            home.stratoswarm_ok("domains", "on", "gate", *authority.options)
            deploy(1)
            if where(home) != "one":
                home.stratoswarm_ok("migrate", "api", "--to", "one", timeout_s=200)
            home.until_why("web", "https://shop.example.com is served\n")
            visitor = Visitor(outside, router.address, authority.root)
            eventually(lambda: visitor.ask(URL).status == 200, "the first answer")
            observer = Observer(visitor)
            with observer.asking():
                with observer.step("at rest") as failures:
                    time.sleep(10)
                counted = [failures]
                for version in (2, 3):
                    with observer.step(f"the update to version {version}") as failures:
                        deploy(version)
                    counted.append(failures)
                    assert visitor.ask(URL).body == b"%d" % version
                source = where(home)
                with observer.step(f"the move of the API from {source}") as failures:
                    home.stratoswarm_ok(
                        "migrate", "api", "--to", "store" if source == "one" else "one", timeout_s=200
                    )
                counted.append(failures)
                if where(home) != "one":
                    with observer.step("the move back") as failures:
                        home.stratoswarm_ok("migrate", "api", "--to", "one", timeout_s=200)
                    counted.append(failures)
                with observer.step("the node of the API loses power"):
                    home.host("one").unplug()
                    agents["one"].kill()
                    for container in engine.containers(filters={"label": f"{LABEL_NODE}={uids['one']}"}):
                        engine.kill(container)
                with observer.step(f"the coordinator is killed for 10 s, with the API on {where(home)}"):
                    home.coordinator.kill()
                    time.sleep(10)
                    home.start_cluster()
            stored = set(map(int, visitor.ask(f"{URL}/all").body.split()))
    acknowledged = {one.number for one in observer.requests if one.number % 2 and not one.failure}
    print(
        f"{len(acknowledged)} orders were acknowledged, and {len(acknowledged - stored)} of them are missing"
    )
    assert (acknowledged - stored, [failures for failures in counted if failures]) == (set(), [])


def where(home: Home) -> str:
    """Return the node on which the API runs."""
    replicas = home.ask("/v1/workloads/api")["assignments"]
    return next(replica["node"] for replica in replicas if replica["state"] == "running")
