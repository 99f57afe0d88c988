"""Merges settings from flags, environment, file and defaults, each with its origin. Pure.

A flag has precedence over the environment, the environment over the file, the file over the default. Only the
winning text is checked: so a flag can replace an invalid variable. All problems are collected.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from swarmlet.config.node_settings import Setting
from swarmlet.config.parse import NotAcceptedError, looks_secret, near_miss, redacted, rooted
from swarmlet.config.text_decoding import UnclearError, has_comment, trimmed, value_of

#: Variables that Kubernetes sets in every pod for a Service whose name begins with swarm; none is a setting.
_SERVICE_LINK = r"_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PORT|PROTO|ADDR))?)\Z"
#: The text before a name in a file for shells, which some engines keep.
_EXPORT = r"\Aexport\s+"
_NEAR = 0.8
_COMMENT = (
    "the comment would become part of the path:"
    " put the comment on a separate line, or put the path in quotation marks"
)
_IS_TOKEN = "this is a join token; save it in a file, and set SWARM_AUTH_TOKEN_FILE to the file's path"  # noqa: S105 - a sentence


class Origin(NamedTuple):
    """The source of a value: ``flag``, ``environment``, ``file`` or ``default``, and its name there."""

    kind: str
    name: str

    def __str__(self) -> str:
        """Return the origin for people."""
        return self.kind if self.kind == "default" else f"{self.kind} {self.name}"


class Problem(NamedTuple):
    """One setting that cannot be used. ``value`` can be shown, ``None`` when it must not be."""

    name: str
    value: str | None
    origin: str
    accepts: str
    hint: str = ""

    def __str__(self) -> str:
        """Return one line: the setting, its value, its source, and the accepted values."""
        setting = self.name if self.value is None else f"{self.name}={self.value}"
        hint = f"; {self.hint}" if self.hint else ""
        return f"{setting} ({self.origin}): {self.accepts}{hint}"


class Given(NamedTuple):
    """The text for a setting: its name in the source, the value, and why the value is unclear."""

    name: str
    text: str
    unclear: str = ""


class Source(NamedTuple):
    """The settings of one source by field, with its problems and warnings."""

    kind: str
    texts: dict[str, Given]
    problems: tuple[Problem, ...] = ()
    warnings: tuple[str, ...] = ()


class Resolution(NamedTuple):
    """Values by field with their origins, problems and warnings."""

    values: dict[str, object]
    origins: dict[str, Origin]
    problems: tuple[Problem, ...]
    warnings: tuple[str, ...]


def from_flags(keys: Sequence[Setting], flags: Mapping[str, str | None]) -> Source:
    """Return the settings of the command line; ``None`` means a missing flag."""
    names = {key.field: key.flag or f"--{key.field.replace('_', '-')}" for key in keys}
    given = {field: _read(names[field], text) for field, text in flags.items() if text is not None}
    return Source("flag", given)


def _read(name: str, text: str) -> Given:
    try:
        return Given(name, value_of(text))
    except UnclearError as fault:
        return Given(name, text, f"the value {fault}")


def _read_variable(name: str, text: str, *, is_path: bool) -> Given:
    """Read a variable, which may come from a file and still have its quotation marks and comment."""
    if is_path and has_comment(text):
        return Given(name, text, _COMMENT)
    try:
        return Given(name, value_of(text, may_comment=True))
    except UnclearError as fault:
        return Given(name, text, f"the value {fault}")


def from_environment(keys: Sequence[Setting], prefix: str, environ: Mapping[str, str]) -> Source:
    """Return the settings of the environment.

    An empty variable counts as not set, since compose files write ``${NAME:-}``. An unknown variable with the
    program's prefix is a problem when it resembles a setting or seems to hold a token, else a warning.
    """
    known = {prefix + key.field.upper(): key for key in keys}
    prefixes = (prefix, "SWARMLET_") if prefix == "SWARM_" else (prefix,)
    texts: dict[str, Given] = {}
    problems: list[Problem] = []
    warnings: list[str] = []
    named = {re.sub(_EXPORT, "", trimmed(name)): text for name, text in environ.items()} | dict(environ)
    for name in sorted(named):
        if name in known:
            given = _read_variable(name, named[name], is_path=known[name].is_path)
            if given.text:
                texts[known[name].field] = given
        elif name.upper().startswith(prefixes) and not is_stray(name, named[name]):
            problem = judge_unknown_variable(name, prefix, tuple(known))
            if problem is not None:
                problems.append(problem)
            elif name.startswith(prefix):
                warnings.append(f"{name} is not a setting of this program and is ignored")
    return Source("environment", texts, tuple(problems), tuple(warnings))


def is_stray(name: str, text: str) -> bool:
    """Return whether a variable was not set on purpose: empty, or a Kubernetes service link."""
    link = re.search(_SERVICE_LINK, name) or (name.endswith("_PORT") and "://" in text)
    return not trimmed(text).strip("\"'") or bool(link)


def judge_unknown_variable(name: str, prefix: str, known: tuple[str, ...]) -> Problem | None:
    """Return the problem with an unknown variable, or ``None`` when it resembles no setting."""
    where = "environment"
    upper = name.upper()
    if upper.startswith(prefix) and ("TOKEN" in upper or "SECRET" in upper) and prefix == "SWARM_":
        # The value is never read: it must not reach a message or a log (T11).
        return Problem(
            name, None, where, "other programs inherit and log variables, so do not put a token in one",
            "save the token in a file, and set SWARM_AUTH_TOKEN_FILE to the file's path",
        )  # fmt: skip
    if upper in known:
        return Problem(name, None, where, "no such setting", f"did you mean {upper}?")
    if upper.startswith("SWARMLET_"):
        setting = prefix + upper.removeprefix("SWARMLET_")
        return (
            Problem(name, None, where, "no such setting", f"did you mean {setting}?")
            if setting in known
            else None
        )
    hint = near_miss(upper, known, _NEAR)
    return Problem(name, None, where, "no such setting", hint) if hint else None


def from_table(keys: Sequence[Setting], prefix: str, table: Mapping[str, object], path: str) -> Source:
    """Return the settings of a configuration file. Every key in the file must be a setting."""
    fields = tuple(key.field for key in keys)
    texts: dict[str, Given] = {}
    problems: list[Problem] = []
    for name, value in table.items():
        text = as_text(value)
        if name not in fields:
            likely = name.lower().removeprefix(prefix.lower()).replace("-", "_")
            section = "sections are not supported: remove that line" if isinstance(value, dict) else ""
            hint = section or near_miss(likely, fields)
            problems.append(Problem(redacted(name), None, path, "no such setting", hint))
        elif text is None:
            problems.append(Problem(name, None, path, "must be a string, a number, true or false"))
        else:
            texts[name] = _read(f"{path}: {name}", text)
    return Source("file", texts, tuple(problems))


def as_text(value: object) -> str | None:
    """Return a TOML value as text for its parser, or ``None`` when no setting has such a value."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str):
        return value
    if isinstance(value, int):
        # Longer numbers are no setting's value, and ``str`` raises ValueError for more than 4300 digits.
        return str(value) if abs(value) < 10**18 else "a huge number"
    if isinstance(value, float):
        return f"{value:.9f}".rstrip("0").rstrip(".")
    if isinstance(value, list) and value and all(isinstance(item, str) for item in value):
        return ",".join(value)
    return None


def resolve(keys: Sequence[Setting], sources: Sequence[Source], defaults: Mapping[str, str]) -> Resolution:
    """Choose the value of every setting.

    Args:
        keys: The table of settings.
        sources: The sources of values, the strongest first.
        defaults: Defaults that depend on this machine, by field; the table has the others.

    Returns:
        The values of all valid settings, and the problems with the others.
    """
    values: dict[str, object] = {}
    origins: dict[str, Origin] = {}
    problems = [problem for source in sources for problem in source.problems]
    for key in keys:
        given, origin = _winner(key, sources, defaults)
        origins[key.field] = origin
        if given is None:
            continue
        text = given.text
        try:
            values[key.field] = _judge(key, given, origin)
        except NotAcceptedError as fault:
            where = origin.name if origin.kind == "file" else origin.kind
            name = key.field if origin.kind == "file" else origin.name
            problems.append(Problem(name, redacted(text), where, f"must be {key.parser.accepts}", fault.hint))
    warnings = tuple(warning for source in sources for warning in source.warnings)
    return Resolution(values, origins, tuple(problems), warnings)


def _judge(key: Setting, given: Given, origin: Origin) -> object:
    """Return the parsed value of a setting, or raise its problem."""
    if looks_secret(given.text):
        raise NotAcceptedError(_IS_TOKEN)
    if given.unclear:
        raise NotAcceptedError(given.unclear)
    value = key.parser.read(given.text)
    if key.is_path and origin.kind == "environment":
        rooted(value)
    return value


def _winner(
    key: Setting, sources: Sequence[Source], defaults: Mapping[str, str]
) -> tuple[Given | None, Origin]:
    for source in sources:
        if key.field in source.texts:
            given = source.texts[key.field]
            return given, Origin(source.kind, given.name)
    default = defaults.get(key.field, key.default)
    return None if default is None else Given("", default), Origin("default", "")
