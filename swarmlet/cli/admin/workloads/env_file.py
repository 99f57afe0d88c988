"""The variables of a workload from a file, so that values stay off the command line and its history."""

from __future__ import annotations

import os
from collections.abc import Callable

from swarmlet.client.inputs import open_input
from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, text_of
from swarmlet.config.variables import variables_of
from swarmlet.errors import usage_error
from swarmlet.manifests.variables import raw_variables
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Harmless, WarningText

_FORM = "write one NAME=VALUE per line"
_MEND = "correct the file, then run the same command again"


def read_env_file(path: str, warn: Callable[[WarningText], None] = lambda _text: None) -> dict[str, str]:
    """Return the variables in the file ``path``, or on standard input; warn where Docker differs.

    Raises:
        SwarmletError: ``SWL-400`` with the line that is wrong, never with a value.
    """
    try:
        with open_input(path) as file:
            text = text_of(file.read(MOST_BYTES + 1))
        variables = variables_of(text, os.environ)
    except UnclearError as fault:
        hint = _FORM if "NAME=VALUE" in str(fault) else _MEND
        raise usage_error(f"the file {path} {fault}", hint) from None
    except (OSError, ValueError) as fault:
        cause = (getattr(fault, "strerror", None) or str(fault)).lower()
        raise usage_error(f"the file {path} cannot be read: {cause}", _MEND) from None
    literal = raw_variables(text, os.environ)
    if names := [
        name for name, value in variables.items() if literal.get(name, value).strip() != value.strip()
    ]:
        warn(
            Harmless.AS_ORIGINAL.note(
                f"{path}: quotation marks and comments are removed from {few(names, 5)}, as Compose does;"
                " docker run would keep them"
            )
        )
    return variables
