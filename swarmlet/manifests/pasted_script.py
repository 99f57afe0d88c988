"""Reads pasted shell commands as a shell would, and refuses what only a running shell knows. Pure.

Words come out as Compose has to read them: variables stay variables, and any other ``$`` is doubled.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from swarmlet.manifests import pasted_text
from swarmlet.manifests.shell_words import MOST_PIECES

#: Stand in a word for the current folder and for the home folder, which only a path can keep.
HERE, HOME = "\0", "\1"
#: What a terminal shows before a command.
PROMPT: Final = r"(?:(?:\[?[\w.-]{1,64}@[^\n$#%]{1,200}[$#%]|\$|%) +)?"

_NAME: Final = r"[A-Za-z_][A-Za-z0-9_]*+"
_EXPANSIONS: Final = (
    r"(?P<here>\$\(pwd\)|`pwd`|\$PWD\b|\$\{PWD\})|(?P<remark>`\#[^`]*+`)"
    rf"|(?P<variable>\${_NAME}|\$\{{{_NAME}(?::?[-?+][^${{}}'\"`\\]*+)?\}})"
    r"|(?P<computed>\$\([^)\n]{0,60}\)?|`[^`\n]{0,60}`?|\$\{[^}\n]{0,60}\}?|\$[0-9$?!#@*-])"
)
_PIECE: Final = re.compile(
    r"(?P<joint>\\\n|\\[ \t]++(?:\#.*+)?\n)(?P<indent>\s*+)|(?P<gap>[ \t]++)|(?P<end>\n|;|&&)"
    rf"""|'(?P<single>[^']*+)'|"(?P<double>(?:[^"\\]++|\\(?s:.))*+)"|\\(?P<escaped>.)|(?P<ansi>\$['"])|{_EXPANSIONS}"""
    r"""|(?P<sign>[&|<>()])|(?P<plain>[^\s'"\\$`;&|<>()]++|[^'"\\])|(?P<open>.)"""
)
_IN_QUOTES: Final = re.compile(
    rf"""\\\n|\\(?P<escaped>[$`"\\])|{_EXPANSIONS}|(?P<plain>[^$`\\]++|.)""", re.DOTALL
)
_PROMPT: Final = re.compile(rf"[ \t]*+{PROMPT}")
_BRACES: Final = re.compile(r"\{[^{},]*+,[^{}]*+\}")


def commands_in(text: str) -> list[list[str]]:
    """Return the words of each command in a text.

    Raises:
        ValueError: It says what cannot be read.
    """
    if re.search(f"[{HERE}{HOME}]", text):
        raise ValueError("the text contains a control character")
    text = pasted_text.restored_command(pasted_text.unfenced(text.replace("\r\n", "\n")))
    commands: list[list[list[str]]] = [[]]
    is_in_word = False
    for kind, piece in _pieces(text):
        if kind == "end":
            commands.append([])
        elif kind == "word":
            commands[-1] += [] if is_in_word else [[]]
            commands[-1][-1].append(piece)
        is_in_word = kind == "word"
    return [[_joined(word) for word in command] for command in commands if command]


def _pieces(text: str) -> Iterator[tuple[str, str]]:
    """Yield each ``word`` piece with its text, each ``gap`` between words, and each ``end`` of a command."""
    at, last = 0, "end"
    for _ in range(MOST_PIECES):
        if last == "end" and (prompt := _PROMPT.match(text, at)):
            at = prompt.end()
        if last != "word" and text.startswith("#", at):
            at = text.find("\n", at) % (len(text) + 1)
        if not (piece := _PIECE.match(text, at)):
            return
        at, kind = piece.end(), piece.lastgroup or ""
        is_joined_line = kind == "escaped" and piece[kind] == " " and last != "word"  # a page lost the break
        if kind == "remark" or (kind == "indent" and piece[0] == "\\\n"):
            continue
        last = "end" if kind == "end" else "gap" if is_joined_line or kind in {"gap", "indent"} else "word"
        yield from ((last, part) for part in (_texts(piece, text) if last == "word" else [""]))
    raise ValueError(
        f"the text is too long: it has more than {MOST_PIECES:,} words, spaces and quoted strings"
    )


def _texts(piece: re.Match[str], text: str) -> list[str]:
    """Return what a piece of a word stands for."""
    match piece.lastgroup:
        case "double":
            return ["", *(_text(part) for part in _IN_QUOTES.finditer(piece["double"]))]
        case "plain":
            return [_plain(piece[0], is_first=not text[max(0, piece.start() - 1) : piece.start()].strip())]
        case "open":
            raise ValueError("a quotation mark is not closed")
        case "ansi":
            raise ValueError(f"{piece[0]} quoting is not supported: use plain quotation marks")
        case "sign" if piece[0] in "<>":
            raise ValueError(
                f"a shell reads {piece[0]} as a redirection: replace the placeholder, or quote it"
            )
        case "sign":
            raise ValueError(f"the text continues after {piece[0]}, but only one command is supported")
    return [_text(piece)]


def _text(piece: re.Match[str]) -> str:
    kind = piece.lastgroup or ""
    if kind == "computed":
        raise ValueError(
            f"{piece[0]} needs a shell, but pasted commands do not run in a shell: replace it with its result"
        )
    if kind in {"single", "escaped", "plain"}:
        return piece[kind].replace("$", "$$")
    return HERE if kind == "here" else piece[0] if kind == "variable" else ""


def _plain(text: str, *, is_first: bool) -> str:
    """Return text outside of quotation marks, which must have none of the signs that pages put there."""
    if look_alike := pasted_text.look_alike_in(text[:1] if is_first else "") or pasted_text.quotation_mark_in(
        text
    ):
        raise ValueError(f"{text[:40]} contains {look_alike}: type the plain ASCII character, or quote it")
    if braces := _BRACES.search(text):
        raise ValueError(
            f"a shell would expand {braces[0][:40]} into several words: write the words out, or quote the "
            "text"
        )
    text = re.sub(r"\A(\w+=)?~(?=[/:]|\Z)", rf"\g<1>{HOME}", text) if is_first else text
    return text.replace("$", "$$")


def _joined(pieces: list[str]) -> str:
    """Return a word; the name of a variable gets braces where letters follow it."""
    texts = [piece for piece in pieces if piece]
    return "".join(
        f"${{{piece[1:]}}}" if re.fullmatch(rf"\${_NAME}", piece) and re.match(r"\w", after) else piece
        for piece, after in zip(texts, (*texts[1:], ""), strict=False)
    )
