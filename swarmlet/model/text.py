"""Makes text of strangers safe to print. Pure."""

from __future__ import annotations

#: Replaces a sealed value that is not shown.
HIDDEN = "(sealed)"


def printable(text: str, most: int | None = None) -> str:
    """Return text without control characters, so that a name from the wire cannot control a terminal.

    Args:
        text: Any text.
        most: The most characters of the result; dots replace the rest.
    """
    if most is not None and len(text) > most:
        return printable(text[: most - 3]) + "..."
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else "?" for character in text)


def plain(text: str) -> str:
    """Return text of several lines as :func:`printable` does, but keep line ends and tabs.

    A byte of a file name that is no text is shown by its number.
    """
    if _is_printable(text):
        return text
    return "".join(
        character if character.isprintable() or character in "\n\t" else _replacement(character)
        for character in text
    )


def one_line(text: str) -> str:
    """Return text as :func:`plain` does, on one line: a value with a line end cannot forge the next one."""
    return plain(text).replace("\n", "?")


def program_name(word: str) -> str:
    """Return a program's name for messages. Users put whole command lines there, passwords included."""
    first, *rest = word.split(maxsplit=1) or [word]
    return f"{first} ..." if rest else word


def _replacement(character: str) -> str:
    return f"\\x{ord(character) - 0xDC00:02x}" if "\udc80" <= character <= "\udcff" else "?"


def plain_json(text: str) -> str:
    """Return a JSON text with the same values that is plain on a terminal.

    JSON itself escapes only the first 32 control characters, and a terminal obeys more of them.
    """
    if _is_printable(text):
        return text
    return "".join(
        character if character.isprintable() or character == "\n" else _escaped(character)
        for character in text
    )


def _escaped(character: str) -> str:
    units = character.encode("utf-16-be", "surrogatepass").hex()
    return "".join(f"\\u{units[at : at + 4]}" for at in range(0, len(units), 4))


def _is_printable(text: str) -> bool:
    """Return whether a text is printable except for its line ends; in one call, as it may have megabytes."""
    return text.replace("\n", "").isprintable()
