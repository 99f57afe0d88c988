"""A release with a migration and ``start-first``, on a real engine, while visitors keep coming."""

from __future__ import annotations

import http.client
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import groupby
from pathlib import Path

import pytest

from tests.fakes.images import shell_image
from tests.fakes.ports import free_port
from tests.integration.harness import World, eventually

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]

#: The migration asks the site for its version, so its output shows which one served meanwhile.
FILE = """
name: shop
services:
  migrate:
    image: {image}
    command: sh -c 'echo "to {version}, serving $$(wget -qO- http://web/)"; exit {code}'
  web:
    image: {image}
    command: sh -c 'echo {version} >/tmp/index.html; exec httpd -f -h /tmp'
    init: true
    ports: ["127.0.0.1:{port}:80"]
    depends_on: &migrated {{migrate: {{condition: service_completed_successfully}}}}
    deploy: {{update_config: {{order: start-first, monitor: 1s}}}}
  worker:
    image: {image}
    command: sh -c 'echo {version}; exec sleep 600'
    init: true
    depends_on: *migrated
    deploy: {{update_config: {{monitor: 1s}}}}
"""


def fetch_page(port: int) -> str:
    """Return the page, or what went wrong."""
    try:
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
            connection.request("GET", "/")
            return connection.getresponse().read().decode().strip()
    except (OSError, http.client.HTTPException) as failure:
        return repr(failure)


@contextmanager
def visit(port: int) -> Iterator[list[str]]:
    """Yield the answers to one request after another, until the block ends."""
    answers, leaving = [fetch_page(port)], threading.Event()

    def keep_asking() -> None:
        while not leaving.wait(0.01):
            answers.append(fetch_page(port))

    visitor = threading.Thread(target=keep_asking)
    visitor.start()
    try:
        yield answers
    finally:
        leaving.set()
        visitor.join()


def test_visitors_see_no_error_during_a_broken_and_a_good_migration(world: World, tmp_path: Path) -> None:
    file, port = tmp_path / "compose.yaml", free_port()
    world.start_coordinator()
    world.device("pi", token=world.token("--allow", "docker"))
    world.wait_state("pi", "ready")

    def list_replicas() -> list[tuple[str, str]]:
        rows = (world.workload(name)["assignments"] for name in ("web", "worker"))
        return [(one["assignment_id"], one["state"]) for row in rows for one in row]

    with shell_image() as image:

        def write(version: str, code: int = 0) -> str:
            file.write_text(FILE.format(image=image, version=version, code=code, port=port))
            return str(file)

        try:
            world.stratoswarm_ok("deploy", write("one"))
            eventually(lambda: fetch_page(port) == "one", "the first version serving")
            before = list_replicas()
            with visit(port) as answers:
                failed = world.stratoswarm("deploy", write("two", code=3))
                assert (failed.returncode, "migrate failed" in failed.stderr) == (1, True), failed.stderr
                assert list_replicas() == before

                assert "runs before the old version stops" in world.stratoswarm_ok("deploy", write("three"))
                assert "to three, serving one" in world.stratoswarm_ok("logs", "shop/migrate")
                eventually(lambda: not {*before} & {*list_replicas()}, "the end of the old replicas")
                eventually(lambda: answers[-20:] == ["three"] * 20, "only the new version serving")
            assert {*answers} == {"one", "three"}, [answer for answer, _ in groupby(answers)]
        finally:
            world.stratoswarm("stop", "--app", "shop")
