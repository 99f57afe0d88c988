"""Adds the join of a device to the cloud-init user data that its owner already has. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Final

import yaml

_HEADER: Final = "#cloud-config"
#: The first line of each command of ours, by which a later merge replaces it.
_MARK: Final = "# Added by stratoswarm"
_LISTS: Final = ("bootcmd", "runcmd")


class _Dumper(yaml.SafeDumper):
    """Writes scripts as blocks."""


_Dumper.add_representer(
    str, lambda dumper, text: dumper.represent_scalar("tag:yaml.org,2002:str", text, "|" * ("\n" in text))
)


def read_config(data: bytes) -> dict[str, Any]:
    """Return user data as cloud-init reads it.

    Raises:
        ValueError: Commands cannot be added to it; the text says why.
    """
    try:
        text = data.decode(json.detect_encoding(data))
        if text.strip() and text.split(None, 1)[0].lower() != _HEADER:
            raise ValueError(f"its first line is not {_HEADER}")
        config = yaml.safe_load(text)
    except UnicodeDecodeError:
        raise ValueError("it is not UTF-8 text") from None
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    except yaml.YAMLError as fault:
        mark = getattr(fault, "problem_mark", None)
        raise ValueError(f"line {mark.line + 1} is not valid YAML" if mark else "it is not YAML") from None
    if not isinstance(config, dict | None):
        raise ValueError("it is not a mapping of settings")  # noqa: TRY004 - a fault of the file
    for key in _LISTS:
        if not isinstance((config or {}).get(key), list | None):
            raise ValueError(f"its {key} is not a list")  # noqa: TRY004 - as above
    return config or {}


def find_token_id(config: Mapping[str, Any]) -> str | None:
    """Return the id of the join token that an earlier merge has added, if there was one."""
    marks = (re.match(rf"{_MARK} for the token (\w+)", str(entry)) for entry in config.get("runcmd") or ())
    return next((mark[1] for mark in marks if mark), None)


def merge_commands(config: Mapping[str, Any], commands: Mapping[str, str], token_id: str) -> str:
    """Return user data with one more script at the end of some lists, in place of our earlier ones."""
    merged = dict(config)
    for key, script in commands.items():
        theirs = (entry for entry in config.get(key) or () if not str(entry).startswith(_MARK))
        merged[key] = [*theirs, f"{_MARK} for the token {token_id}\n{script}"]
    return f"{_HEADER}\n{yaml.dump(merged, Dumper=_Dumper, sort_keys=False, width=1 << 16)}"
