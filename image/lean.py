"""Leaves out of bytecode what no running program asks for: nothing that it does changes.

Annotations of functions are for readers and type checkers. Those of classes stay: records are made of them.
What ``typing.NamedTuple`` would compile at each start is compiled here.
"""

from __future__ import annotations

import ast
from types import CodeType

# How an entry of a line table begins (CPython, Objects/locations.md): 1, kind (4 bits), length - 1 (3 bits).
_FIRST = 0x80
_LINE_ALONE, _NO_LINE = 13, 15
_LONGEST = 8
_NAMED_TUPLE = """\
class _(__import__("_named_tuple").Base):
    __slots__ = ()
    def __new__(_cls, {fields}):
        return tuple.__new__(_cls, ({fields}))
"""


class _Bare(ast.NodeTransformer):
    """Removes annotations outside classes, and what stands under ``if TYPE_CHECKING``."""

    def visit_ClassDef(self, node: ast.ClassDef) -> ast.AST:
        """Leave the annotations of a class itself; write a plain ``NamedTuple`` out."""
        for inner in node.body:
            if isinstance(inner, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                self.visit(inner)
        if [ast.unparse(base) for base in node.bases] == ["NamedTuple"]:
            _write_out(node)
        return node

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        """Remove what a function says that it returns."""
        node.returns = None
        return self.generic_visit(node)

    def visit_AsyncFunctionDef(self, node: ast.AsyncFunctionDef) -> ast.AST:
        """As above."""
        node.returns = None
        return self.generic_visit(node)

    def visit_arg(self, node: ast.arg) -> ast.AST:
        """Remove the annotation of a parameter."""
        node.annotation = None
        return node

    def visit_AnnAssign(self, node: ast.AnnAssign) -> ast.AST:
        """Make a plain assignment of one with an annotation."""
        self.generic_visit(node)
        if node.value is None or not isinstance(node.target, ast.Name):
            return node  # in a function it says that the name is local
        return ast.copy_location(ast.Assign([node.target], node.value), node)

    def visit_If(self, node: ast.If) -> ast.AST | list[ast.stmt]:
        """Remove what only type checkers read."""
        self.generic_visit(node)
        if ast.unparse(node.test) in {"TYPE_CHECKING", "typing.TYPE_CHECKING"}:
            return node.orelse or ast.copy_location(ast.Pass(), node)
        return node


def _write_out(node: ast.ClassDef) -> None:
    """Give a ``NamedTuple`` its constructor, and the base class of ``standins/_named_tuple.py``."""
    fields = "".join(f"{ast.unparse(line.target)}," for line in node.body if isinstance(line, ast.AnnAssign))
    (written,) = ast.parse(_NAMED_TUPLE.format(fields=fields)).body
    for inner in ast.walk(written):
        ast.copy_location(inner, node)
    node.bases = written.bases
    node.body += written.body


def bare(source: bytes) -> ast.Module:
    """Return a module without annotations of functions."""
    tree: ast.Module = _Bare().visit(ast.parse(source))
    return ast.fix_missing_locations(tree)


def lean(code: CodeType, *, has_lines: bool = True) -> CodeType:
    """Return the same code, with one entry for each line in its tables in place of one an instruction.

    Without ``has_lines`` a traceback names the first line of each function.
    """
    inner = tuple(
        lean(one, has_lines=has_lines) if isinstance(one, CodeType) else one for one in code.co_consts
    )
    table = _merged(code.co_linetable) if has_lines else _entries(b"\0", len(code.co_code) // 2)
    return code.replace(co_consts=inner, co_linetable=table)


def _merged(table: bytes) -> bytes:
    """Return a line table without columns with its neighbours of one line joined; any other as it is."""
    runs: list[tuple[bytes, int]] = []  # the step to the line (empty: there is none), and the length
    at = 0
    while at < len(table):
        kind, length = table[at] >> 3 & 15, (table[at] & 7) + 1
        end = at + 1
        if kind == _LINE_ALONE:
            while table[end] & 0x40:  # more of the number follows
                end += 1
            end += 1
        elif kind != _NO_LINE:
            return table
        step, at = table[at + 1 : end], end
        if runs and (step == b"\0" if runs[-1][0] else not step):
            runs[-1] = (runs[-1][0], runs[-1][1] + length)
        else:
            runs.append((step, length))
    return b"".join(_entries(step, length) for step, length in runs)


def _entries(step: bytes, length: int) -> bytes:
    kind = _FIRST | (_LINE_ALONE if step else _NO_LINE) << 3
    out = bytearray()
    while length > 0:
        out.append(kind | min(length, _LONGEST) - 1)
        out += step
        step, length = step and b"\0", length - _LONGEST
    return bytes(out)
