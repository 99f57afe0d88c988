"""Which packages and own modules go to the nodes."""

from __future__ import annotations

import functools
from importlib import metadata
from pathlib import Path

import pytest

from swarmlet.client.deploy import pip
from swarmlet.client.environment import imports, installed, requirement_sources
from swarmlet.client.functions.pickling import function_of
from swarmlet.client.functions.worker import calls


def write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def test_a_function_needs_what_it_refers_to_and_what_it_imports() -> None:
    def work() -> object:
        def inner() -> object:
            from yaml import nodes  # noqa: PLC0415

            return nodes

        return inner, pytest.approx

    needed = imports.resolve(function_of(work).modules)
    assert (needed.installed, needed.own) == ({"yaml", "pytest"}, {})


def test_a_plain_lambda_needs_no_package() -> None:
    assert imports.resolve(function_of(lambda n: n + 1).modules) == (set(), {}, set(), set(), {})


def test_imports_are_followed_through_own_modules_alone(tmp_path: Path) -> None:
    write(tmp_path, {
        "train.py": "import json, nowhere\nfrom shop.prices import tea",
        "shop/__init__.py": "",
        "shop/prices.py": "from . import tax\ndef tea():\n    import beside",
        "shop/tax.py": "from .deep.er import x",
        "shop/deep/er.py": "import yaml",
        "shop/test_prices.py": "import pytest",
        "beside.py": "syntax error(",
        "unused.py": "",
    })  # fmt: skip
    needed = imports.of_script(tmp_path / "train.py", only_beside=False)
    own = {"shop": (tmp_path / "shop",), "beside": (tmp_path / "beside.py",)}
    assert needed == ({"yaml"}, own, {"nowhere"}, {"yaml", "nowhere"}, {})


def test_installed_versions_are_pinned_with_what_they_need_on_linux() -> None:
    def pin(name: str) -> str:
        return f"{name}=={metadata.version(name)}"

    pins = installed.pinned(["PyTest>=1"])
    assert {pin("pytest"), pin("pluggy")} <= {*pins}
    assert not any(line.startswith(("colorama", "hypothesis")) for line in pins)
    assert installed.pinned(["pytest", "pluggy==0.1", "more.txt"]) == [
        pin("pytest"),
        "pluggy==0.1",
        "more.txt",
    ]


def test_the_argument_comes_before_the_block_and_that_before_what_is_installed(tmp_path: Path) -> None:
    script = tmp_path / "main.py"
    script.write_text('# /// script\n# dependencies = ["swarmlet[client]", "apples==1"]\n# ///\n')
    assert requirement_sources.chosen(["pears"], script, ["yaml"], print).requirements == ("pears",)
    assert requirement_sources.chosen(None, script, ["yaml"], print).requirements == ("apples==1",)
    script.write_text("")
    source = requirement_sources.chosen(None, script, ["yaml"], print)
    assert source == ((f"pyyaml=={metadata.version('pyyaml')}",), "this environment", (), set())


def test_a_cached_function_of_the_program_travels_by_value_and_one_of_a_module_by_its_name() -> None:
    @functools.lru_cache(maxsize=7)
    def fibonacci(n: int) -> int:
        return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

    copy = calls.Loader(function_of(fibonacci).pickled.parts).load()
    assert (copy(30), copy.cache_info().maxsize, fibonacci.cache_info().misses) == (832040, 7, 0)
    assert "swarmlet.client.deploy.pip" in function_of(pip.find).modules
