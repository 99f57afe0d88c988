"""The root helper's units, with a systemd that only takes notes. The proof ``boot`` has the real one."""

from __future__ import annotations

from pathlib import Path

import pytest

from swarmlet.boot import root_helper, units
from swarmlet.boot.changes import Changes
from swarmlet.boot.service import AGENT, Service
from swarmlet.errors import Code, SwarmletError, error


@pytest.fixture
def calls(tmp_path, monkeypatch) -> list[str]:
    noted = []
    for name in ("SOCKET_FILE", "SERVICE_FILE"):
        monkeypatch.setattr(root_helper, name, tmp_path / getattr(root_helper, name).name)
    monkeypatch.setattr(root_helper, "SOCKET", str(tmp_path / "socket"))
    monkeypatch.setattr("os.sync", lambda: None)
    for name in ("run", "attempt"):
        monkeypatch.setattr(root_helper, name, lambda *words: noted.append(" ".join(words[1:])))
    return noted


@pytest.mark.parametrize("selinux", [False, True])
@pytest.mark.parametrize("program", ["/usr/local/bin/swarmlet", '/opt/a run b/5% "$x"/swarmlet'])
def test_the_helper_starts_the_program_of_the_agents_unit(program: str, selinux: bool) -> None:
    service = Service(AGENT, (program, "-I"), ("--config", "/etc/a join b"), "/var/lib/swarmlet")
    start = root_helper.find_start(units.system_unit(service, selinux=selinux))
    assert root_helper.list_programs(start) == [*["/usr/bin/env"] * selinux, program]
    assert " -I --as-root-helper swarmlet.service\n" in root_helper.build_service_unit(start)


def test_the_unit_of_pip_has_a_program_and_a_strange_one_has_none() -> None:
    assert root_helper.find_start(units.AGENT_UNIT) == f"{units.VENV}/bin/swarmlet"
    assert root_helper.find_start("ExecStart=/usr/bin/wrapper\n") == ""


def test_a_program_that_others_can_replace_is_found(tmp_path: Path) -> None:
    (shared := tmp_path / "shared").mkdir()
    shared.chmod(0o777)
    (program := shared / "swarmlet").touch()
    assert root_helper.find_changeable(["/bin/sh"]) is None
    assert root_helper.find_changeable(["/bin/sh", str(program)]) in program.parents
    assert root_helper.find_changeable(["/usr/missing/swarmlet"]) == Path("/usr/missing")


def test_removal_leaves_nothing_and_can_be_repeated(calls: list[str], tmp_path: Path) -> None:
    with Changes() as changes:
        root_helper.install("/usr/bin/swarmlet", changes)
    assert (root_helper.is_installed(), calls[-1]) == (True, "enable --now swarmlet-root.socket")
    calls.clear()
    root_helper.uninstall()
    root_helper.uninstall()
    assert calls == ["disable --now swarmlet-root.socket", "daemon-reload"]
    assert list(tmp_path.iterdir()) == []


def test_a_failed_installation_leaves_no_unit(calls: list[str], tmp_path: Path, monkeypatch) -> None:
    def refuse(*words: str) -> None:
        if "enable" in words:
            raise error(Code.SERVICE_MANAGER_REFUSED, command="systemctl", detail="no")

    monkeypatch.setattr(root_helper, "run", refuse)
    with pytest.raises(SwarmletError), Changes() as changes:
        root_helper.install("/usr/bin/swarmlet", changes)
    assert list(tmp_path.iterdir()) == []
