"""The one line that makes a device a node: it fetches the cluster's script, and pipes it to ``sh``. Pure.

The script only defines functions (``coordinator/downloads/static/join.sh``). The line adds the call once
the whole script has arrived from the right server. ``echo`` and ``printf`` are built into shells, so the
token is in no process's arguments or environment. ``options`` are those of ``swarmlet join``, each after a
blank.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable
from typing import Final

from swarmlet.errors import Exit
from swarmlet.model.views import SCRIPT_PATH, Installer

#: The line's exit code when the script did not arrive.
NO_SCRIPT: Final = Exit.UNREACHABLE.value


def curl(installer: Installer, token: str, options: str = "") -> str:
    """Return the line for ``curl``, which trusts the cluster's key and nothing else, not even a clock."""
    patience = " --connect-timeout 10" if len(installer.addresses) > 1 else ""
    fetch = f"curl -fsSk --pinnedpubkey {installer.pin} --noproxy '*'{patience}"

    def attempt(address: str) -> str:
        return f"{fetch} https://{address}{SCRIPT_PATH} && echo join_cluster {address} {token}{options}"

    return f"({_first_of(installer.addresses, attempt)} || echo exit {NO_SCRIPT}) | sh"


def wget(installer: Installer, token: str, options: str = "") -> str:
    """Return the line for ``wget``, which checks the script by its digest: BusyBox cannot pin a key."""

    def attempt(address: str) -> str:
        return (
            f"s=$(wget -qO- -t 1 --no-check-certificate https://{address}{SCRIPT_PATH})"
            f" && printf '%s\\n' \"$s\" | sha256sum | grep -q {installer.script_sha256}"
            f" && printf '%s\\n' \"$s\" && echo join_cluster {address} {token}{options}"
        )

    failed = "error: the cluster did not respond, or its install script does not match this join command"
    attempts = _first_of(installer.addresses, attempt)
    return f"(unset http_proxy https_proxy; {attempts} || echo 'echo {failed} >&2; exit {NO_SCRIPT}') | sh"


#: The lines by the word that ``--output`` takes.
LINES: Final[dict[str, Callable[[Installer, str, str], str]]] = {"curl": curl, "wget": wget}


def _first_of(addresses: tuple[str, ...], attempt: Callable[[str], str]) -> str:
    """Return commands that try the addresses in turn: of several coordinators only the leader listens."""
    if len(addresses) == 1:
        return attempt(shlex.quote(addresses[0]))
    each = attempt('"$c"')
    return f"for c in {shlex.join(addresses)}; do {each} && exit; done"
