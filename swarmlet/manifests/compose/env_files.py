"""Reads the files of variables of a Compose project: its ``.env``, and each ``env_file``. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import PurePath
from typing import Final, NamedTuple

from swarmlet.config.text_decoding import MOST_BYTES, UnclearError, text_of
from swarmlet.manifests.budget import VALUES_OF_ENTRY, Budget, TooLargeError
from swarmlet.manifests.document import Fault, Line
from swarmlet.manifests.files import Folder
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.variables import raw_variables, variables_in
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Harmless

#: Most variables that one notice names.
_NAMED: Final = 6


class DotEnv(NamedTuple):
    """What ``.env`` sets, or the files at ``paths`` in its place; ``is_missing`` if there is neither."""

    variables: dict[str, str]
    paths: list[str]
    notices: list[Loss]
    faults: list[Fault]
    is_missing: bool = False


def read_dotenv(folder: Folder, environment: Mapping[str, str], budget: Budget) -> DotEnv:
    """Return the variables of the files that ``environment`` chooses; a later file overrides an earlier one.

    Raises:
        TooLargeError: Their values grow too long.
    """
    if names := environment.get("COMPOSE_ENV_FILES"):
        paths = [str(PurePath(folder.current, name)) for name in names.split(",")]
    elif environment.get("COMPOSE_DISABLE_ENV_FILE", "").lower() in {"1", "t", "true"}:
        paths = []
    elif folder.is_file(".env"):
        paths = [".env"]
    else:
        return DotEnv({}, [], [], [], is_missing=True)
    dotenv = DotEnv({}, paths, [], [])
    for path in paths:
        known = {**dotenv.variables, **environment}
        try:
            dotenv.variables.update(read_variables(folder, path, known, budget, dotenv.notices))
        except ValueError as fault:
            dotenv.faults.append(Fault(1, "", str(fault)))
    return dotenv


def read_variables(  # noqa: PLR0913 - a file, and what ``variables_in`` takes
    folder: Folder,
    path: str,
    known: Mapping[str, str],
    budget: Budget,
    notices: list[Loss],
    *,
    is_raw: bool = False,
) -> dict[str, str]:
    """Return what a file of variables sets; ``notices`` gets the values that have lost a part.

    Raises:
        ValueError: Why it cannot be read.
        TooLargeError: Its values grow too long.
    """
    whole = folder.absolute(path)
    name = whole.removeprefix(f"{folder.absolute('.')}/")
    try:
        text = text_of(folder.read(path, MOST_BYTES + 1))
        budget.spend(values=VALUES_OF_ENTRY * (text.count("\n") + 1), size=len(text))
        if is_raw:
            return raw_variables(text, known)
        unset = set[str]()
        variables = variables_in(text, known, unset, budget)
    except TooLargeError as error:
        raise error.at(Line(1, whole.removeprefix(f"{folder.current}/"))) from None
    except UnclearError as fault:
        raise ValueError(f"the file {name} {fault}") from None
    except OSError as fault:
        raise ValueError(f"the file {name} cannot be read: {(fault.strerror or '').lower()}") from None
    if unset:
        names = few([f"${name}" for name in sorted(unset)], _NAMED)
        notice = (
            f"uses an empty value for {names}, which is not set. To keep a literal $, put the value in "
            "single quotes"
        )
        notices.append(classify(Harmless.AS_ORIGINAL, Fault(1, PurePath(path).name, notice)))
    return variables
