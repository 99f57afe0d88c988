"""Lists every command of both programs for ``docs/reference/commands.md``, from their parsers."""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterator

from swarmlet.cli import cluster, node
from swarmlet.cli.parser import Parser, _subparsers

#: Options of every command, which stand once at the top of the page.
_COMMON = {"--help", "--no-color", "--quiet", "--debug", "--config", "--data-dir", "--context"}
_HEAD = """# Commands
This page lists the commands of both programs: `stratoswarm` runs and manages a cluster, and `swarmlet` is the
agent on a device. It is generated from the programs by `make docs`.

Every command takes `--help`, `--quiet` (`-q`, prints only data and errors), `--no-color` and `--debug`.
Commands for a cluster also take `--context NAME` (a name from `stratoswarm context ls`), `--data-dir DIR` and
`--config FILE`. You can pass [settings](operations.md) as flags to the commands that start a coordinator or
agent: `stratoswarm up`, `stratoswarm cluster start`, `swarmlet join` and `swarmlet run`.

## Completion
To turn on Tab completion, add the line below to your shell's startup file. For the agent, add the same line
with `swarmlet` instead of `stratoswarm`. Tab then completes commands, options and fixed choices, but not
names from your cluster, such as those of nodes or workloads.

| file | line |
|---|---|
| `~/.bashrc` | `source <(stratoswarm completion bash)` |
| `~/.zshrc`, behind `compinit` | `source <(stratoswarm completion zsh)` |
| `~/.config/fish/config.fish` | `stratoswarm completion fish \\| source` |
"""


def page() -> str:
    """Return the whole page."""
    lines = [_HEAD]
    for parser in (cluster.build(), node.build()):
        lines += [f"## {parser.prog}", *_described(parser)]
    return "\n".join(lines).rstrip("\n") + "\n"


def _described(parser: Parser) -> Iterator[str]:
    """Yield the lines of each command below ``parser``."""
    for command in _commands(parser):
        yield f"### {command.prog}"
        text = _marked(command.description or "")
        yield f"{text[:1].upper()}{text[1:]}."
        yield ""
        yield f"`{_usage(command)}`"
        yield ""
        rows = list(_options(command))
        if rows:
            yield "| option | meaning |"
            yield "|---|---|"
            yield from rows
            yield ""


def _commands(parser: Parser) -> Iterator[Parser]:
    """Yield the commands that do something, not the groups that hold them."""
    commands = _subparsers(parser)
    if not commands:
        parser.fill()
        yield parser
    for command in commands.values():
        yield from _commands(command)


def _usage(command: Parser) -> str:
    """Return a command with its arguments."""
    words = [command.prog]
    for action in command._actions:  # noqa: SLF001 - argparse has no public list of them
        if not action.option_strings and action.help != argparse.SUPPRESS:
            name = str(action.metavar or action.dest).upper()
            several = "..." if action.nargs in {"+", "*"} else ""
            words.append(f"[{name}{several}]" if action.nargs in {"?", "*"} else f"{name}{several}")
    return " ".join([*words, "[-- COMMAND...]"] if command.takes_command else words)


def _options(command: Parser) -> Iterator[str]:
    """Yield a table row for each option that is the command's own, and no setting."""
    for group in command._action_groups:  # noqa: SLF001 - as above
        if (group.title or "").startswith("settings"):
            continue
        for action in group._group_actions:  # noqa: SLF001 - as above
            names = action.option_strings
            if not names or action.help == argparse.SUPPRESS or {*names} & _COMMON:
                continue
            value = (
                "" if action.nargs == 0 else f" {action.metavar or _choices(action) or action.dest.upper()}"
            )
            shown = ", ".join([*(f"`{name}`" for name in names[:-1]), f"`{names[-1]}{value}`"])
            cells = (shown, _marked((action.help or "").replace("%%", "%")))
            yield "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"


def _marked(text: str) -> str:
    """Return a help text with backticks for the two blanks that it has around each command."""
    return re.sub(r" {2}(\S.*?)(?: {2}|$)", r" `\1` ", text).replace("` ,", "`,").strip()


def _choices(action: argparse.Action) -> str:
    return "" if action.choices is None else "{" + ",".join(map(str, action.choices)) + "}"
