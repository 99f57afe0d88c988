"""The texts for machines without systemd: a script that keeps a program running, and what starts it. Pure.

OpenRC's own supervisor would also restart an agent that has left its cluster, so OpenRC and cron both start
this script.
"""

from __future__ import annotations

import shlex
from typing import Final

from swarmlet.boot.service import KEPT, Service, at_boot, heading

#: Begins the line that the script logs when its program has ended; the exit code follows.
ENDED: Final = "the program ended with exit code "
#: Bytes at which the log begins anew; with the previous log, twice as much lies on the disk.
_MOST_LOG: Final = 4_000_000


def keeper(service: Service, settings: str, log: str, pid_file: str) -> str:
    """Return the script that runs a service's program, and starts it again when it dies."""
    return f"""\
#!/bin/sh
{heading(service)}\
# Runs the program, and starts it again unless it was stopped (0), has a wrong setting (2) or was refused (4).
settings={shlex.quote(settings)} log={shlex.quote(log)} pid_file={shlex.quote(pid_file)}
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umask 077
cd /
echo $$ >"$pid_file"
# On a full or read-only disk the program runs without a log.
if true >>"$log"; then exec >>"$log" 2>&1; fi

shorten_log() {{
  trap 'kill $!; exit' TERM
  while :; do
    if [ "$(wc -c <"$log")" -gt {_MOST_LOG} ]; then cp "$log" "$log.1"; true >"$log"; fi
    sleep 3600 &
    wait $!
  done
}}
shorten_log &
shortening=$!
trap 'kill $shortening; rm -f "$pid_file"' EXIT
trap 'kill $!; wait $!; exit 0' TERM

while :; do
  (set -a; . "$settings"; {KEPT}=1; exec {shlex.join(service.command)}) &
  wait $!
  code=$?
  echo "{ENDED}$code"
  case $code in 0 | 2 | 4) exit $code ;; esac
  case $code in 134 | 137 | 143) pause=1 ;; *) pause=5 ;; esac # short after SIGABRT, SIGKILL and SIGTERM
  sleep $pause &
  wait $!
done
"""


def openrc_script(service: Service, script: str, pid_file: str) -> str:
    """Return the file of ``/etc/init.d`` that starts the :func:`keeper` in ``script``."""
    return f"""\
#!/sbin/openrc-run
{heading(service)}\
description="Keeps {service.program} running"
command=/bin/sh
command_args={script}
command_background=yes
pidfile={pid_file}
retry=TERM/30/KILL/5

depend() {{
  need localmount
  after net docker
}}
"""


def crontab_with(table: str, program: str, script: str) -> str:
    """Return a crontab that starts the :func:`keeper` in ``script`` once at boot; other lines stay."""
    command = shlex.quote(script).replace("%", r"\%")
    line = f"@reboot /bin/sh {command} >/dev/null 2>&1 {_mark(program)}"
    return table if line in table.splitlines() else f"{crontab_without(table, program)}{line}\n"


def crontab_without(table: str, program: str) -> str:
    """Return a crontab without the line of a program."""
    return "".join(f"{line}\n" for line in table.splitlines() if not line.endswith(_mark(program)))


def is_in_crontab(table: str, program: str) -> bool:
    """Return whether a crontab starts a program at boot."""
    return any(line.startswith("@reboot") and line.endswith(_mark(program)) for line in table.splitlines())


def _mark(program: str) -> str:
    return f"# {at_boot(program)}"
