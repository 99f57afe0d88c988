"""Shared by all tests: the seed, and what this machine can do.

An ordinary run tries the same inputs every time, so that a rare input fails no unrelated change.
``make explore`` looks for new ones.
"""

from __future__ import annotations

import gc
import os
import random
import signal
import subprocess
import sys
from collections.abc import Generator

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

pytest_plugins = ["tests.tiers.plugin"]


def _seed_of(text: str) -> int:
    return random.SystemRandom().randrange(2**32) if text == "fresh" else int(text)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seed", default="0", help="seed of simulations and randomised tests, or 'fresh'")
    parser.addoption(
        "--explore",
        type=int,
        default=0,
        metavar="N",
        help="give properties N times as many examples, all new",
    )


def _isolate() -> None:
    """Hide from the tests how they were started, and the Swarmlet that the user may have set up."""
    for name in [name for name in os.environ if name.startswith(("SWARM_", "STRATOSWARM_"))]:
        del os.environ[name]
    os.environ["SWARM_CLOUD"] = "off"  # a machine that runs the tests may be in a cloud itself
    os.environ["STRATOSWARM_FETCH_IMAGES"] = "false"  # a made-up name would be looked for on Docker Hub
    # Programs inherit the signals that  nohup  or  &  ignores. They do not inherit a handler.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler if number == signal.SIGINT else lambda *_: None)


def pytest_configure(config: pytest.Config) -> None:
    """Set how Hypothesis draws examples, before any test is imported."""
    _isolate()
    explores = config.getoption("--explore") > 0
    settings.register_profile(
        "swarmlet",
        settings.get_profile("default"),
        max_examples=50,
        deadline=None,
        derandomize=not explores,
        print_blob=True,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.load_profile("swarmlet")
    if not explores:
        # Hypothesis also draws the literals of all imported modules: any change would change the examples.
        pytest.MonkeyPatch().setattr(providers, "is_local_module_file", lambda _path: False)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector from scanning all modules and tests again and again; they stay anyway."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.fixture
def seed(request: pytest.FixtureRequest) -> int:
    """The seed that ``--seed`` names, printed when the test fails."""
    chosen = _seed_of(request.config.getoption("--seed"))
    print(f"seed: {chosen}  (replay with --seed {chosen})")
    return chosen


def _keep_randomised(items: list[pytest.Item], times: int) -> None:
    """Keep only the properties and the tests with a seed, and multiply the examples of the properties."""
    properties = [item for item in items if item.get_closest_marker("hypothesis")]
    items[:] = [item for item in items if item in properties or "seed" in getattr(item, "fixturenames", ())]
    for item in properties:
        item.add_marker(pytest.mark.timeout(60 * times))
    for test in {item.cls if hasattr(item.cls, "settings") else item.function for item in properties}:
        name = (
            "settings" if isinstance(test, type) else "_hypothesis_internal_use_settings"
        )  # a state machine
        usual = getattr(test, name)
        setattr(test, name, settings(usual, max_examples=usual.max_examples * times))


def _engine_answers() -> bool:
    try:
        found = subprocess.run(["docker", "version"], capture_output=True, timeout=20, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return found.returncode == 0


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the tests that use this machine's engine, and all in a file that starts engines of its own.

    Tests of what the image holds stay on the engine that built it, where some of them fetch packages.
    """
    imported = vars(item.module).values() if isinstance(item, pytest.Function) else ()
    own = sys.modules.get("tests.integration.own_engines")
    uses = item.get_closest_marker("docker") and not item.get_closest_marker("image")
    if uses or (own and any(one is own for one in imported)):
        item.add_marker(pytest.mark.engine)


@pytest.hookimpl(trylast=True)  # after Hypothesis has marked its tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Skip, with the reason, what this machine cannot do."""
    if times := config.getoption("--explore"):
        _keep_randomised(items, times)
    wanted = {mark.name for item in items for mark in item.iter_markers()}
    no_engine = "docker" in wanted and not _engine_answers()
    if no_engine and os.environ.get("TEST_ENGINE", "").startswith("docker"):
        raise pytest.UsageError(f"{os.environ['TEST_ENGINE']} was started for the tests, and does not answer")
    no_namespaces = os.geteuid() != 0
    for item in items:
        if no_engine and item.get_closest_marker("docker"):
            item.add_marker(pytest.mark.skip(reason="no Docker Engine answers"))
        if no_namespaces and item.get_closest_marker("netns"):
            item.add_marker(pytest.mark.skip(reason="network namespaces need root"))
