"""What a shared library says about itself: machine, needed libraries, symbols and their versions.

Values in, values out: no file is opened here. pyelftools reads the tables that verify.py judges.
"""

from __future__ import annotations

import io
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from elftools.common.exceptions import ELFError
from elftools.construct import ConstructError
from elftools.elf.constants import E_FLAGS, P_FLAGS
from elftools.elf.dynamic import DynamicTag
from elftools.elf.elffile import ELFFile
from elftools.elf.enums import ENUM_DT_FLAGS

MACHINES = {
    "EM_386": "i386",
    "EM_ARM": "arm",
    "EM_X86_64": "x86_64",
    "EM_AARCH64": "aarch64",
    "EM_RISCV": "riscv",
}


class NotElfError(ValueError):
    """These bytes are no ELF file, or one that is cut short or damaged."""


@dataclass(frozen=True)
class Symbol:
    """One name of the dynamic symbol table; ``version`` is what the loader must find (``GLIBC_2.17``)."""

    name: str
    undefined: bool
    version: str | None


@dataclass(frozen=True)
class Library:
    """A shared library or program as its loader sees it."""

    machine: str
    bits: int
    hard_float: bool
    interpreter: str | None
    needed: tuple[str, ...]
    search_paths: tuple[str, ...]
    text_relocations: bool
    executable_stack: bool
    symbols: tuple[Symbol, ...]

    @property
    def arch(self) -> str:
        """The machine as platform tags spell it."""
        return "armv7l" if self.machine == "arm" and self.hard_float else self.machine


def read(data: bytes) -> Library:
    """Read an ELF file.

    Args:
        data: The whole file.

    Raises:
        NotElfError: It is none, or its tables point outside of it.
    """
    if data[:4] != b"\x7fELF" or len(data) < 52:
        raise NotElfError("not an ELF file")
    if data[4] not in {1, 2} or data[5] != 1:
        raise NotElfError("an ELF file of an unknown class or byte order")
    try:
        return _library(ELFFile(io.BytesIO(data)))
    except (ELFError, ConstructError, OverflowError, ValueError) as wrong:
        raise NotElfError(f"a damaged ELF file: {wrong}") from wrong


def _library(file: ELFFile) -> Library:
    sections = {section["sh_type"]: section for section in file.iter_sections()}
    segments = {segment["p_type"]: segment for segment in file.iter_segments()}
    tags = list(sections["SHT_DYNAMIC"].iter_tags()) if "SHT_DYNAMIC" in sections else []
    loader, stack = segments.get("PT_INTERP"), segments.get("PT_GNU_STACK")
    return Library(
        machine=MACHINES.get(file["e_machine"], f"machine {file['e_machine']}"),
        bits=file.elfclass,
        hard_float=bool(file["e_flags"] & E_FLAGS.EF_ARM_ABI_FLOAT_HARD),
        interpreter=None if loader is None else loader.get_interp_name(),
        needed=_texts(tags, "needed"),
        search_paths=_texts(tags, "rpath") + _texts(tags, "runpath"),
        text_relocations=any(map(_relocates_text, tags)),
        # No such segment: the kernel decides, and on some machines it decides for an executable stack.
        executable_stack=stack is None or bool(stack["p_flags"] & P_FLAGS.PF_X),
        symbols=tuple(_symbols(sections)),
    )


def _texts(tags: Iterable[DynamicTag], name: str) -> tuple[str, ...]:
    return tuple(getattr(tag, name) for tag in tags if tag["d_tag"] == f"DT_{name.upper()}")


def _relocates_text(tag: DynamicTag) -> bool:
    flags = tag["d_val"] if tag["d_tag"] == "DT_FLAGS" else 0
    return tag["d_tag"] == "DT_TEXTREL" or bool(flags & ENUM_DT_FLAGS["DF_TEXTREL"])


def _symbols(sections: Mapping[str, Any]) -> Iterator[Symbol]:
    """Yield the named dynamic symbols, each with the version that it asks of another library."""
    table, numbers, needs = map(sections.get, ("SHT_DYNSYM", "SHT_GNU_versym", "SHT_GNU_verneed"))
    libraries = needs.iter_versions() if needs is not None else ()
    versions = {version["vna_other"]: version.name for _, wanted in libraries for version in wanted}
    for index, symbol in enumerate(table.iter_symbols() if table is not None else ()):
        number = numbers.get_symbol(index)["ndx"] if numbers is not None else None
        if symbol.name:
            yield Symbol(symbol.name, symbol["st_shndx"] == "SHN_UNDEF", versions.get(number))
