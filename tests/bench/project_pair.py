"""A second ``Swarm.map`` in a large project and in a bare script, in turn, for ``functions.py``.

The arguments and the output are those of ``map_pair.py``.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import statistics, time
from swarmlet.client import Swarm
with Swarm() as swarm:
    seconds = []
    for _ in range(6):
        began = time.perf_counter()
        next(swarm.map(lambda number: number + 1, [0], workers=1))
        seconds.append(time.perf_counter() - began)
        time.sleep(0.1)
print(statistics.median(seconds[1:]))
"""


def make_project(folder: Path, files: int) -> Path:
    """Write the program beside so many committed files; without any, there is no repository."""
    folder.mkdir()
    (folder / "main.py").write_text(PROGRAM)
    for number in range(files):
        (file := folder / f"part{number % 50}" / f"{number}.txt").parent.mkdir(exist_ok=True)
        file.write_text(f"{number}\n" * 500)
    for words in (["init", "--quiet"], ["add", "."]) if files else ():
        subprocess.run(["git", *words], cwd=folder, check=True)
    return folder


def main(rounds: int) -> None:
    with tempfile.TemporaryDirectory() as top:
        folders = [make_project(Path(top, str(files)), files) for files in (2000, 0)]
        for _ in range(rounds):
            seconds = [
                float(subprocess.check_output([sys.executable, "main.py"], cwd=one)) for one in folders
            ]
            print(json.dumps(["project", *seconds]), flush=True)


if __name__ == "__main__":
    main(int(sys.argv[3]))
