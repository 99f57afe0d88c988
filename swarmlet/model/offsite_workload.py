"""Makes the workloads that run restic for the off-site copies of backups. Values only."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.model.backup_layout import KEEP
from swarmlet.model.offsite import (
    DEFAULT_KEEP,
    EMPTIED,
    NO_REPOSITORY,
    NO_SUCH_BACKUP,
    NOT_OPENED,
    OFFSITE_APP,
    UNREADABLE,
    WRONG_PASSWORD,
    OffsiteRequest,
)
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import DAY_S, ContainerOptions, Folder, LogsPolicy, Mode, Privileges, Volume
from swarmlet.model.workload import Kind, WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest, UpdateRequest

#: The name of the copying workload in its application.
NAME: Final = "offsite"
#: The names of the tasks that run restic once.
OPEN_TASK, DOWNLOAD_TASK = f"{OFFSITE_APP}-open", f"{OFFSITE_APP}-get"
IMAGE: Final = "docker.io/restic/restic:0.18.1"
#: The secret with the passphrase of the cluster's backup. No workload can name a secret with a slash.
PASSPHRASE: Final = "backup/passphrase"  # noqa: S105 - a name
#: The place of the lent folders in a container, and so in the repository.
DATA: Final = "/data"
#: Variables that name a file. Its content travels in a variable with the ending ``CONTENT``.
SSH_KEY, KNOWN_HOSTS = "SSH_KEY_FILE", "SSH_KNOWN_HOSTS_FILE"
FILES, CONTENT = (SSH_KEY, KNOWN_HOSTS, "RESTIC_CACERT", "GOOGLE_APPLICATION_CREDENTIALS"), "_CONTENT"
#: Only the task that opens a repository sets ``NEW_HOST``, and only while no key of the server is known.
SSH_OPTIONS: Final = (
    f"-i ${SSH_KEY} -o UserKnownHostsFile=${KNOWN_HOSTS} -o GlobalKnownHostsFile=/dev/null"
    " -o StrictHostKeyChecking=${NEW_HOST:-yes} -o ServerAliveInterval=60"
)
#: Stands before each line of ``known_hosts`` that this task prints.
HOST_KEY: Final = "host key: "
#: The variable with the apps whose scheduled backups need no off-site copy.
LOCAL_ONLY: Final = "LOCAL_ONLY"

_TASK_CACHE: Final = "/tmp/cache"  # noqa: S108 - in a container
_PERIODS: Final = {"h": "hourly", "d": "daily", "w": "weekly", "m": "monthly", "y": "yearly"}

# restic tries an absent server again for a quarter of an hour, so each script first asks with a time limit.
_PRELUDE: Final = f"""\
run() {{ $limit restic ${{{SSH_KEY}:+-o "sftp.args={SSH_OPTIONS}"}} "$@"; }}
soon() (
  limit="timeout $1" end=$(($(date +%s) + $1)); shift
  run "$@" && exit; code=$?
  [ "$(date +%s)" -lt $end ] || echo "the repository did not answer in time" >&2
  exit $code
)
probe() {{
  soon "${{1:-120}}" cat config --no-lock >/dev/null; code=$?
  case $code in 0 | {NO_REPOSITORY} | {WRONG_PASSWORD}) return $code ;; *) return {NOT_OPENED} ;; esac
}}
"""

# ``fetch FILE SNAPSHOT`` brings one backup into its folder, and prints its name.
_FETCH: Final = """\
part=$FOLDER/.offsite.partial
trap 'rm -f "$part"' EXIT
fetch() {
  rm -f "$part" && (file=$1; shift; umask 077; set -C; run dump --no-lock "$@" "$file" >"$part") &&
    chown "$(stat -c %u:%g "$FOLDER")" "$part" && sync && mv -f "$part" "$1" && basename "$1"
}
"""

# ``init`` refuses a repository that exists, and creates a bucket that does not. A new folder first gets the
# newest backup of each application, because its own copies become the latest ones.
_OPEN: Final = f"""\
[ -n "${KNOWN_HOSTS}" ] || {{ {KNOWN_HOSTS}=$(mktemp); NEW_HOST=accept-new; }}
soon 30 init; created=$?
[ $created = 0 ] || probe 15 || exit
sed 's/^/{HOST_KEY}/' "${KNOWN_HOSTS}"
[ $created != 0 ] || exit 0
{_FETCH}\
last=$(run snapshots --no-lock --host "$CLUSTER" --latest 1 --json) || exit
case $last in *'"id"'*) ;; *) exit 0 ;; esac
files=$(run ls --no-lock --host "$CLUSTER" latest "$FOLDER") || exit
for file in $(echo "$files" | grep -Ex "$FOLDER/[a-z0-9-]+-[0-9]{{8}}T[0-9]{{6}}Z[.]tar" | sort -r); do
  ls "${{file%-*}}"-????????T??????Z.tar >/dev/null 2>&1 || fetch "$file" --host "$CLUSTER" latest || exit
done
"""

# A run that a power cut has ended leaves its lock, which counts as stale after half an hour at the latest.
# Exit code 3 means that the copy lacks a file. One that vanished, as an old backup does after a new one, is
# worth a second try. An unreadable one fails the run, but only after old copies were removed. A folder that
# has lost all its files, as with a replaced disk, must not become the latest copy.
_COPY: Final = f"""\
unlocked() {{
  for _ in $(seq 35); do
    run unlock --quiet; run "$@"; code=$?
    [ $code = 11 ] || return $code
    sleep 60
  done
  return $code
}}
copy() {{
  unlocked backup --host "$CLUSTER" --exclude '{DATA}/*/.*.partial' --limit-upload "$LIMIT" \\
    --json -q {DATA} 2>/cache/errors
  copied=$?; cat /cache/errors >&2
}}
probe || exit
for folder in {DATA}/*; do
  [ -z "$(ls -A "$folder")" ] || continue
  run ls --no-lock --host "$CLUSTER" latest "$folder" 2>/dev/null | grep -q "^$folder/" || continue
  echo "the folder ${{folder##*/}} is empty, and the last copy has files in it" >&2
  exit {EMPTIED}
done
copy
[ $copied != {UNREADABLE} ] || grep '"item"' /cache/errors | grep -qv 'no such file' || copy
[ $copied = 0 ] || [ $copied = {UNREADABLE} ] || exit $copied
[ -z "$KEEP" ] || unlocked forget --host "$CLUSTER" --group-by host --quiet $KEEP || exit
if [ -z "$(find /cache/checked -mtime -7 2>/dev/null)" ]; then
  [ -z "$KEEP" ] || unlocked prune --quiet --limit-upload "$LIMIT" || exit
  unlocked check --read-data-subset 5% --quiet || exit
  date +%s >/cache/checked
fi
echo "{{\\"checked\\": $(cat /cache/checked)}}"
[ $copied = 0 ] || sed -n 's|.*"item":"{DATA}/\\(.*\\)".*|cannot read \\1|p' /cache/errors | sort -u >&2
exit $copied
"""

# The names of backups sort by their times. Each snapshot's id follows the paths that were found in it.
_GET: Final = f"""\
probe 30 || exit
found=$(run find --host "$CLUSTER" --no-lock --json "$FOLDER/$WANTED-????????T??????Z.tar") || exit
set -- $(echo "$found" | awk -v RS=, -F '"' -v before="$FOLDER/$WANTED-$BEFORE" '
  $(NF-3) == "path" && $(NF-1) < before && $(NF-1) > best {{ best = $(NF-1); snapshot = "" }}
  $(NF-3) == "snapshot" && snapshot == "" {{ snapshot = $(NF-1) }}
  END {{ if (best) print best, snapshot }}')
[ $# = 2 ] || exit {NO_SUCH_BACKUP}
{_FETCH}\
fetch "$1" "$2" && echo "fetched from off site; remove this file to let the backup expire" >"$1{KEEP}"
"""


def lacks_host_key(variables: Mapping[str, str]) -> bool:
    """Return whether restic would use SSH without knowing the key of its server."""
    return SSH_KEY + CONTENT in variables and not variables.get(KNOWN_HOSTS + CONTENT)


def file_lines(variables: Collection[str]) -> str:
    """Return the lines of a shell that write the files whose content some variables have."""
    return "".join(
        f'export {name}="$(mktemp)"; printf \'%s\\n\' "${name}{CONTENT}" >"${name}"\n'
        for name in FILES
        if name + CONTENT in variables
    )


def copy_deployment(
    request: OffsiteRequest, cluster_id: str, node_uid: str, earlier: WorkloadSpec | None
) -> DeployRequest:
    """Return the request for the workload that makes the copies, in the place of an ``earlier`` one.

    The coordinator starts it after backups. Its own schedule goes on while the coordinator is away.
    """
    keep = _keep_options(request.keep or DEFAULT_KEEP)
    if earlier and not request.keep:  # an option that was left out must not delete copies
        keep = earlier.env.get("KEEP", keep)
    settings = {
        "CLUSTER": cluster_id,
        "KEEP": keep,
        "LIMIT": str(request.limit_upload),
        "RESTIC_CACHE_DIR": "/cache",
        LOCAL_ONLY: " ".join(request.local_only),
    }
    names = dict.fromkeys((request.folder, *request.also))
    workload = replace(
        _restic(NAME, _COPY, request.image or IMAGE, request.variables | settings, [f"id=={node_uid}"]),
        mode=Mode.CRON,
        schedule="0 6 * * *",
        folders=tuple(Folder(name, f"{DATA}/{name}", read_only=True) for name in names),
        volumes=(Volume("cache", "/cache"),),
        update=UpdateRequest(healthy_for_s=0.0),
        logs=LogsPolicy(14 * DAY_S),
    )
    return DeployRequest(app=OFFSITE_APP, workloads=(workload,))


def _keep_options(keep: str) -> str:
    """Return restic's options for the copies that stay; none if all do."""
    # The copies of two days stay too: a folder that has lost its files must not replace today's good copy.
    periods = (f"--keep-{_PERIODS[part[-1]]} {part[:-1]}" for part in keep.split(","))
    return "" if keep == "all" else " ".join(("--keep-within 2d", *periods))


def open_task(request: OffsiteRequest, cluster_id: str, node_uid: str) -> SubmitRequest:
    """Return the task that creates a repository, or opens it and fetches what the folder lacks."""
    folder = Folder(request.folder, f"{DATA}/{request.folder}", read_only=False)
    env = request.variables | {"CLUSTER": cluster_id, "FOLDER": folder.path, "RESTIC_CACHE_DIR": _TASK_CACHE}
    task = _restic(OPEN_TASK, _OPEN, request.image or IMAGE, env, [f"id=={node_uid}"])
    return replace(task, folders=(folder,))


def download_task(copier: WorkloadSpec, app: str, before: str) -> SubmitRequest:
    """Return the task that brings the last backup of an application before a time back into its folder."""
    folder = replace((copier.folders or ())[0], read_only=False)
    asked = {"FOLDER": folder.path, "WANTED": app, "BEFORE": before, "RESTIC_CACHE_DIR": _TASK_CACHE}
    task = _restic(DOWNLOAD_TASK, _GET, copier.image or IMAGE, copier.env | asked, copier.constraints)
    return replace(task, folders=(folder,))


def _restic(
    name: str, script: str, image: str, env: Mapping[str, str], constraints: Sequence[str]
) -> SubmitRequest:
    return SubmitRequest(
        name=name,
        kind=Kind.CONTAINER,
        image=image,
        command=("/bin/sh", "-c", file_lines(env) + _PRELUDE + script),
        env=dict(env),
        user="0:0",  # only their owner may read backups
        # restic knows at once that a lock is stale if its host name is the same, and its process is gone.
        container=ContainerOptions(no_entrypoint=True, hostname=name),
        privileges=Privileges.REDUCED,
        constraints=tuple(constraints),
        mode=Mode.BATCH,
        logs=LogsPolicy(3600),
    )
