"""The signed description of one program file, and the order of versions. Pure.

A release lies beside its file as ``FILE.sig``: the lines of :func:`signed_text`, then the key and the
signature. ``image/sign.sh`` writes it.
"""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec

#: The processors for which programs are built, as the names of their files have them.
PROCESSORS: Final = ("x86_64", "arm64", "armv7")
#: The suffix of the file that describes a program's file.
SIGNATURE_SUFFIX: Final = ".sig"
#: The most bytes of a program's file, four times the largest one.
MOST_BYTES: Final = 100_000_000

_HEADING: Final = "swarmlet release 1"
_NUMBER: Final = r"(0|[1-9][0-9]{0,8})"
_VERSION: Final = rf"\A{_NUMBER}\.{_NUMBER}\.{_NUMBER}(?:(a|b|rc){_NUMBER})?\Z"

#: The kinds of versions that have the same three numbers, in their order; the last is the final one.
_STAGES: Final = ("a", "b", "rc", None)

#: Three numbers, as ``0.2.0`` or ``1.0.0rc1``. It is safe as the name of a directory.
Version = Annotated[str, msgspec.Meta(pattern=_VERSION)]
_Hex32 = Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{64}\Z")]


class Release(msgspec.Struct, frozen=True, kw_only=True):
    """One file of one program, as the owner of ``key`` signed it.

    Attributes:
        program: ``swarmlet`` or ``stratoswarm``.
        version: What the program says of itself.
        processor: One of :data:`PROCESSORS`.
        sha256: The digest of the file, hex.
        size: The bytes of the file.
        key: The Ed25519 public key, hex.
        signature: The signature of :func:`signed_text`, hex.
    """

    program: Annotated[str, msgspec.Meta(pattern=r"\A(swarmlet|stratoswarm)\Z")]
    version: Version
    processor: Annotated[str, msgspec.Meta(pattern=r"\A[a-z0-9_]{1,16}\Z")]
    sha256: _Hex32
    size: Annotated[int, msgspec.Meta(ge=1, le=MOST_BYTES)]
    key: _Hex32
    signature: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f]{128}\Z")]


def signed_text(release: Release) -> str:
    """Return the lines that the signature covers."""
    names = ("program", "version", "processor", "sha256", "size")
    return _HEADING + "\n" + "".join(f"{name} {getattr(release, name)}\n" for name in names)


def text_of(release: Release) -> str:
    """Return the content of a release's ``.sig`` file."""
    return f"{signed_text(release)}key {release.key}\nsignature {release.signature}\n"


def parse(text: str) -> Release:
    """Return the release in the content of a ``.sig`` file, without checking its signature.

    Raises:
        ValueError: The text is none.
    """
    heading, *lines = text.splitlines() or [""]
    if heading != _HEADING:
        raise ValueError(f"it does not begin with '{_HEADING}'")
    fields = dict(line.partition(" ")[::2] for line in lines)
    return msgspec.convert(fields, Release, strict=False)


def is_higher(version: str, than: str) -> bool:
    """Return whether ``version`` comes after ``than``; a text that is no version comes before all others."""
    return _numbers(version) > _numbers(than)


def _numbers(version: str) -> tuple[int, ...]:
    found = re.match(_VERSION, version)
    if found is None:
        return ()
    *numbers, stage, serial = found.groups()
    return (*map(int, numbers), _STAGES.index(stage), int(serial or 0))


def processor_of(machine: str, bits: int) -> str:
    """Return the processor of a program of so many ``bits`` on a kernel's ``machine``; empty for others."""
    if machine == "x86_64":
        return machine if bits == 64 else ""
    if machine in {"aarch64", "arm64", "armv7l", "armv8l"}:
        return "arm64" if bits == 64 else "armv7"
    return ""
