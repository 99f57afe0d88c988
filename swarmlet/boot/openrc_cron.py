"""Services of OpenRC and of cron, which both start the script of ``scripts.py``."""

from __future__ import annotations

import re
import subprocess
import time
from pathlib import Path
from typing import Final

from swarmlet.boot import scripts
from swarmlet.boot.changes import Changes, remove
from swarmlet.boot.manager import Manager, attempt, check_writable, complaint, find_command, run
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import Service
from swarmlet.boot.stopping import STOP_S, stop_process
from swarmlet.errors import Code, error

#: The names of cron's process. A busybox that was started as  busybox crond  has that among its arguments.
_CRONS: Final = frozenset({"cron", "crond", "cronie", "dcron", "fcron"})


def has_openrc() -> bool:
    """Return whether OpenRC started this machine."""
    return Path("/run/openrc/softlevel").exists() and find_command("rc-update") is not None


class _Keeper(Manager):
    """A service whose program a script keeps running."""

    _log_began = 0

    def __init__(self, program: str, home: str | None) -> None:
        super().__init__(program, home)
        self.script = self.settings.with_suffix(".sh")
        self.log = Path("/var/log" if home is None else f"{home}/.local/state", f"{program}.log")
        self.pid_file = Path("/run" if home is None else self.log.parent, f"{program}.pid")

    @property
    def log_command(self) -> str:
        return f"tail {self.log}"

    def install(self, service: Service, changes: Changes) -> None:
        changes.make_directory(self.log.parent)
        if not self.script.exists():
            changes.on_failure(lambda: remove(self.log))
        changes.write(
            self.script, scripts.keeper(service, *map(str, (self.settings, self.log, self.pid_file)))
        )

    def uninstall(self) -> None:
        for path in (self.pid_file, self.log, Path(f"{self.log}.1"), self.script):
            remove(path)

    def is_running(self) -> bool:
        return self._pid() is not None

    def start(self) -> None:
        self._log_began = len(text_of(self.log))
        self._launch()
        until = time.monotonic() + STOP_S
        while not self.is_running() and scripts.ENDED not in self.output() and time.monotonic() < until:
            time.sleep(0.05)

    def _launch(self) -> None:
        # The first shell ends at once, so the script is no child of this process.
        subprocess.run(
            ["/bin/sh", "-c", '/bin/sh "$0" &', self.script],
            env={"HOME": self.home or "/root"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            check=False,
        )

    def stop(self) -> None:
        if (pid := self._pid()) is not None:
            stop_process(pid, self.is_running)

    def exit_code(self) -> int | None:
        is_running = self.is_running()
        ended = re.search(rf"(?m)^{scripts.ENDED}(\d+)$", self.output())
        if ended:
            return int(ended[1])
        return None if is_running else 1

    def output(self) -> str:
        log = text_of(self.log)
        return log[self._log_began :] if len(log) >= self._log_began else log

    def _pid(self) -> int | None:
        """Return the process of the script; after a power cut its file may name another process."""
        pid = text_of(self.pid_file).strip()
        is_script = pid.isdecimal() and str(self.script) in text_of(Path(f"/proc/{pid}/cmdline")).split("\0")
        return int(pid) if is_script else None


class OpenRc(_Keeper):
    """A service in OpenRC's default runlevel."""

    name = "OpenRC"

    @property
    def file(self) -> Path:
        """The script that OpenRC runs."""
        return Path(f"/etc/init.d/{self.program}")

    def prepare(self, changes: Changes) -> None:
        """Check that the script can be written."""
        check_writable(self.file, changes)

    def install(self, service: Service, changes: Changes) -> None:
        """Write both scripts, and add the service to the runlevel."""
        super().install(service, changes)
        changes.write(self.file, scripts.openrc_script(service, str(self.script), str(self.pid_file)), 0o755)
        if not self.starts_at_boot():
            run("rc-update", "add", self.program, "default")
            changes.on_failure(lambda: run("rc-update", "del", self.program, "default"))

    def uninstall(self) -> None:
        """Take the service from the runlevel, and remove its files."""
        if self.starts_at_boot():
            run("rc-update", "del", self.program, "default")
        remove(self.file)
        super().uninstall()

    def starts_at_boot(self) -> bool:
        """Return whether the service is in the runlevel."""
        return Path(f"/etc/runlevels/default/{self.program}").exists()

    def _launch(self) -> None:
        attempt("rc-service", self.program, "zap")  # OpenRC does not notice a script that ended by itself
        run("rc-service", self.program, "start")

    def stop(self) -> None:
        """Stop the service."""
        attempt("rc-service", self.program, "stop")
        super().stop()


class Cron(_Keeper):
    """A line ``@reboot`` in the user's crontab."""

    name = "cron"

    @property
    def file(self) -> Path:
        """The script that cron starts."""
        return self.script

    def prepare(self, changes: Changes) -> None:
        """Check that cron runs, and lets this user have a crontab."""
        if find_command("crontab") is None or not _is_cron_running():
            hint = "install and start cron, then run the same command again"
            if self.home is not None:
                hint = f"run the same command as root;  or  {hint}"
            raise error(
                Code.NO_SERVICE_MANAGER, program=self.program, detail="cron is not running", hint=hint
            )
        self._table()
        check_writable(self.file, changes)

    def install(self, service: Service, changes: Changes) -> None:
        """Write the script, and add its line to the crontab."""
        super().install(service, changes)
        table = self._table()
        wanted = scripts.crontab_with(table, self.program, str(self.script))
        if wanted != table:
            _save(wanted)
            changes.on_failure(lambda: _save(table))

    def uninstall(self) -> None:
        """Remove the line and the script."""
        _save(scripts.crontab_without(self._table(), self.program))
        super().uninstall()

    def starts_at_boot(self) -> bool:
        """Return whether the crontab has the line."""
        return scripts.is_in_crontab(attempt("crontab", "-l").stdout, self.program)

    def _table(self) -> str:
        """Return the user's crontab. One that cannot be read must not be taken for empty, and replaced."""
        done = attempt("crontab", "-l")
        if done.returncode and not re.search(r"(?i)no crontab|no such file", done.stderr):
            detail = f"cannot read this user's crontab ({complaint(done)})"
            raise error(
                Code.NO_SERVICE_MANAGER,
                program=self.program,
                detail=detail,
                hint="run the same command as root",
            )
        return "" if done.returncode else done.stdout


def _save(table: str) -> None:
    if table.strip():
        run("crontab", "-", text=table)
    else:
        attempt("crontab", "-r")


def _is_cron_running() -> bool:
    """Return whether a cron runs; true also where this user cannot see the processes of root."""
    if not Path("/proc/1/cmdline").exists():
        return True
    commands = (text_of(path).replace("\0", " ").split()[:2] for path in Path("/proc").glob("[0-9]*/cmdline"))
    return any(word.rpartition("/")[2] in _CRONS for words in commands for word in words)
