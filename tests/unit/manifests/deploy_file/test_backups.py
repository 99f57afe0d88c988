"""``backup`` in deploy files and Compose files."""

from __future__ import annotations

import pytest
from msgspec import UNSET

from swarmlet.manifests.compose import to_deploy_file
from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.manifests.document import read
from swarmlet.model.spec import BackupPolicy
from swarmlet.model.workload import for_node
from swarmlet.model.workload_requests import SubmitRequest

NIGHTLY = '{schedule: "0 3 * * *", folder: nas, keep: 3}'


def parsed(top: str, db: str, web: str, *, is_compose: bool) -> tuple[tuple[SubmitRequest, ...], list[str]]:
    key, head = ("x-backup", "name: a\nservices:") if is_compose else ("backup", "app: a\nworkloads:")
    top, db, web = (f"{key}: {text}" if text else "" for text in (top, db, web))
    root, faults = read(f"{top}\n{head}\n  db: {{image: d, {db}}}\n  web: {{image: w, {web}}}\n".encode())
    if is_compose:
        root, _, faults, *_ = to_deploy_file.convert(root, {}, lambda _: {}, "a")
    requests, more = parse_workloads(root)
    return requests.workloads, [f"{fault.line} {fault.text}" for fault in faults + more]


@pytest.mark.parametrize("is_compose", [False, True])
def test_the_top_of_a_file_gives_its_backup_to_every_workload_and_nodes_never_get_it(is_compose) -> None:
    (db, web), faults = parsed(NIGHTLY, "{command: pg_dump -f '/a b'}", "", is_compose=is_compose)
    assert faults == []
    assert web.backup == BackupPolicy(schedule="0 3 * * *", folder="nas", keep=3)
    assert db.backup == BackupPolicy(
        ("/bin/sh", "-c", "pg_dump -f '/a b'"), "0 3 * * *", folder="nas", keep=3
    )
    assert for_node(db.spec("db")).backup is UNSET


@pytest.mark.parametrize("is_compose", [False, True])
@pytest.mark.parametrize(
    ("top", "db", "web", "fault"),
    [
        ("{command: x}", "", "", "1 a backup command runs inside one workload"),
        ("nightly", "", "", "1 the value must be a mapping"),
        (NIGHTLY.replace("3}", "many}"), "", "", "1 'many' is not a whole number"),
        (NIGHTLY, "{keep: 0}", "", "4 the value must be a whole number from 1 to 1000"),
        (NIGHTLY, "{schedule: often}", "", "4 backup.schedule "),
        (NIGHTLY, "", "{folder: usb}", "5 backup.folder is 'usb' here, but for db it is 'nas'"),
        ("", NIGHTLY, NIGHTLY.replace("0 3", "0 4"), "5 backup.schedule is '0 4 * * *' here, but for db"),
        ("", "{folder: nas}", "", "4 backup.folder applies only to scheduled backups"),
        ('{schedule: "0 3 * * *"}', "", "", "1 backup.schedule requires backup.folder"),
    ],
)
def test_a_backup_that_cannot_be_is_told_once_with_its_line(top, db, web, fault, is_compose) -> None:
    _, (told,) = parsed(top, db, web, is_compose=is_compose)
    assert told.startswith(fault)


@pytest.mark.parametrize("is_compose", [False, True])
def test_a_text_runs_in_a_shell_and_a_list_without_and_a_word_names_the_times(is_compose) -> None:
    (db, web), faults = parsed("", "{command: 'dump > /a'}", "{command: [dump, '>']}", is_compose=is_compose)
    assert (faults, db.backup.command, web.backup.command) == (
        [],
        ("/bin/sh", "-c", "dump > /a"),
        ("dump", ">"),
    )
    (db, _), faults = parsed("{schedule: night, folder: nas}", "", "", is_compose=is_compose)
    assert (faults, db.backup.schedule) == ([], "0 4 * * *")
