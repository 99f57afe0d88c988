"""Words errors for programs: an option of the command line becomes the argument of the library.

Coordinators, nodes and the loader word an error once for all clients. The commands that it advises stay as
they are, except ``run`` and ``deploy``, which the program has just called as methods.
"""

from __future__ import annotations

import errno
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from swarmlet.errors import Code, SwarmletError, error

#: Another command, up to the two spaces or the semicolon that end it.
_COMMAND: Final = r"(\b(?:stratoswarm|swarmlet) (?!run |deploy )(?:[^ ;]| (?! ))+)"
#: A word as ``shlex.quote`` writes it.
_WORD: Final = r"'?((?<=')[^']*|[^\s',;]+)'?"
#: Phrases and their replacements, which apply in this order.
_PHRASES: Final = (
    (r"stratoswarm run -- sh -c ('.*')", r'run(["sh", "-c", \1])'),
    (r"stratoswarm run (\S+) -- sh -c ('.*')", r'run(["sh", "-c", \2], image="\1")'),
    (r"stratoswarm run --file FILE IMAGE", "run(image=IMAGE, files=[FILE])"),
    (r"stratoswarm deploy (FILE|FOLDER)\b", r"deploy(\1)"),
    (r"stratoswarm deploy --pull --every night", 'deploy(FILE, pull=True, every="night")'),
    (r"stratoswarm deploy (?:\S+ )+?--without (\S+)", r'without="\1"'),
    (rf"stratoswarm deploy (?!-){_WORD}$", r'deploy("\1")'),
    (rf"--constraint {_WORD}", r'constraints=["\1"]'),
    (r"--node-type (\w+(?:,\w+)*)", r'node_type="\1"'),
    (r"--(cpu|gpus) (\d+(?:\.\d+)?)", r'resources={"\1": \2}'),
    (r"--memory (\d+m)", r'resources={"memory": "\1"}'),
    (r"\} resources=\{", ", "),
    (r"--(replica|tail) (\d+)", r"\1=\2"),
    (r" \(--(replica|tail)\)| +\(--outputs(-keep| PATH)?\)| \(in a file  (cpu|memory|gpus): [^)]*\)", ""),
    (r"^--namespace (\S+)$", r'namespace="\1"'),
    (r"(?<!\S)--(every|name|namespace|prune|source|spread|timeout|timezone|together)(?![\w=-])", r"\1="),
)


def in_python(text: str) -> str:
    """Return a sentence with the arguments of the library in place of options."""
    parts = re.split(_COMMAND, text)
    for phrase, replacement in _PHRASES:
        parts[::2] = [re.sub(phrase, replacement, prose) for prose in parts[::2]]
    return "".join(parts)


def _reworded(failure: SwarmletError) -> SwarmletError:
    """Return an error whose next step names arguments, as does its text if it refuses one of them."""
    fields = dict(failure.fields)
    if (step := in_python(failure.next)) != failure.next:
        fields["instead"] = step
    if failure.code in {Code.USAGE, Code.REQUEST_REFUSED} and "detail" in fields:
        fields["detail"] = in_python(fields["detail"])
    return failure if fields == failure.fields else type(failure)(failure.code, **fields)


def _is_out_of_files(failure: BaseException | None, handled: BaseException | None) -> bool:
    """Return whether a failure goes back to the limit of open files; ``handled`` is the caller's own."""
    while failure is not None and failure is not handled:
        if isinstance(failure, OSError) and failure.errno == errno.EMFILE:
            return True
        failure = failure.__context__
    return False


@contextmanager
def python_errors() -> Iterator[None]:
    """Word the errors of a block for programs, and keep their classes, codes and tracebacks.

    Raises:
        LocalError: ``SWL-338`` in place of whatever failed for the lack of a file descriptor.
    """
    handled = sys.exception()
    try:
        yield
    except (OSError, SwarmletError) as failure:
        if _is_out_of_files(failure, handled):
            raise error(Code.OUT_OF_FILES) from failure
        if not isinstance(failure, SwarmletError):
            raise
        raise _reworded(failure).with_traceback(failure.__traceback__) from failure.__cause__
