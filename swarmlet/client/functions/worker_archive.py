"""Packs the program of workers, with cloudpickle, as a zip that Python runs.

It holds bytecode, so that no worker compiles it: workers have this program's minor version of Python.
"""

from __future__ import annotations

import functools
import importlib.util
import io
import pkgutil
import zipfile
from types import CodeType, ModuleType
from typing import Final

import cloudpickle

from swarmlet.client.functions import worker
from swarmlet.client.functions.pickler import marshalled
from swarmlet.client.uploads import Local, from_bytes

NAME: Final = "_swarmlet_worker.zip"
PACKAGE: Final = "_swarmlet_worker"
#: Imports make no garbage; ``main`` enables the collector again.
_MAIN: Final = f"import gc\ngc.disable()\nfrom {PACKAGE}.server import main\nmain()\n"
#: PEP 552: bytecode with the hash of a source, which nobody checks.
_HEADER: Final = importlib.util.MAGIC_NUMBER + (0b01).to_bytes(4, "little") + bytes(8)


@functools.cache
def archive() -> Local:
    """Return the zip; each run of one installation makes the same bytes."""
    with zipfile.ZipFile(buffer := io.BytesIO(), "w") as packed:
        packed.writestr(zipfile.ZipInfo("__main__.py"), _MAIN)
        for folder, package in ((PACKAGE, worker), ("cloudpickle", cloudpickle)):
            for name, code in _modules(package).items():
                bytecode = _HEADER + marshalled(code)
                packed.writestr(zipfile.ZipInfo(f"{folder}/{name}.pyc"), bytecode)
    return from_bytes(buffer.getvalue(), NAME)


def _modules(package: ModuleType) -> dict[str, CodeType]:
    """Return the code of a package's modules, by the names of their files."""
    inner = {one.name: f"{package.__name__}.{one.name}" for one in pkgutil.iter_modules(package.__path__)}
    return {file: _code(module) for file, module in {"__init__": package.__name__, **inner}.items()}


def _code(module: str) -> CodeType:
    code: CodeType = importlib.util.find_spec(module).loader.get_code(module)  # type: ignore[union-attr]
    return code
