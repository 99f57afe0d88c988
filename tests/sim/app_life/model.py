"""What a user expects of an app after each operation. Pure.

It knows files, running services and what was written to each volume, but not how a cluster stores them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

#: Every service of a file waits for the first job, and none for the second. Both mount the volume ``data``.
JOBS = ("migrate", "seed")


class Part(NamedTuple):
    """A service or job of a file; a ``port`` of ``None`` may be any."""

    image: str
    volume: str = ""
    port: int | None = 0


File = Mapping[str, Part]


class App(NamedTuple):
    """One state of the app.

    Attributes:
        current: What should run; empty without an app.
        previous: What ``rollback`` returns to; empty if there is nothing, or if users could not tell.
        stopped: The services of ``current`` that do not run.
        data: What was written to each volume.
        pulls: Whether new images are pulled every night.
    """

    current: File = {}  # noqa: RUF012 - no state is ever changed
    previous: File = {}  # noqa: RUF012
    stopped: frozenset[str] = frozenset()
    data: Mapping[str, tuple[str, ...]] = {}
    pulls: bool = False

    @property
    def services(self) -> File:
        return {name: part for name, part in self.current.items() if name not in JOBS}

    @property
    def running(self) -> File:
        return {name: part for name, part in self.services.items() if name not in self.stopped}

    @property
    def is_whole(self) -> bool:
        """Whether it exists, and no service is stopped."""
        return bool(self.current) and not self.stopped

    @property
    def is_bad(self) -> bool:
        return any(part.image.endswith("bad") for part in self.current.values())

    @property
    def volumes(self) -> set[str]:
        return {part.volume for part in self.current.values() if part.volume}

    def make_key(self) -> tuple:
        """Return a value that equal states share, and that can be hashed."""
        return tuple(frozenset(one.items()) if isinstance(one, Mapping) else one for one in self)

    def set_pulls(self, pulls: bool | None) -> App:
        return self if pulls is None else self._replace(pulls=pulls)

    def deploy(self, file: File, *, prune: bool) -> App:
        """Deploy a good file. A part that has left it stays, unless a new service takes over its volume."""
        taken = {part.volume for name, part in file.items() if name not in {*JOBS, *self.current}} - {""}
        left = {name: part for name, part in self.current.items() if name not in file and not prune}
        kept = {name: part for name, part in left.items() if name in JOBS or part.volume not in taken}
        current = {**kept, **file}
        # Services no longer wait for a job that has left the file, or share a volume with it.
        unchanged = {} if kept.keys() & JOBS else self.previous
        previous = unchanged if current == self.current else self.current
        return self._replace(current=current, previous=previous, stopped=self.stopped.intersection(kept))

    def fail_to_deploy(self, file: File, opened: Collection[str], pulled: Collection[str] = ()) -> App:
        """Go back from a bad file; the services in ``opened`` have given their data to a good new image.

        An image is new if it has another tag, or its service is among the ``pulled`` ones.
        """
        kept = {
            name: file[name]._replace(port=None)
            for name, part in self.services.items()
            if name in opened and name in file and file[name].volume
            if name in pulled or part.image != file[name].image
        }
        adds_job = any(job in file and job not in self.current for job in JOBS)  # it stays once it has begun
        return self._replace(
            current={**self.current, **kept},
            previous={} if kept or adds_job else self.previous,
            stopped=self.stopped.difference(file),
        )

    def keep_renames(self, file: File, opened: Collection[str]) -> App:
        """Keep the services in ``opened`` that a bad file has renamed: their tags may mean newer images."""
        volumes = {part.volume for part in self.services.values()} - {""}
        new = {name: part for name, part in file.items() if name not in self.current and name not in JOBS}
        heirs = {name: part for name, part in new.items() if name in opened and part.volume in volumes}
        taken = {part.volume for part in heirs.values()}
        kept = {name: part for name, part in self.current.items() if name in JOBS or part.volume not in taken}
        renamed = self._replace(current=kept | heirs, previous={}, stopped=self.stopped.intersection(kept))
        return renamed if heirs else self

    def roll_back(self) -> App:
        return self._replace(current=self.previous, previous=self.current) if self.previous else self

    def stop(self, names: Collection[str] | None = None) -> App:
        return self._replace(stopped=self.stopped.union(self.services.keys() & (names or self.services)))

    def start(self) -> App:
        return self._replace(stopped=frozenset())

    def undo_bad(self) -> App:
        """Give only the parts with bad images their previous ones."""
        back = {name: old for name, old in self.previous.items() if name in self.current}
        back = {name: old for name, old in back.items() if self.current[name].image.endswith("bad")}
        return self._replace(current={**self.current, **back}, previous={}) if back else self

    def remove(self, *, with_volumes: bool) -> App:
        return App(data={} if with_volumes else self.data)

    def restore(self, backup: App) -> App:
        """Get the revision and the data of a backup; volumes that it lacks, and settings, stay."""
        restored = self.restore_volumes(backup, backup.volumes)
        pulls = self.pulls if self.current else backup.pulls
        return restored._replace(current=backup.current, previous={}, stopped=frozenset(), pulls=pulls)

    def restore_volumes(self, backup: App, names: Collection[str]) -> App:
        return self._replace(data={**self.data, **{name: backup.data.get(name, ()) for name in names}})

    def write(self, volume: str, value: str) -> App:
        return self._replace(data={**self.data, volume: (*self.data.get(volume, ()), value)})
