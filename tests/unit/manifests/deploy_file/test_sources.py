"""What a deploy file names is found beside it, and told where it stands when it cannot be."""

from __future__ import annotations

import hashlib
from pathlib import Path

from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.manifests.deploy_file.sources import resolved
from swarmlet.manifests.deploy_file.workloads import parse_workloads
from swarmlet.manifests.document import read
from swarmlet.manifests.uploads import UploadList
from swarmlet.model.workload_requests import SubmitRequest

SHAPES = "write  files: {TARGET: PATH}, or  {TARGET: {content: text}}"


def beside(folder: Path) -> Path:
    (folder / "app").mkdir()
    (folder / "app" / "start.sh").write_text("#!/bin/sh\n")
    (folder / "tool.sh").write_text("#!/bin/sh\n")
    (folder / "tool.sh").chmod(0o755)
    (folder / "app.conf").write_text("a=1\n")
    return folder


def asked(folder: Path, text: str) -> tuple[dict[str, SubmitRequest], list[str]]:
    root, faults = read(text.encode())
    root, unread = resolved(root, UploadList(LocalFolder(str(folder))))
    found, more = parse_workloads(root)
    told = [f"{one.line} {one.path}: {one.text}" for one in sorted(faults + unread + more)]
    return {one.name: one for one in found.workloads}, told


def test_programs_and_files_are_named_in_every_short_way(tmp_path: Path) -> None:
    found, wrong = asked(
        beside(tmp_path),
        """\
workloads:
  folder: {source: app, command: ./start.sh}
  file: {source: ./tool.sh, files: [app.conf, "app.conf:conf/b"]}
  map:
    command: cat a
    files: {a: app.conf, b/c: {content: "x: 1\\n"}, d: {file: app.conf, executable: true}}
  one: {image: web, files: {/etc/app.conf: ./app.conf}}
""",
    )
    assert not wrong
    (folder,) = found["folder"].files
    assert (folder.path, folder.unpack, folder.most_files) == (".", True, 1)
    assert found["file"].command == ("./tool.sh",)
    assert [(one.path, one.executable) for one in found["file"].files] == [
        ("tool.sh", True), ("app.conf", False), ("conf/b", False),
    ]  # fmt: skip
    a, c, d = found["map"].files
    assert c.digest == hashlib.sha256(b"x: 1\n").hexdigest()
    assert (c.path, d.path, d.executable, d.digest) == ("b/c", "d", True, a.digest)
    assert [one.path for one in found["one"].files] == ["etc/app.conf"]


def test_all_that_is_wrong_is_told_where_it_stands(tmp_path: Path) -> None:
    _, wrong = asked(
        beside(tmp_path),
        """\
workloads:
  a: {source: none, command: x}
  b: {source: app}
  c: {image: web, source: app}
  d: {command: x, files: {a: none, ../b: app.conf, c: {contents: x}, d: [x]}}
  e: {command: x, files: [[x], app.conf, app.conf]}
  f: {source: app.conf}
""",
    )
    assert wrong == [
        f"2 workloads.a.source: {tmp_path}/none: no such file or directory",
        "3 workloads.b.source: add the command to run, such as  command: [./start.sh]",
        (
            "4 workloads.c.source: an image already contains its program:"
            " use  files  to add files to the container"
        ),
        (
            "5 workloads.d.files: files has the invalid path '../b': it must be a file path without empty "
            "components, . or .."
        ),
        f"5 workloads.d.files.a: {tmp_path}/none: no such file or directory",
        f"5 workloads.d.files.c: the value must be a file or a string: {SHAPES}",
        f"5 workloads.d.files.d: the value must be a file or a string: {SHAPES}",
        "6 workloads.e.files: files has the path 'app.conf' twice",
        f"6 workloads.e.files[0]: the value must be a path: {SHAPES}",
        "7 workloads.f.source: add the command to run, such as  command: [./start.sh]",
    ]
