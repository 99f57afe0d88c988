"""Reads a join token from an argument, a file or standard input: the first that is given.

Any text with one token in it will do: a file with a comment, the whole command that was to be run.

The text in a file or on standard input is read natively and never becomes a Python string (T11). A token on
the command line already was one, and other users could see it until ``arguments.py`` hid it, so the user
gets a warning.
"""

from __future__ import annotations

import contextlib
import os
import stat
from typing import Final

from swarmlet._native import NativeError, Token
from swarmlet.cli.render import Renderer
from swarmlet.config.text_decoding import UnclearError, text_of, trimmed
from swarmlet.config.token_file import open_token_file
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.model.ephemeral import is_ephemeral_jti

#: No token is this short, so the content of a shorter file may be read.
_SHORT_BYTES = 64
#: The position of the token's id among its claims.
_JTI: Final = 3


def take_token(text: str | None, path: str | None, render: Renderer) -> Token | None:
    """Return the token that was given, or ``None`` when none was.

    Args:
        text: From ``--token``; ``-`` is standard input.
        path: From ``--token-file`` or ``SWARM_AUTH_TOKEN_FILE``; ``-`` is standard input.
        render: Prints warnings.

    Raises:
        SwarmletError: ``SWL-101`` to ``SWL-103`` for what is no token, ``SWL-126`` for several, ``SWL-113``,
            ``SWL-114``, ``SWL-125`` for its file, ``SWL-118`` where nothing is.
    """
    try:
        if text is not None and not text.strip():
            raise error(Code.TOKEN_EMPTY, source="--token")
        if text is not None and text != "-":
            render.warn(
                "other users of this machine can read a token on the command line; safer: --token-file FILE"
            )
            return Token.find(text)
        source = "-" if text == "-" else path
        if source is None:
            return None
        file = open_token_file(source)
        for warning in file.warnings:
            render.warn(warning)
        try:
            if _is_blank(file.fd):
                raise error(
                    Code.TOKEN_EMPTY, source="standard input" if source == "-" else f"the token file {source}"
                )
            return Token.read_fd(file.fd)
        finally:
            os.close(file.fd)
    except NativeError as failure:
        kind, detail = failure.args
        if kind == "token-prefix" and "-" in {text, path}:
            detail = f"standard input was empty, or {detail}"
        elif text is not None and len(text) < _SHORT_BYTES and os.path.isfile(text):  # noqa: PTH113
            detail = f"{text} is a file: pass it with --token-file"
        raise from_native(kind, detail, path=path or "-") from None


def peek_token(text: str | None, path: str | None, *, piped: bool = False) -> Token | None:
    """Return the token that was given, if it can be read without a wait; say nothing, and raise nothing.

    A member needs no token, unless it is an ephemeral one. Standard input is read only if ``piped``.
    """
    source = "-" if text == "-" else path
    with contextlib.suppress(NativeError, SwarmletError):
        if text not in {None, "-"}:
            return Token.find(text or "")
        if source and (piped and not os.isatty(0) if source == "-" else os.path.isfile(source)):  # noqa: PTH113
            fd = open_token_file(source).fd
            try:
                return Token.read_fd(fd)
            finally:
                os.close(fd)
    return None


def is_ephemeral(token: Token | None) -> bool:
    """Return whether there is a token and it is an ephemeral one."""
    return token is not None and is_ephemeral_jti(token.claims[_JTI])


def _is_blank(fd: int) -> bool:
    """Return whether a file has only white space; false for a pipe, which could be read only once."""
    status = os.fstat(fd)
    if not stat.S_ISREG(status.st_mode) or status.st_size >= _SHORT_BYTES:
        return False
    position = os.lseek(fd, 0, os.SEEK_CUR)
    try:
        return not trimmed(text_of(os.pread(fd, _SHORT_BYTES, position)))
    except UnclearError:
        return False
