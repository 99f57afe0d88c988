"""Reads the passphrase of a backup from a file or from a terminal."""

from __future__ import annotations

import os

from swarmlet.cli.render import Renderer
from swarmlet.client.inputs import open_input
from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, text_of, trimmed
from swarmlet.config.token_file import judge_mode
from swarmlet.errors import SwarmletError, usage_error

#: No passphrase is longer, in bytes.
_MOST = 1024
_HINT = "write a passphrase into a file that only you can read:  --passphrase-file FILE"


def take_passphrase(path: str | None, render: Renderer, *, twice: bool) -> bytes:
    """Return the passphrase in the file ``path``, or ask for it.

    Args:
        path: A file, of which the first line counts; ``-`` is standard input, ``None`` asks on the terminal.
        render: Prints warnings.
        twice: Ask again and compare, because a typing error would only show at the restore.

    Raises:
        SwarmletError: ``SWL-400``.
    """
    passphrase = _ask(twice=twice) if path is None else _read(path, render)
    if not passphrase:
        source = "an empty passphrase" if path is None else f"the passphrase file {path} is empty; it"
        raise usage_error(f"{source} would protect nothing", _HINT)
    return passphrase


def _read(path: str, render: Renderer) -> bytes:
    try:
        with open_input(path) as file:
            verdict = judge_mode(os.fstat(file.fileno()).st_mode)
            line = _normalized(text_of(file.read(MOST_BYTES + 1)).partition("\n")[0])
    except UnclearError as failure:
        raise _refused(path, str(failure), _HINT) from None
    except OSError as failure:
        raise _refused(path, f"cannot be read: {(failure.strerror or '?').lower()}", _HINT) from None
    if verdict.refused:
        raise _refused(path, "can be written by other users, so it is not safe to use", f"chmod 600 {path}")
    if len(line) > _MOST:
        raise _refused(path, f"is invalid: its first line is longer than {_MOST} bytes", _HINT)
    if verdict.warning:
        render.warn(f"the passphrase file {path} {verdict.warning}")
    return line


def _refused(path: str, why: str, hint: str) -> SwarmletError:
    return usage_error(f"the passphrase file {path} {why}", hint)


def _ask(*, twice: bool) -> bytes:
    import getpass  # noqa: PLC0415 - only where a person is

    try:
        # Without a terminal nobody can answer, and standard input may be the backup itself.
        os.close(os.open("/dev/tty", os.O_RDWR | os.O_CLOEXEC))
    except OSError:
        raise usage_error(
            "the command needs a passphrase, but there is no terminal to prompt for one", _HINT
        ) from None
    try:
        typed = getpass.getpass("passphrase of the backup: ")
        if twice and typed and getpass.getpass("the same passphrase again: ") != typed:
            raise usage_error("the two passphrases do not match", "run the same command again")
    except EOFError:
        return b""
    return _normalized(typed)


def _normalized(text: str) -> bytes:
    """Return a passphrase without invisible differences, so that it can be typed from paper on any keyboard.

    These are spaces at its ends, wide and protected ones, and the two ways to write an umlaut (RFC 8265).
    Quotation marks stay.
    """
    import unicodedata  # noqa: PLC0415 - only here

    composed = unicodedata.normalize("NFC", text)
    spaced = "".join(" " if unicodedata.category(character) == "Zs" else character for character in composed)
    return trimmed(spaced).encode("utf-8", "surrogateescape")
