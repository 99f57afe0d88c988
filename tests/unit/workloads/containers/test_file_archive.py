"""Archives for an engine end with their end mark: Podman fails now and then at bytes behind it."""

from __future__ import annotations

import io
import tarfile

from swarmlet.workloads.containers.file_archive import archive_of_folders


async def test_an_archive_of_folders_has_no_padding() -> None:
    folders = [tarfile.TarInfo(name) for name in ("data", "var/lib/app")]
    for folder in folders:
        folder.type, folder.uid = tarfile.DIRTYPE, 2000
    size, pieces = archive_of_folders(folders)
    content = b"".join([piece async for piece in pieces()])
    assert size == len(content) == 4 * tarfile.BLOCKSIZE
    with tarfile.open(fileobj=io.BytesIO(content)) as archive:
        assert [(member.name, member.uid) for member in archive] == [("data", 2000), ("var/lib/app", 2000)]
