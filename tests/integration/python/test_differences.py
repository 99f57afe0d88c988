"""A function gets the state of its program, or its call raises."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.integration.python.test_like_here import WITH_A_PACKAGE, installed, run, same_output, wheel, write
from tests.integration.python.two_nodes import access, swarm, world  # noqa: F401 - fixtures

pytestmark = [pytest.mark.timeout(240), pytest.mark.usefixtures("swarm")]


#: Prints the result of a call, or its error with the next step.
ATTEMPT = """
def attempt(call, *arguments, **options):
    try:
        print(call(*arguments, **options))
    except Exception as failure:
        print(failure, getattr(failure, "next", ""), *getattr(failure, "__notes__", ()))
"""


def on_nodes(folder: Path, main: str, files: dict[str, str] | None = None) -> tuple[str, str]:
    write(folder, {"main.py": f"from ways import executor, mapped, swarm\n{ATTEMPT}{main}", **(files or {})})
    done = run(folder, "nodes")
    assert done.returncode == 0, done.stderr
    return done.stdout, re.sub(r"preparing packages.*\n", "", done.stderr)


CONFIG = """
import dataclasses, logging, pathlib
@dataclasses.dataclass
class Settings:
    rate: float = 0.5
THRESHOLD, PARAMETERS, settings = 1, {"depth": [2]}, Settings()
ROOT, WORDS, log, _cache, model = pathlib.Path(__file__).parent, {*"abcdef"}, logging.getLogger(), {}, None
TABLE = dict.fromkeys(range(1000), 0)
"""
CHANGED = """
import config, importlib
def change():
    import config
    config.THRESHOLD, config.PARAMETERS["depth"][0], config.settings.rate = 3, 4, 0.1
def ask(_):
    return config.THRESHOLD
config._cache[1] = config.model = object()
print(mapped(ask, [0]), mapped(ask, [0], change))
change()
print(mapped(ask, [0], change))
attempt(lambda: next(swarm.map(ask, range(4), workers=2)))
importlib.reload(config)
with executor() as pool:
    attempt(lambda: pool.submit(ask, 0).result())
    config.TABLE[999] = 7
    attempt(lambda: pool.submit(ask, 0).result())
"""


def test_a_value_that_the_program_changed_in_its_modules_raises(tmp_path: Path) -> None:
    printed, warned = on_nodes(tmp_path, CHANGED, {"config.py": CONFIG})
    *same, changed, before, table = printed.splitlines()
    assert (same, before, warned) == (["[1] [3]", "[3]"], "1", "")
    assert "value for config.PARAMETERS, config.THRESHOLD, config.settings.rate set it in an  init" in changed
    assert "value for config.TABLE set it" in table


VARIABLES = """
import os, shutil
from os import environ
os.environ.update(SCALE="10", TOKEN="secret", PASSED="here", COLUMNS="80")
def ask(_):
    shutil.get_terminal_size()
    return "secret" in environ.values(), environ["PASSED"], "NOWHERE" in environ
print(mapped(ask, [0], env={"PASSED": "there"}))
with executor() as pool:
    for call in (lambda: os.getenv("SCALE", "1"), lambda: environ["SCALE"], int):
        attempt(lambda: pool.submit(call).result())
"""


def test_environment_variables_stay_here_and_one_that_is_missed_raises(tmp_path: Path) -> None:
    passed, missed, failed, later = on_nodes(tmp_path, VARIABLES)[0].splitlines()
    assert (passed, later) == ("[(False, 'there', False)]", "0")
    assert (missed[:8], "variable SCALE" in missed, failed[:7]) == ("SWL-751:", True, "'SCALE'")


@pytest.mark.parametrize(
    ("call", "files", "missed"),
    [
        ("os.path.exists('extra.json'), os.path.isfile('nowhere')", [], ["extra.json"]),
        ("configparser.ConfigParser().read('extra.json')", [], ["extra.json"]),
        ("glob.glob('*.json'), glob.glob('*.none')", ["data"], ["extra.json"]),
        ("[*Path().rglob('*.csv')]", [], ["data/t.csv"]),
        ("[*os.walk('data')]", [], ["data/t.csv"]),
        ("(climate.DATA / 't.csv').exists()", ["extra.json"], ["data/t.csv"]),
        ("climate.tables(), Path('data/t.csv').exists(), Path(__file__).resolve(), os.stat", ["data"], []),
    ],
)
def test_a_file_that_only_this_machine_has_raises(
    tmp_path: Path, call: str, files: list[str], missed: list[str]
) -> None:
    main = "import configparser, glob, os, sys\nfrom pathlib import Path\nsys.path.append('src')\n"
    main += f"import climate\nattempt(mapped, lambda _: ({call}), [0], files={files})"
    printed, warned = on_nodes(tmp_path, main, WITH_A_PACKAGE | {"extra.json": ""})
    assert (re.findall(rf"SWL-751: .* looked for {tmp_path}/(.*?),", printed), warned) == (missed, "")
    assert missed or printed.startswith("[(['t.csv'], True")


UNSENDABLE = """
import threading
attempt(lambda: next(swarm.map(str, [*range(5000), threading.Lock()])))
"""


def test_an_input_that_cannot_be_sent_raises_before_any_result(tmp_path: Path) -> None:
    assert on_nodes(tmp_path, UNSENDABLE)[0].startswith("SWL-595: input 5000 of str cannot be sent")


RERUN = """
def scale():
    frame[0] /= 100
    return frame[0]
def load():
    kept.append("model")
def remember():
    kept.append(RATE)
    return len(kept), RATE
kept = []
with executor(load) as pool:
    for RATE in (1, 2):
        frame = [60.0]
        print(pool.submit(scale).result(), pool.submit(scale).result(), pool.submit(remember).result())
"""


def test_a_call_starts_from_the_values_of_the_script_and_from_those_of_the_initializer(tmp_path) -> None:
    assert on_nodes(tmp_path, RERUN) == ("0.6 0.6 (2, 1)\n0.6 0.6 (3, 2)\n", "")


OPTIONS = """
import decimal
from ways import mapped
def divide(n):
    return decimal.Decimal(2) / n
for digits, rounding in ((2, decimal.ROUND_DOWN), (3, decimal.ROUND_UP)):
    decimal.setcontext(decimal.Context(digits, rounding, traps=[]))
    print(*mapped(divide, [3, 0]))
"""


def test_the_options_of_a_library_come_along(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": OPTIONS})
    assert same_output(tmp_path) == "0.66 Infinity\n0.667 Infinity\n"


LAZY = """
from ways import mapped
def read_excel(engine):
    try:
        __import__(engine)
    except ImportError as failure:
        raise ImportError("use pip to install it") from failure
mapped(read_excel, ["sheets"])
"""


def test_an_optional_dependency_that_was_not_sent_has_a_next_step(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": LAZY})
    done = run(tmp_path, "nodes", installed(tmp_path, wheel(tmp_path / "wheels", "sheets", "")))
    assert "next: sheets is installed on this machine, but was not sent: add  import sheets" in done.stderr


SLOW = """
import time
from swarmlet.client.functions import pools
from ways import mapped
find = pools.environment_of
pools._SLOW_S, pools.environment_of = 0.1, lambda *given: time.sleep(1) or find(*given)
mapped(abs, [0])
mapped(abs, [0], progress=True)
"""


def test_a_long_preparation_is_announced_if_there_is_no_line_of_progress(tmp_path: Path) -> None:
    write(tmp_path, {"main.py": SLOW})
    assert run(tmp_path, "nodes").stderr.count("preparing packages and files for the nodes") == 1


def test_the_environment_as_bytes_stays_on_this_machine_too(tmp_path: Path) -> None:
    main = (
        "from os import environb as env\nenv[b'KEY'] = b'1'\nprint(mapped(lambda _: b'KEY' in [*env], [0]))"
    )
    assert on_nodes(tmp_path, main)[0] == "[False]\n"


OWN_LOGGER = """
import logging, sys
sys.modules[__name__].__class__ = type("Lazy", (type(sys),), {})
class Log(logging.Logger):
    unit = "km"
logging.setLoggerClass(Log)
log = logging.getLogger("sky")
logging.setLoggerClass(logging.Logger)
UNIT = log.unit
"""
LOG_LEVELS = """
import logging, sky
sky.log.setLevel(10)
logging.getLogger("sky.io").setLevel(40)
print(mapped(lambda _: (sky.UNIT, sky.log.level, logging.getLogger("sky.io.fits").getEffectiveLevel()), [0]))
"""


def test_a_library_can_give_its_logger_and_its_module_classes_of_their_own(tmp_path: Path) -> None:
    assert on_nodes(tmp_path, LOG_LEVELS, {"sky.py": OWN_LOGGER}) == ("[('km', 10, 40)]\n", "")
