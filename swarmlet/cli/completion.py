"""``completion``: completes commands, options and their values in bash, zsh and fish.

A shell's script holds no list of commands. At each Tab it sends the typed words to the program, whose own
parser answers, so a saved script fits every later version. The words go by a pipe, since one may be a token.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Final

from swarmlet.cli.parser import Parser, _subparsers, _takes_next, _walk, add_common
from swarmlet.cli.render import Renderer
from swarmlet.config.show import SettingFlag
from swarmlet.errors import Exit

#: The script of each shell, with PROGRAM for the program's name. Without candidates it completes files.
_SCRIPTS: Final = {
    "bash": r"""_PROGRAM() {
  mapfile -t COMPREPLY < <(printf '%s\n' "${COMP_WORDS[@]:1:COMP_CWORD}" |
    "${1/#\~/$HOME}" completion bash --candidates 2>/dev/null)
}
complete -o default -F _PROGRAM PROGRAM""",
    "zsh": r"""#compdef PROGRAM
_PROGRAM() {
  local -a found
  found=(${(f)"$(print -rl -- "${(@)words[2,CURRENT-1]}" "$PREFIX" |
    ${~words[1]} completion zsh --candidates 2>/dev/null)"})
  if (( $#found )); then _describe PROGRAM found; else compset -P '--*='; _files; fi
}
if [[ $funcstack[1] == _PROGRAM ]]; then _PROGRAM; else compdef _PROGRAM PROGRAM; fi""",
    "fish": r"""function __PROGRAM_candidates
    set -l words (commandline -opc)
    set -l typed (commandline -ct)
    printf '%s\n' $words[2..-1] "$typed" | $words[1] completion fish --candidates 2>/dev/null |
        string match '*'
    or __fish_complete_path "$typed"
end
complete -c PROGRAM -f -a '(__PROGRAM_candidates)'""",
}
#: The line for a candidate and its help, in each shell.
_LINES: Final = {"bash": "{0}", "zsh": "{0}:{1}", "fish": "{0}\t{1}"}


def add_completion(command: Parser, program: Parser) -> None:
    """Add the options of ``completion`` to a command of ``program``."""
    name = program.prog
    command.epilog = (
        f"Add one line to your shell's startup file. ~/.bashrc: source <({name} completion bash);"
        f" ~/.zshrc, after compinit: source <({name} completion zsh); ~/.config/fish/config.fish:"
        f" {name} completion fish | source"
    )
    command.add_argument("shell", choices=tuple(_SCRIPTS), metavar="SHELL", help="bash, zsh or fish")
    command.add_argument("--candidates", action="store_true", help=argparse.SUPPRESS)
    add_common(command)
    command.set_defaults(run=partial(_complete, program), local=True)


def _complete(program: Parser, args: argparse.Namespace, render: Renderer) -> Exit:
    """Print a shell's script, or the candidates for the words on standard input."""
    if args.candidates:
        words = sys.stdin.buffer.read().decode(errors="replace").removesuffix("\n").split("\n")
        lines = [_LINES[args.shell].format(*candidate) for candidate in candidates(program, words).items()]
    else:
        lines = [_SCRIPTS[args.shell].replace("PROGRAM", program.prog)]
    render.raw("".join(f"{line}\n" for line in lines).encode())
    return Exit.DONE


def candidates(program: Parser, words: Sequence[str]) -> dict[str, str]:
    """Return the completions of the last of ``words``, each with its help; none where a file may stand.

    Args:
        program: The whole parser of a program.
        words: The words behind the program's name, up to the cursor. Bash passes ``=`` as a word of its own.
    """
    before = [word for word in words[:-1] if word != "="]
    typed = "" if words[-1] == "=" else words[-1]
    if "--" in before:
        return {}
    offered = _offered(_walk(program, before)[-1], before[-1] if before else "", typed)
    return {
        word: " ".join(text.replace("%%", "%").split())
        for word, text in offered.items()
        if word.startswith(typed)
    }


def _offered(command: argparse.ArgumentParser, previous: str, typed: str) -> dict[str, str]:
    """Return the words that a command accepts behind ``previous``, of the kind that ``typed`` begins."""
    actions = [action for action in command._actions if action.help != argparse.SUPPRESS]  # noqa: SLF001
    options = {name: action for action in actions for name in action.option_strings}
    option, equals, _ = typed.partition("=")
    if previous.startswith("-") and _takes_next(previous, options):
        action = options.get(previous) or options[f"-{previous[-1]}"]
        return {str(choice): "" for choice in _values(action)}
    if equals and option in options:
        return {f"{option}={choice}": "" for choice in _values(options[option])}
    if typed.startswith("-"):
        return {name: action.help or "" for name, action in options.items()}
    if commands := _subparsers(command):
        return {name: inner.description or "" for name, inner in commands.items()}
    arguments = (action for action in actions if not action.option_strings)
    return {str(choice): "" for action in arguments for choice in action.choices or ()}


def _values(option: argparse.Action) -> Iterable[object]:
    """Return the values of an option that has a fixed list; the parser does not check those of settings."""
    return option.setting.parser.choices if isinstance(option, SettingFlag) else option.choices or ()
