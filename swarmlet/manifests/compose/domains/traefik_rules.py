"""Reads the rule of a router of Traefik 2 and 3 as the hosts and paths that it matches. Pure."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from swarmlet.model.network_spec import MOST_DOMAINS

_MOST_CHARACTERS: Final = 8192
_MOST_DEPTH: Final = 16
_WORD: Final = r'\|\||&&|\w+|`[^`]*`|"[^"\\]*"|\S'


class Match(NamedTuple):
    """Requests that a rule matches; unless it ``is_understood``, the rule may match fewer."""

    host: str | None = None
    path: str = "/"
    exact: bool = False
    is_understood: bool = True


_UNKNOWN: Final = Match(is_understood=False)


def matches_of(rule: str) -> list[Match]:
    """Return the alternatives of a rule; one that cannot be read may match every request."""
    if len(rule) > _MOST_CHARACTERS:
        return [_UNKNOWN]
    tokens = re.findall(_WORD, rule)[::-1]
    try:
        matches = _any_of(tokens, 0)
    except ValueError:
        return [_UNKNOWN]
    return [_UNKNOWN] if tokens else matches


def _take(tokens: list[str], token: str) -> bool:
    """Remove the next token, which is the last of the list, if it is ``token``."""
    return tokens[-1:] == [token] and bool(tokens.pop())


def _require(condition: object) -> None:
    if not condition:
        raise ValueError("the rule cannot be parsed")


def _any_of(tokens: list[str], depth: int) -> list[Match]:
    matches = _all_of(tokens, depth)
    while _take(tokens, "||"):
        matches += _all_of(tokens, depth)
        _require(len(matches) <= MOST_DOMAINS)
    return matches


def _all_of(tokens: list[str], depth: int) -> list[Match]:
    matches = _operand(tokens, depth)
    while _take(tokens, "&&"):
        others = _operand(tokens, depth)
        _require(len(matches) * len(others) <= MOST_DOMAINS)
        matches = [_both(first, second) for first in matches for second in others]
    return matches


def _both(first: Match, second: Match) -> Match:
    """Return the requests of two matches; two hosts or two paths are not understood."""
    with_path = [match for match in (first, second) if match.exact or match.path != "/"]
    hosts = [match.host for match in (first, second) if match.host is not None]
    is_understood = first.is_understood and second.is_understood and not (with_path[1:] or hosts[1:])
    return [*with_path, first][0]._replace(host=next(iter(hosts), None), is_understood=is_understood)


def _operand(tokens: list[str], depth: int) -> list[Match]:
    _require(tokens and depth < _MOST_DEPTH)
    if _take(tokens, "!"):
        _operand(tokens, depth + 1)
        return [_UNKNOWN]
    if _take(tokens, "("):
        matches = _any_of(tokens, depth + 1)
    else:
        matcher = tokens.pop().lower()
        _require(_take(tokens, "("))
        matches = [_match(matcher, _text(tokens))]
        while _take(tokens, ","):
            matches.append(_match(matcher, _text(tokens)))
    _require(_take(tokens, ")") and len(matches) <= MOST_DOMAINS)
    return matches


def _text(tokens: list[str]) -> str:
    _require(tokens and len(tokens[-1]) > 1 and tokens[-1][0] in '`"')
    return tokens.pop()[1:-1]


def _match(matcher: str, text: str) -> Match:
    plain, pattern, _ = text.partition("{")
    if matcher in {"host", "hostheader"} and not pattern:
        return Match(host=text)
    if matcher in {"path", "pathprefix"} and text.startswith("/"):
        return Match(path=plain, exact=matcher == "path" and not pattern, is_understood=not pattern)
    return _UNKNOWN
