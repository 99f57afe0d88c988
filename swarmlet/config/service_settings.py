"""Reads and changes the file with the settings of a service, which systemd and a shell read alike.

Commands take the data directory from it, so that they find what the service runs.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

_LINE = r"\s*(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(.*?)\s*\Z"


def directory(home: str | None) -> str:
    """Return the directory for the settings of the user with this home; ``None`` stands for root."""
    return "/etc/swarmlet" if home is None else f"{home.rstrip('/')}/.config/swarmlet"


def path(program: str, home: str | None) -> str:
    """Return the file with the settings of a program's service."""
    return f"{directory(home)}/{program}.env"


def read(program: str, home: str | None) -> dict[str, str]:
    """Return the variables of a program's service; none when their file cannot be read."""
    try:
        with open(path(program, home), encoding="utf-8", errors="surrogateescape") as file:  # noqa: PTH123
            return variables_in(file.read())
    except OSError:
        return {}


def variables_in(text: str) -> dict[str, str]:
    """Return the variables in such a file."""
    matches = (re.match(_LINE, line) for line in text.splitlines())
    return {match[1]: _unquoted(match[2]) for match in matches if match}


def with_variables(text: str, variables: Mapping[str, str]) -> str:
    """Return the text of a file with exactly these variables; comments and unchanged lines stay."""
    lines, missing = [], dict(variables)
    for line in text.splitlines():
        match = re.match(_LINE, line)
        if match is None:
            lines.append(line)
        elif match[1] in missing:
            value = missing.pop(match[1])
            lines.append(line if value == _unquoted(match[2]) else f"{match[1]}={_quoted(value)}")
    lines += [f"{name}={_quoted(value)}" for name, value in sorted(missing.items())]
    return "\n".join(lines) + "\n"


def _quoted(value: str) -> str:
    if re.fullmatch(r"[\w%/.,:=@+-]*", value):
        return value
    return '"' + re.sub(r'(["\\$`])', r"\\\1", value) + '"'


def _unquoted(text: str) -> str:
    if len(text) < 2 or text[0] != text[-1] or text[0] not in "'\"":
        return text
    return text[1:-1] if text[0] == "'" else re.sub(r'\\(["\\$`])', r"\1", text[1:-1])
