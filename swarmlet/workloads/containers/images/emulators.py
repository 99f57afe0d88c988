"""Finds out whether the kernel has an emulator for programs of another processor (``binfmt_misc``)."""

from __future__ import annotations

from pathlib import Path

_HANDLERS = Path("/proc/sys/fs/binfmt_misc")
#: The number of each processor in the head of a program (``e_machine`` of ELF), in the processor's order.
_MACHINES = {
    "amd64": "3e00", "386": "0300", "arm64": "b700", "arm": "2800", "riscv64": "f300", "ppc64le": "1500",
    "s390x": "0016", "mips64le": "0800", "loong64": "0201",
}  # fmt: skip
#: The position of that number among the hex digits of a handler's ``magic``.
_MACHINE = slice(36, 40)


def is_emulated(processor: str, handlers: Path = _HANDLERS) -> bool:
    """Return whether programs for ``processor``, named as in images, are emulated here. Blocks."""
    try:
        texts = [path.read_text() for path in handlers.iterdir() if path.name not in {"register", "status"}]
    except (OSError, ValueError):
        return False
    magics = (text.partition("\nmagic ")[2] for text in texts if text.startswith("enabled"))
    return any(magic[_MACHINE] == _MACHINES.get(processor) for magic in magics)
