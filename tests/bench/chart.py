"""Draws how many times as fast as its peer each figure is, on a logarithmic scale."""

from __future__ import annotations

import math
from collections.abc import Sequence
from html import escape

from tests.bench.measure import Figure

#: Pixels: of the picture, of a row, from the left to the line of the peers, and of a doubling.
_WIDTH, _ROW, _EVEN, _DOUBLE = 860, 40, 480, 50
_AHEAD, _BEHIND = "#2f7d5b", "#b5482f"


def svg(figures: Sequence[Figure]) -> str:
    """Return the chart of the figures that have a peer."""
    rows = [
        _row(figure, number * _ROW + 30) for number, figure in enumerate(one for one in figures if one.ratio)
    ]
    height = len(rows) * _ROW + 40
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_WIDTH} {height}" font-family="sans-serif"'
        f' font-size="14">\n<rect width="{_WIDTH}" height="{height}" fill="#fff"/>\n{"".join(rows)}'
        f'<path d="M{_EVEN} 26V{height - 10}" stroke="#444"/>\n'
        f'<text x="{_EVEN}" y="18" text-anchor="middle" fill="#555">as fast as the peer</text>\n</svg>\n'
    )


def _row(figure: Figure, top: int) -> str:
    assert figure.ratio
    times = figure.ratio if figure.unit.endswith("/s") else 1 / figure.ratio
    length = max(-2, min(6, math.log2(times))) * _DOUBLE
    return (
        f'<text x="10" y="{top + 15}">{escape(figure.what)}</text>'
        f'<text x="10" y="{top + 30}" font-size="12" fill="#555">against {escape(figure.peer)}</text>'
        f'<rect x="{_EVEN + min(0, length):.0f}" y="{top + 8}" width="{abs(length):.0f}" height="20"'
        f' fill="{_AHEAD if times >= 1 else _BEHIND}"/>'
        f'<text x="{_EVEN + max(0, length) + 8:.0f}" y="{top + 23}">{times:.3g}x</text>\n'
    )
