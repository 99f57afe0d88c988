"""Writes and reads the recovery sheet: all that is needed to start again from the off-site copies. Pure.

The sheet is a script for a shell. Its comments are the instructions, and its commands set the variables.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from swarmlet.model.backup_layout import CLUSTER
from swarmlet.model.offsite import OffsiteRequest
from swarmlet.model.offsite_workload import CONTENT, DATA, SSH_KEY, SSH_OPTIONS, file_lines
from swarmlet.model.text import one_line

_PASSPHRASE: Final = "CLUSTER_PASSPHRASE"  # noqa: S105 - a name
_VARIABLES, _END = "# The passwords and keys:\n", "# End of the passwords and keys.\n"

_INSTRUCTIONS: Final = """\
# Recovery sheet of the Swarmlet cluster {name}
#
# Keep this file away from the cluster's machines. Without it nobody can restore the off-site copies.
# With it anybody can read and delete them.
#
# If the coordinator is lost, install Docker, restic (0.17 or newer) and stratoswarm on a new machine.
# Put this file into a new folder there, such as /srv/recovery, as recovery.txt. Run these commands in
# that folder, in one root shell (sudo -s).
#
# 1. Download the backups and any other folders that were copied:
#
#      . ./recovery.txt
{downloads}
#
# 2. Restore the cluster, with its secrets and users, and start it. To start it at every boot too, use
#    --at-boot in place of --detach:
#
#      (umask 077; printf '%s\\n' "${passphrase}" >passphrase.txt)
#      newest=$(ls {folder}/{cluster}-*.tar | tail -n 1)
#      stratoswarm cluster restore "$newest" --passphrase-file passphrase.txt
#      rm passphrase.txt
#      stratoswarm up --detach
#
#    Nodes that survived reconnect. If one does not, stratoswarm problems -o wide says what to do.
#    If the cluster has a DNS name, point its record at this machine.
#    Apps that you updated after the last copy are listed in stratoswarm problems: deploy them again.
#    All users are suspended. Check them with stratoswarm users ls, then: stratoswarm users resume NAME
#    To add new machines: stratoswarm cluster create-join-token --allow docker,root
#
# 3. If the node that shared the copied folders is lost too, share them here:
#
{moves}#      swarmlet share {shared}
#
# 4. Restore each app whose node is lost. Skip apps on nodes that survived: their data is newer than
#    the backup. Replace APP with the app's name, and NODE with a node that is ready in the list:
#
#      stratoswarm nodes ls
#      stratoswarm volume restore "$(ls {folder}/APP-????????T*Z.tar | tail -n 1)" --to NODE --replace
#
#    If an app mounts a folder that was not copied, its node has to share that one too.
#
# 5. If the proxy for your domains was on a lost machine, point their DNS records at its new node, and
#    run: stratoswarm domains on NODE --leave-volumes
#
# 6. Turn the copies on again. Replace NODE with the node that shares {folder} now:
#
#      stratoswarm offsite on "$RESTIC_REPOSITORY" --node NODE {options}
#
# 7. Remove each lost node with stratoswarm nodes rm NODE, and check stratoswarm problems.
#
# For earlier copies, list them with restic snapshots, and put an id in place of "latest" in step 1.

"""


class Keys(NamedTuple):
    """The variables of restic, and the passphrase of the cluster's own backup."""

    variables: Mapping[str, str]
    passphrase: str

    def __repr__(self) -> str:
        """Return no value: tracebacks and logs may hold this."""
        return "Keys(...)"


def sheet_of(
    keys: Keys, cluster_name: str, cluster_id: str, settings: OffsiteRequest, paths: Mapping[str, str]
) -> str:
    """Return the text of the sheet; ``paths`` has the paths by which Compose files find the folders."""
    moved = {one_line(name): shlex.quote(one_line(paths[name])) for name in settings.also if name in paths}
    folders = dict.fromkeys(map(one_line, (settings.folder, *settings.also)))
    text = _INSTRUCTIONS.format(
        name=one_line(cluster_name),
        downloads="\n".join(
            f"#      restic restore latest:{DATA}/{one} --host {cluster_id} --target {one}" for one in folders
        ),
        folder=one_line(settings.folder),
        cluster=CLUSTER,
        passphrase=_PASSPHRASE,
        moves="".join(f"#      mkdir -p {path} && mv -T {name} {path}\n" for name, path in moved.items()),
        shared=" ".join(f"{one}={moved.get(one, one)}" for one in folders),
        options=one_line(shlex.join(_options(settings))),
    )
    lines = [f"export {one}={shlex.quote(value)}\n" for one, value in keys.variables.items()]
    text += "".join((_VARIABLES, *lines, f"{_PASSPHRASE}={shlex.quote(keys.passphrase)}\n", _END))
    text += file_lines(keys.variables)
    if SSH_KEY + CONTENT in keys.variables:
        text += f'restic() {{ command restic -o "sftp.args={SSH_OPTIONS}" "$@"; }}\n'
    return text


def _options(settings: OffsiteRequest) -> Iterator[str]:
    """Yield the options of ``offsite on`` that repeat some settings on another node."""
    given = (
        ("--folder", settings.folder),
        *(("--also", name) for name in settings.also),
        *(("--local-only", name) for name in settings.local_only),
        ("--keep", settings.keep),
        ("--limit-upload", settings.limit_upload),
        ("--image", settings.image),
    )
    return (word for flag, value in given if value for word in (flag, str(value)))


def keys_in(sheet: str) -> Keys | None:
    """Return the keys in a text; ``None`` if it is no recovery sheet."""
    try:
        words = shlex.split(sheet.partition(_VARIABLES)[2].rpartition(_END)[0])
    except ValueError:
        return None
    values = {name: value for name, sign, value in (word.partition("=") for word in words) if sign}
    return Keys(values, passphrase) if (passphrase := values.pop(_PASSPHRASE, "")) else None
