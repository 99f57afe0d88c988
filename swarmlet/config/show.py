"""Settings as rows and as help text. Pure: made from the table, printed by the CLI."""

from __future__ import annotations

from argparse import Action, ArgumentParser, Namespace
from collections.abc import Sequence
from typing import Any, NamedTuple

from swarmlet.config.node_settings import Setting
from swarmlet.config.resolve import Resolution


class Row(NamedTuple):
    """One line of ``config show --origin``."""

    name: str
    value: str
    origin: str
    problem: str


def rows(keys: Sequence[Setting], prefix: str, resolution: Resolution) -> list[Row]:
    """Return one row per setting, in the order of the table, then one row per problem without a setting."""
    remaining = list(resolution.problems)
    result = []
    for key in keys:
        origin = resolution.origins[key.field]
        names = {prefix + key.field.upper(), key.field} | ({origin.name} if origin.name else set())
        own = [problem for problem in remaining if problem.name in names]
        remaining = [problem for problem in remaining if problem not in own]
        value = value_text(resolution.values.get(key.field)) if key.field in resolution.values else ""
        text = "; ".join(problem.accepts + (f"; {problem.hint}" if problem.hint else "") for problem in own)
        shown_value = own[0].value or value if own else value
        result.append(Row(prefix + key.field.upper(), shown_value, str(origin), text))
    for problem in remaining:
        text = problem.accepts + (f"; {problem.hint}" if problem.hint else "")
        result.append(Row(problem.name, problem.value or "", problem.origin, text))
    return result


def value_text(value: object) -> str:
    """Return a setting's value in the form of its text; empty when it is not set."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, tuple):
        # A tuple within a tuple is a range of ports.
        ranges = (dict.fromkeys(item) if isinstance(item, tuple) else (item,) for item in value)
        return ",".join("-".join(map(str, ends)) for ends in ranges)
    return f"{value:.12g}" if isinstance(value, float) else str(value)


def epilog(keys: Sequence[Setting], prefix: str, default_file: str) -> str:
    """Return the part of ``--help`` that lists the settings."""
    lines = ["settings (flags override the environment, which overrides the configuration file):"]
    for key in keys:
        lines.append(f"  {prefix + key.field.upper():<26} {key.meaning}")
        lines.append(f"  {'':<26} {key.parser.accepts} [default: {default_text(key)}]")
    lines.append(
        f"the configuration file uses the same names in lowercase, without {prefix}:"
        f" {default_file}, or --config PATH"
    )
    return "\n".join(lines)


def default_text(key: Setting) -> str:
    """Return the text for a key's default in documents."""
    return key.default_shown or key.default or "none"


class SettingFlag(Action):
    """The option of a setting. It has no ``choices``, since ``load`` reports all wrong values together."""

    def __init__(self, setting: Setting, **options: Any) -> None:
        super().__init__(**options)
        self.setting = setting

    def __call__(
        self, _parser: ArgumentParser, namespace: Namespace, values: object, _flag: str | None = None
    ) -> None:
        """Store the value as it was typed."""
        setattr(namespace, self.dest, values)


def add_flags(parser: ArgumentParser, keys: Sequence[Setting], fields: Sequence[str]) -> None:
    """Add the flags of these settings to ``parser``; their values stay text, and ``load`` checks them."""
    for key in keys:
        if key.field in fields and key.flag:
            parser.add_argument(
                key.flag,
                action=SettingFlag,
                setting=key,
                dest=key.field,
                metavar=key.field.rpartition("_")[2].upper(),
                help=f"{key.meaning} ({key.parser.accepts}; default: {default_text(key)})".replace("%", "%%"),
            )


def taken_flags(namespace: Namespace, keys: Sequence[Setting]) -> dict[str, str | None]:
    """Return the texts of the settings' flags in a parsed command line, for ``load``."""
    given: dict[str, object] = vars(namespace)
    return {
        key.field: value if isinstance(value := given.get(key.field), str) else None
        for key in keys
        if key.flag
    }
