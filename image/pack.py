"""Packs modules as bytecode into one zip from which Python imports them; the same input gives the same bytes.

Optimised twice (no docstrings, no assertions), never compared with a source, sorted, of one date. To be
run with PYTHONNODEBUGRANGES=1: no source, no column to point at, and a quarter of the bytes would be columns.
"""

from __future__ import annotations

import importlib.util
import zipfile
from collections.abc import Mapping
from pathlib import Path

import shared_values
from lean import bare, lean

OPTIMIZE = 2
# PEP 552: nobody compares the bytecode with a source. So its hash is left zero, which packs better.
UNCHECKED_HASH = (0b01).to_bytes(4, "little") + bytes(8)
DATE = (1980, 1, 1, 0, 0, 0)
LEVEL = 9

# A shared object cannot come out of a zip, so a module of its name there loads the file: `path` is below
# /usr, or wherever a one-file program was unpacked.
LOADER = """\
import sys
from importlib._bootstrap import module_from_spec, spec_from_loader
from importlib._bootstrap_external import ExtensionFileLoader
loader = ExtensionFileLoader(__name__, sys.base_prefix + {path!r})
module = module_from_spec(spec_from_loader(__name__, loader))
sys.modules[__name__] = module
loader.exec_module(module)
"""


def bytecode(source: bytes, name: str, *, annotated: bool = True, has_lines: bool = True) -> bytes:
    """Return the contents of the ``.pyc`` for ``source``; ``name`` is the file that tracebacks name.

    Without ``annotated`` its functions have no annotations; people's programs may ask the library for them.
    """
    tree = source if annotated else bare(source)
    code = lean(compile(tree, name, "exec", dont_inherit=True, optimize=OPTIMIZE), has_lines=has_lines)
    return importlib.util.MAGIC_NUMBER + UNCHECKED_HASH + shared_values.dumps(code)


def pack(
    zip_path: Path,
    members: Mapping[str, bytes],
    files: Mapping[str, bytes] | None = None,
    **options: bool,
) -> None:
    """Write ``members`` (path with ``.py`` to source) by :func:`bytecode`, and ``files`` as they are."""
    content = {name + "c": bytecode(text, name, **options) for name, text in members.items()}
    content |= files or {}
    with zipfile.ZipFile(zip_path, "w", zipfile.ZIP_DEFLATED, compresslevel=LEVEL) as archive:
        for name, data in sorted(content.items()):
            entry = zipfile.ZipInfo(name, DATE)
            entry.compress_type = zipfile.ZIP_DEFLATED
            entry.external_attr = 0o100644 << 16
            entry.create_system = 3
            archive.writestr(entry, data, compresslevel=LEVEL)
