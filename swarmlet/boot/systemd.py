"""Services of systemd: a unit of the system for root, a unit of the user with lingering for all others."""

from __future__ import annotations

import os
import pwd
import re
import time
from pathlib import Path
from typing import Final

from swarmlet.boot import account, root_helper, units
from swarmlet.boot.changes import Changes, remove, remove_if_empty
from swarmlet.boot.manager import Manager, attempt, check_writable, complaint, run
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT, CLUSTER, Needs, Service
from swarmlet.errors import Code, error

#: In a user's unit, where Swarmlet turned lingering on.
_LINGERS: Final = "# It turned on lingering, which ends with the last such unit.\n"
#: Seconds for a user's systemd to start.
_USERS_S: Final = 30.0
#: Exists while SELinux is on, enforcing or not.
_SELINUX: Final = Path("/sys/fs/selinux/enforce")


def is_running() -> bool:
    """Return whether systemd started this machine (sd_booted(3))."""
    return Path("/run/systemd/system").is_dir()


def let_linger(user: str) -> str:
    """Have a user's systemd run without a login; return why that failed, or nothing."""
    done = attempt("loginctl", "--no-ask-password", "enable-linger", user)
    return complaint(done) if done.returncode else ""


def end_lingering(user: str) -> None:
    """Have a user's systemd end with their last login again."""
    attempt("loginctl", "--no-ask-password", "disable-linger", user)


def lingers(user: str) -> bool:
    """Return whether a user's systemd runs without a login."""
    return Path("/var/lib/systemd/linger", user).exists()


def manager_of(cgroups: str) -> str | None:
    """Return the user whose systemd has the process with these lines of ``/proc/PID/cgroup``, if one has."""
    found = re.search(r"/user@(\d+)\.service/", cgroups)
    if found is None:
        return None
    try:
        return pwd.getpwuid(int(found[1])).pw_name
    except KeyError:
        return found[1]


class Systemd(Manager):
    """A unit of the system."""

    name = "systemd"
    _scope: tuple[str, ...] = ()
    _since = 0.0

    @property
    def file(self) -> Path:
        """The unit."""
        return Path(f"/etc/systemd/system/{self._unit}")

    @property
    def log_command(self) -> str:
        """The command that shows the unit's journal."""
        return f"journalctl -u {self.program}"

    @property
    def is_known(self) -> bool:
        """Whether ``--at-boot``, ``deploy/install.sh`` or a pasted form wrote the unit."""
        return super().is_known or units.is_of_pip_form(self.program, text_of(self.file))

    @property
    def _unit(self) -> str:
        return f"{self.program}.service"

    def hides(self, needs: Needs) -> str:
        """Return what the unit hides of what settings name, as after somebody edited their file."""
        return units.hidden(needs, self._ask("show", "-pPrivateDevices,ProtectHome,PrivateTmp", self._unit))

    def prepare(self, changes: Changes) -> None:
        """Check that the unit can be written."""
        check_writable(self.file, changes)

    def install(self, service: Service, changes: Changes) -> None:
        """Write and enable the unit. The coordinator's unit of ``deploy/install.sh`` stays as it is."""
        before = changes.count
        changes.on_failure(lambda: self._systemctl("daemon-reload"))
        if self.program == AGENT or self.options is not None or not self.is_known:
            self._write(service, changes)
        if changes.count == before + 1:
            changes.forget_last()
        else:
            self._systemctl("daemon-reload")
        if not self.starts_at_boot():
            self._systemctl("enable", self._unit)
            changes.on_failure(lambda: self._systemctl("disable", self._unit))

    def _write(self, service: Service, changes: Changes) -> None:
        changes.write(self.file, units.system_unit(service, selinux=_SELINUX.exists()))
        if self.program != AGENT:
            return
        drop_in, containers = Path(units.DROP_IN_FILE), service.needs.containers
        is_ours = units.is_containers_unit(text_of(drop_in))
        if containers or (containers is None and is_ours):
            changes.write(drop_in, units.CONTAINERS_UNIT)
        elif is_ours:
            changes.delete(drop_in)
        if not units.runs_as_root(text_of(self.file) + text_of(drop_in)):
            account.add(changes)

    def uninstall(self) -> None:
        """Disable and remove the unit, with its additions and the agent's root helper."""
        if self.program == AGENT and self.home is None:
            root_helper.uninstall()
        self._systemctl("disable", self._unit)
        remove(self.file.with_name(f"{self._unit}.d"))
        remove(self.file)
        self._systemctl("daemon-reload")
        self._ask("reset-failed", self._unit)
        if self.program == AGENT and self.home is None:
            account.remove()

    def starts_at_boot(self) -> bool:
        """Return whether the unit is enabled."""
        return self._ask("is-enabled", self._unit) == "enabled"

    def is_running(self) -> bool:
        """Return whether the unit is active, or about to be."""
        return self._ask("is-active", self._unit) in {"active", "activating", "reloading"}

    def start(self) -> None:
        """Start the unit; :meth:`exit_code` tells of a failure."""
        self._since = time.time()
        self._ask("reset-failed", self._unit)
        self._ask("start", self._unit)

    def stop(self) -> None:
        """Stop the unit, also in the pause between a failure and its restart."""
        if self.is_running() or self._ask("is-active", self._unit) == "deactivating":
            self._systemctl("stop", self._unit)

    def exit_code(self) -> int | None:
        """Return the exit status of the unit's process, unless the unit runs."""
        shown = self._ask("show", "--property=SubState,MainPID,ExecMainStatus", self._unit)
        facts = dict(line.partition("=")[::2] for line in shown.splitlines())
        state = facts.get("SubState", "")
        is_exiting = state.startswith("stop") and facts.get("MainPID", "0") != "0"  # it has no status yet
        return None if state == "running" or is_exiting else int(facts.get("ExecMainStatus") or 1)

    def output(self) -> str:
        """Return the unit's lines in the journal."""
        attempt("journalctl", "--sync")
        unit = f"--{'user-' if self._scope else ''}unit={self._unit}"
        return attempt("journalctl", unit, f"--since=@{self._since:.6f}", "--output=cat", "--quiet").stdout

    def _systemctl(self, *words: str) -> None:
        run("systemctl", *self._scope, *words, variables=self._variables())

    def _ask(self, *words: str) -> str:
        return attempt("systemctl", *self._scope, *words, variables=self._variables()).stdout.strip()

    def _variables(self) -> dict[str, str]:
        return {}


class UserSystemd(Systemd):
    """A unit of a user, whose systemd runs from the boot on."""

    _scope = ("--user",)
    _made_linger = False

    @property
    def file(self) -> Path:
        """The unit."""
        return Path(f"{self.home}/.config/systemd/user/{self._unit}")

    @property
    def log_command(self) -> str:
        """The command that shows the unit's journal."""
        return f"journalctl --user-unit {self.program}"

    def prepare(self, changes: Changes) -> None:
        """Turn lingering on, and wait for the user's systemd."""
        user = _user()
        hint = f"sudo loginctl enable-linger {user},  then run the same command again"
        if not lingers(user):
            # logind may note it and fail afterwards, at the start of the user's systemd.
            changes.on_failure(lambda: end_lingering(user))
            if refusal := let_linger(user):
                detail = f"systemd does not let {user} run programs while logged out ({refusal})"
                raise error(Code.NO_SERVICE_MANAGER, program=self.program, detail=detail, hint=hint)
            self._made_linger = True
        until = time.monotonic() + _USERS_S
        while not self._ask("show", "--property=Version"):
            if time.monotonic() > until:
                detail, hint = (
                    f"the systemd user instance of {user} is not responding",
                    "run the same command with sudo",
                )
                raise error(Code.NO_SERVICE_MANAGER, program=self.program, detail=detail, hint=hint)
            time.sleep(0.2)
        super().prepare(changes)

    def _write(self, service: Service, changes: Changes) -> None:
        is_ours = self._made_linger or self._any_lingers()
        changes.write(self.file, units.user_unit(service, _LINGERS if is_ours else ""))

    def uninstall(self) -> None:
        """Remove the unit, and turn lingering off if it was on for Swarmlet's units alone."""
        was_ours = self._any_lingers()
        super().uninstall()
        remove_if_empty(self.file.with_name("default.target.wants"))
        if was_ours and not any(self.file.parent.glob("*.wants/*")):
            end_lingering(_user())

    def starts_at_boot(self) -> bool:
        """Return whether the unit is enabled, and the user lingers."""
        return super().starts_at_boot() and lingers(_user())

    def _any_lingers(self) -> bool:
        return any(_LINGERS in text_of(self.file.with_name(f"{name}.service")) for name in (AGENT, CLUSTER))

    def _variables(self) -> dict[str, str]:
        # After  su  and  sudo -u  the environment does not name it.
        return {"XDG_RUNTIME_DIR": f"/run/user/{os.geteuid()}", "HOME": self.home or "/"}


def _user() -> str:
    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # a static program does not see the users of LDAP
        return attempt("id", "-un").stdout.strip() or str(os.geteuid())
