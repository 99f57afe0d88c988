"""Argument parsing shared by both programs: catalogue errors, near misses, the common options."""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib import import_module
from types import MappingProxyType
from typing import Any, NoReturn

from swarmlet.cli.render import FORMATS
from swarmlet.config.text_decoding import DASHES
from swarmlet.errors import usage_error

# This program has no translations, for which argparse would search files for each of its texts.
argparse._ = str  # type: ignore[attr-defined]

#: A number is an argument, though it begins like an option.
_NUMBER = r"-[0-9]*\.?[0-9]+\Z"
#: The width of a terminal that does not report its own.
_COLUMNS = 80


class Parser(argparse.ArgumentParser):
    """A parser whose errors are ``SWL-400`` with a hint, never a bare exit.

    Options cannot be abbreviated, because an abbreviation could mean another option in a later version.
    """

    #: A command may follow behind ``--``; its first word, an image, may stand before.
    takes_command = False
    #: Whether it has ``--data-dir`` with ``--config``, and ``--context``; known before its module is loaded.
    takes_directory = False
    takes_context = False
    #: Commands or options of other tools, with their equivalents here (``foreign_commands.py``).
    equivalents: Mapping[str, str] = MappingProxyType({})

    #: Says whether a word is only the first part of a secret, which a mail has broken into lines.
    is_partial: Callable[[str], bool] | None = None

    #: Headings for the help, each with the names of its commands.
    sections: Mapping[str, str] = MappingProxyType({})

    #: Adds the options when they are needed.
    later: Callable[[], None] | None = None

    def __init__(self, **options: Any) -> None:
        # A program has eighty commands and needs one of them, so each parser is only built when it is used.
        self._options = {"allow_abbrev": False, **options}

    def __getattr__(self, name: str) -> Any:
        """Build the parser on the first access to an attribute of argparse."""
        options = self.__dict__.pop("_options", None)
        if options is None:
            raise AttributeError(name)
        formatter = options.pop("formatter_class", argparse.HelpFormatter)
        super().__init__(formatter_class=partial(formatter, width=_columns() - 2), **options)
        return getattr(self, name)

    @property
    def options(self) -> list[argparse.Action]:
        """The options and arguments so far, which argparse has no public way to list."""
        return self._actions

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[Any, list[str]]:
        """Parse as argparse does; options may stand anywhere among the arguments of a command."""
        if args is not None and not self.takes_command and not _subparsers(self):
            args = _options_first(self, args)
        return super().parse_known_args(args, namespace)

    def fill(self) -> None:
        """Add the options that were deferred."""
        later, self.later = self.later, None
        if later is not None:
            later()

    def format_help(self) -> str:
        """Return the help, with all options."""
        self.fill()
        if not self.sections:
            return super().format_help()
        formatter, commands = self._get_formatter(), _subparsers(self)
        formatter.add_usage(self.usage, self._actions, ())
        formatter.add_text(self.description)
        listed = {
            heading: [argparse.Action([], name, help=commands[name].description) for name in names.split()]
            for heading, names in self.sections.items()
        }
        listed["Options"] = [action for action in self._actions if action.option_strings]
        for heading, actions in listed.items():
            formatter.start_section(heading)
            formatter.add_arguments(actions)
            formatter.end_section()
        formatter.add_text(f"Run '{self.prog} COMMAND --help' for more information on a command.")
        return formatter.format_help()

    def error(self, message: str) -> NoReturn:
        """Raise the usage error for ``message``, with the command that shows the help."""
        raise usage_error(message, f"{self.prog} --help")

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        """Refuse a value that is none of the choices, with its near miss; argparse only lists them."""
        if action.choices is None or value in action.choices or not action.option_strings:
            super()._check_value(action, value)
            return
        choices = [str(choice) for choice in action.choices]
        option = "/".join(action.option_strings)
        detail = f"{option} {str(value)[:40]!r} is not one of {', '.join(choices)}"
        near = _nearest(str(value), choices)
        hint = f"did you mean  {action.option_strings[0]} {near} ?" if near else f"{self.prog} --help"
        if not near and action.dest == "output" and any(other.dest == "outputs" for other in self.options):
            hint = "to keep a file after the task finishes, use  --outputs PATH"
        raise usage_error(detail, hint)


def parse(parser: Parser, argv: Sequence[str]) -> tuple[argparse.Namespace, tuple[str, ...]]:
    """Parse ``argv``; return the words after a bare ``--`` apart, unchanged, for a command that runs them.

    For every other command ``--`` ends the options, and arguments follow.

    Raises:
        SwarmletError: ``SWL-400`` naming the unknown word and its near miss.
    """
    words, rest = _split(list(argv))
    commands = _walk(parser, words)
    _check_commands(parser, words)
    _check_dashes(commands, words)
    active = commands[-1]
    if rest and not (isinstance(active, Parser) and active.takes_command):
        words, rest = [*words, "--", *rest], ()
    if isinstance(active, Parser) and active.is_partial is not None:
        words = _join_secret(words, active.is_partial, _options(commands))
    namespace, unknown = parser.parse_known_args(words)
    unknown = [word for word in unknown if word != "--"]
    if unknown:
        raise _unused(active, namespace, words, unknown, _options(commands))
    return namespace, rest


def _join_secret(
    words: Sequence[str], is_partial: Callable[[str], bool], options: Sequence[str]
) -> list[str]:
    """Join the lines of a secret to one word: a line may begin with a hyphen, and is no option then."""
    joined: list[str] = []
    for word in words:
        if joined and word.partition("=")[0] not in options and is_partial(joined[-1]):
            joined[-1] += f" {word}"
        else:
            joined.append(word)
    return joined


def _check_dashes(commands: Sequence[argparse.ArgumentParser], words: Sequence[str]) -> None:
    """Refuse an option whose hyphens a word processor has turned into a dash."""
    for word in words:
        if word.startswith(tuple(DASHES)):
            name = word.partition("=")[0].lstrip(f"{DASHES}-")
            for option in _options(commands) if name else ("--",):
                if option.lstrip("-") == name:
                    detail = (
                        f"{word[0]}{name} starts with the dash character U+{ord(word[0]):04X}"
                        " instead of a hyphen"
                    )
                    raise usage_error(detail, f"type it again:  {option}")


def _columns() -> int:
    """Return the terminal's width as ``shutil`` finds it, which takes as long to load as a command to run."""
    with contextlib.suppress(ValueError):
        if (columns := int(os.environ.get("COLUMNS", "0"))) > 0:
            return columns
    with contextlib.suppress(AttributeError, ValueError, OSError):
        return os.get_terminal_size(sys.__stdout__.fileno()).columns or _COLUMNS  # type: ignore[union-attr]
    return _COLUMNS


def _options(commands: Sequence[argparse.ArgumentParser]) -> list[str]:
    """Return the options that these commands show."""
    actions = [
        action
        for command in commands
        for action in command._actions  # noqa: SLF001
        if action.help != argparse.SUPPRESS
    ]
    return [option for action in actions for option in action.option_strings]


def _unused(
    active: argparse.ArgumentParser,
    namespace: argparse.Namespace,
    words: Sequence[str],
    unknown: Sequence[str],
    known: Sequence[str],
) -> Exception:
    """Return the error for words that no option or argument accepted, with the most likely correction."""
    before = words[: words.index(unknown[0])]
    if isinstance(active, Parser) and active.takes_command:
        image = getattr(namespace, "image", None)
        first = image if image in before else None
        workload = getattr(namespace, "workload", None) or getattr(namespace, "host", None)
        prog = f"{active.prog} {workload}" if workload else active.prog
        like = getattr(namespace, "like", None)
        prog += f" --like {like}" if like else ""
        equivalent = active.equivalents.get(unknown[0].split("=", 1)[0])
        # Behind an image it may belong to a command whose  --  was left out, unless it maps a port or a path.
        is_ours = workload not in before and (first is None or ":" in "".join(unknown[1:2]))
        if equivalent is not None and is_ours:
            return usage_error(f"{active.prog} has no option {unknown[0]}", equivalent)
        if script := getattr(namespace, "python", None):
            tail = words[words.index(unknown[0]) :]
            own = tail if not {*tail} & {*known} else unknown[:1]
            return _of_script(f"{prog} --python {shlex.quote(script)}", own, known)
        return _misplaced(prog, first, unknown, known, plain=words[-len(unknown) :] == unknown)
    return _unaccepted(active, unknown[0], known, behind_dashes="--" in before)


def _unaccepted(
    active: argparse.ArgumentParser, word: str, known: Sequence[str], *, behind_dashes: bool
) -> Exception:
    """Return the error for a word of a command that runs no other command."""
    if isinstance(active, Parser) and (equivalent := active.equivalents.get(word.split("=", 1)[0])):
        return usage_error(f"{active.prog} has no option {word}", equivalent)
    if word.startswith("swarm_join_") and "--token" in known:
        # Not repeated: it is a secret.
        detail = f"{active.prog} accepts a join token only as the value of an option"
        return usage_error(detail, f"{active.prog} --token TOKEN, or --token-file FILE")
    if not word.startswith("-") or behind_dashes:
        return usage_error(f"{active.prog} does not accept the argument {word}", f"{active.prog} --help")
    return _unknown(active.prog, word, known)


def _split(words: list[str]) -> tuple[list[str], tuple[str, ...]]:
    if "--" not in words:
        return words, ()
    position = words.index("--")
    return words[:position], tuple(words[position + 1 :])


def _options_first(parser: argparse.ArgumentParser, words: Sequence[str]) -> list[str]:
    """Return ``words`` with the options before the arguments, which argparse accepts only side by side.

    With an unknown option the words stay as they are: nobody knows whether the option has a value.
    """
    known = {option: action for action in parser._actions for option in action.option_strings}  # noqa: SLF001
    options: list[str] = []
    arguments: list[str] = []
    rest = list(words)
    while rest and rest[0] != "--":
        word = rest.pop(0)
        if not word.startswith("-") or word == "-" or re.match(_NUMBER, word):
            arguments.append(word)
            continue
        takes = _takes_next(word, known)
        if takes is None:
            return list(words)
        options.append(word)
        if takes and rest and rest[0] != "--":
            options.append(rest.pop(0))
    return [*options, *arguments, *rest]


def _takes_next(word: str, known: Mapping[str, argparse.Action]) -> bool | None:
    """Return whether the value of an option is the next word; ``None`` for an unknown option."""
    if word.startswith("--"):
        name, equals, _ = word.partition("=")
        return None if name not in known else not equals and known[name].nargs != 0
    for position, letter in enumerate(word[1:], start=2):
        action = known.get(f"-{letter}")
        if action is None:
            return None
        if action.nargs != 0:  # what follows in the same word is its value
            return position == len(word)
    return False


def _subparsers(parser: argparse.ArgumentParser) -> dict[str, Parser]:
    for action in parser._actions:  # noqa: SLF001 - argparse has no public way to list them
        if isinstance(action, argparse._SubParsersAction):  # noqa: SLF001
            return dict(action.choices)
    return {}


def _walk(parser: argparse.ArgumentParser, words: Sequence[str]) -> list[argparse.ArgumentParser]:
    """Return the parsers along the command words, outermost first."""
    path = [parser]
    for word in words:
        children = _subparsers(path[-1])
        if word in children:
            path.append(children[word])
    if isinstance(path[-1], Parser):
        path[-1].fill()
    return path


def _check_commands(parser: argparse.ArgumentParser, words: Sequence[str]) -> None:
    """Refuse an unknown command word with its near miss, before argparse reports it in its own words."""
    current = parser
    for word in words:
        children = _subparsers(current)
        if not children:
            return
        if word.startswith("-"):
            _check_early_option(current, word)
            return
        if word.startswith("swarm_join_"):
            detail = f"{current.prog} needs a command before a join token"
            raise usage_error(detail, "on the device run  swarmlet join --token TOKEN")
        if word not in children:
            if isinstance(current, Parser) and word in current.equivalents:
                detail = f"{current.prog} has no command {word}"
                raise usage_error(detail, current.equivalents[word])
            if inner := [name for name, child in children.items() if word in _subparsers(child)]:
                meant = "  or  ".join(f"{current.prog} {group} {word}" for group in inner)
                hint = f"did you mean  {meant} ?"
                raise usage_error(f"{current.prog} has no command {word}", hint)
            raise _unknown(current.prog, word, list(children))
        current = children[word]


def _check_early_option(parser: argparse.ArgumentParser, word: str) -> None:
    """Refuse an option before the command word, unless the program itself has the option."""
    known = [option for action in parser._actions for option in action.option_strings]  # noqa: SLF001
    if word.split("=", 1)[0] in known:
        return
    if _nearest(word.split("=", 1)[0], known):
        raise _unknown(parser.prog, word, known)
    detail = f"the option {word} must come after the command"
    raise usage_error(detail, f"{parser.prog} COMMAND {word} ...;  {parser.prog} --help")


def _nearest(word: str, known: Sequence[str]) -> str | None:
    import difflib  # noqa: PLC0415 - only on a mistake

    return next(iter(difflib.get_close_matches(word, known, n=1, cutoff=0.5)), None)


def _unknown(prog: str, word: str, known: Sequence[str]) -> Exception:
    typed = word.split("=", 1)[0]
    long = [option for option in known if len(typed) == 2 and option.startswith(f"-{typed}")]
    near = " or ".join(long) or _nearest(typed, known)
    if near == "--version":  # an option of the program itself
        near = f"{prog.partition(' ')[0]} {near}"
    hint = f"did you mean  {near} ?  For the full list, run: {prog} --help" if near else f"{prog} --help"
    if typed in {"--yes", "-y"}:
        hint = "omit this option: this command does not ask for confirmation"
    kind = "option" if word.startswith("-") else "command"
    return usage_error(f"{prog} has no {kind} {typed}", hint)


def _of_script(called: str, words: Sequence[str], known: Sequence[str]) -> Exception:
    """Return the error for words that most likely belong to a script after a missing ``--``."""
    near = _nearest(words[0].split("=", 1)[0], known) if words[0].startswith("--") else None
    suggestion = f";  or did you mean  {near} ?" if near else ""
    detail = f"the options of a script go after  --, and {words[0]} is not an option of stratoswarm run"
    return usage_error(detail, f"{called} -- {shlex.join(words)}{suggestion}")


def _misplaced(
    prog: str, first: str | None, rest: Sequence[str], known: Sequence[str], *, plain: bool
) -> Exception:
    """Return the error for words that most likely belong to a command after a missing ``--``.

    ``plain`` means that ``rest`` was typed last; else options of this program, or words like them, follow.
    """
    typed = rest[0].split("=", 1)[0]
    near = _nearest(typed, known) if typed.startswith("--") else None
    if near or first is None:
        suggestion = f"did you mean  {near} ?  " if near else ""
        hint = f"{suggestion}put the command and its options after  -- :  {prog} -- COMMAND {typed}"
        return usage_error(f"{prog} has no option {typed}", hint)
    image, command = (shlex.quote(first), shlex.join(rest)) if plain else ("IMAGE", "COMMAND...")
    process = f"{image} {command}" if plain else command
    hint = (
        f"put the command after  -- :  {prog} -- {process}  for a process,"
        f"  {prog} {image} -- {command}  in a container of that image"
    )
    return usage_error(
        f"{prog} cannot tell whether {typed} is one of its own options or part of your command", hint
    )


def loaded(name: str) -> Callable[..., Any]:
    """Import the module of a function, and return the function, which ``name`` names in full."""
    module, _, function = name.rpartition(".")
    imported: Callable[..., Any] = getattr(import_module(module), function)
    return imported


def add_group(
    commands: argparse._SubParsersAction[Parser],
    name: str,
    text: str,
    equivalents: Mapping[str, str] = MappingProxyType({}),
) -> argparse._SubParsersAction[Parser]:
    """Add a command that only has further commands; return the object that adds those."""
    group = commands.add_parser(name, help=text, description=text)
    group.equivalents = equivalents
    return group.add_subparsers(required=True, metavar="COMMAND", parser_class=Parser)


def add_completion(commands: argparse._SubParsersAction[Parser], program: Parser) -> None:
    """Add the command ``completion`` to a program; its module is loaded when the command is used."""
    text = "print the shell completion script"
    command = commands.add_parser("completion", help=text, description=text)
    command.later = lambda: loaded("swarmlet.cli.completion.add_completion")(command, program)


def add_app(parser: Parser, does: str) -> None:
    """Add ``--app``; ``does`` begins its help."""
    parser.add_argument(
        "--app", action="append", default=[], metavar="APP", help=f"{does} an app (repeat for more)"
    )


def add_node(parser: Parser, text: str = "use the replica on this node, or this device of a fleet") -> None:
    """Add ``--node``."""
    parser.add_argument("--node", metavar="NODE", help=text)


def add_common(parser: argparse.ArgumentParser) -> None:
    """Add the options every command has."""
    parser.add_argument(
        "--no-color", action="store_true", help="print without colours (NO_COLOR does the same)"
    )
    parser.add_argument("--quiet", "-q", action="store_true", help="print only data and errors")
    parser.add_argument("--debug", action="store_true", help="print debug messages and tracebacks")


def add_output(parser: argparse.ArgumentParser, formats: Sequence[str] = FORMATS) -> None:
    """Add ``-o``."""
    parser.add_argument(
        "--output", "-o", choices=formats, default="table", help="output format (default: table)"
    )


class CommaList(argparse.Action):
    """Joins the values of a repeated option with commas."""

    def __call__(
        self, _parser: object, namespace: argparse.Namespace, value: object, _: object = None
    ) -> None:
        """Add a value to those before it."""
        setattr(namespace, self.dest, ",".join(filter(None, (getattr(namespace, self.dest), str(value)))))
