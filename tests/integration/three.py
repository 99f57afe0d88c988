"""A cluster with three coordinators, whose machines are this one, or hosts on it."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

from tests.fakes.ports import free_port
from tests.fakes.waiting import DEADLINE_S
from tests.integration.asking import ask
from tests.integration.harness import Running, World, eventually
from tests.integration.namespaces import Host
from tests.integration.released import at_another_time

NAMES = ("one", "two", "three")


class Three(World):
    """A cluster whose coordinators are processes with their own directories, and hosts where given."""

    def __init__(self, directory: Path, hosts: Sequence[Host] = (), names: Sequence[str] = NAMES) -> None:
        super().__init__(directory)
        self.names = names
        self.places = {name: directory / name for name in names}
        self.hosts = dict(zip(names, hosts, strict=False))
        self.ports = {name: (7946, 7947) if hosts else (free_port(), free_port()) for name in names}
        self.members: dict[str, Running] = {}
        #: Further settings of all of them.
        self.settings: dict[str, str] = {}
        #: By how many seconds the clocks of some are ahead.
        self.ahead_s: Mapping[str, int] = {}

    def env(self, name: str) -> dict[str, str]:
        port, api = self.ports[name]
        # On a host of its own each goes by what is usual.
        places = {
            "STRATOSWARM_BIND": "127.0.0.1",
            "STRATOSWARM_PORT": str(port),
            "STRATOSWARM_ADVERTISE": f"127.0.0.1:{port}",
            "STRATOSWARM_API": f"127.0.0.1:{api}",
        }
        return {
            "STRATOSWARM_DATA_DIR": str(self.places[name]),
            "STRATOSWARM_ANNOUNCE": "false",
            **({} if name in self.hosts else places),
            **self.settings,
            **at_another_time(self.ahead_s.get(name, 0)),
        }

    def add_voter(self, name: str, host: Host) -> None:
        """Let a device join that is to vote, and wait until it does."""
        self.leader()
        self.hosts[name] = host
        self.members[name] = self.device(name, token=self.token(), host=host)
        self.wait_state(name, "ready")
        self.settle()

    def api(self, name: str) -> str:
        """Return where one of them answers the others."""
        return f"{self.hosts[name].address if name in self.hosts else '127.0.0.1'}:{self.ports[name][1]}"

    def run(self, name: str) -> None:
        """Start (or start again) one of them."""
        if name not in self.names:
            self.members[name] = self.device(name, host=self.hosts[name])
            return
        words = [*self.of_cluster.stratoswarm, "cluster", "start"]
        self.members[name] = self.start(words, f"{name}.log", self.hosts.get(name), **self.env(name))
        self.cluster_dir = self.places[name]

    def enter(self, name: str, invitation: str) -> None:
        """Make another machine a coordinator, which is not running yet."""
        words = [*self.of_cluster.stratoswarm, "cluster", "init", "--join", invitation]
        entered = self.start(words, f"{name}.log", self.hosts.get(name), **self.env(name))
        assert entered.process.wait(60) == 0, entered.output

    def asked(self, name: str, path: str) -> Any:
        return ask(self.places[name], path)

    def parts(self, name: str) -> dict[str, str]:
        """Return what each coordinator does, as one of them tells it."""
        found = self.asked(name, "/v1/coordinators") or {}
        return {one["name"]: one["part"] for one in found.get("items", ())}

    def seen(self, name: str) -> dict[str, Any]:
        """Return what the cluster says of one of them."""
        found = (self.asked("one", "/v1/coordinators") or {}).get("items", ())
        return next((one for one in found if one["api"] == self.api(name)), {})

    def behind(self, name: str) -> int | None:
        """Return how many changes one of them lacks, if that is known."""
        return self.seen(name).get("behind")

    def named(self, name: str) -> str:
        """Return what the cluster calls one of them."""
        return str(self.seen(name)["name"])

    def begin(self, early: Sequence[str], late: Sequence[str]) -> None:
        """Found the cluster on the first one, let ``early`` devices join, then all but ``late`` others."""
        self.cluster_dir = self.places["one"]
        self.stratoswarm_ok("cluster", "init")
        self.run("one")
        eventually(lambda: self.asked("one", "/v1/cluster"), "the first one answering")
        for name in early:
            self.device(name, token=self.token())
            self.wait_state(name, "ready")
        for name in self.names[1:]:
            if name not in late:
                self.add(name)

    def add(self, name: str, by: str = "one") -> None:
        """Let another machine in on the word of one that is, and start it there."""
        self.cluster_dir = self.places[by]
        self.enter(name, self.stratoswarm_ok("cluster", "members", "add", "-q").strip())
        self.run(name)

    def leader(self, *but: str, deadline_s: float = DEADLINE_S) -> str:
        """Return which one decides, once another one than ``but`` does; commands go there then."""

        def found() -> str | None:
            apis = {self.api(name): name for name in self.names}
            told = ((self.asked(name, "/v1/coordinators") or {}) for name in self.names if name not in but)
            leading = (
                apis[one["api"]] for all_ in told for one in all_.get("items", ()) if one["part"] == "leads"
            )
            return next((name for name in leading if name not in but), None)

        leads = eventually(found, f"another one than {but} deciding", deadline_s)
        self.cluster_dir = self.places[leads]
        return leads

    def hand_over(self, name: str) -> None:
        """Let one of them lead; the handover is refused while it lacks what was recorded last."""
        chosen = self.named(name)

        def leads() -> bool:
            if self.leader() != name:
                self.stratoswarm("cluster", "members", "handover", chosen)
            return self.parts("one").get(chosen) == "leads"

        eventually(leads, f"{name} deciding")

    def settle(self) -> None:
        """Start those that do not run, and wait until three vote and all coordinators have everything."""
        for name, member in self.members.items():
            if member.process.poll() is not None:
                self.run(name)

        def all_there() -> bool:
            items = (self.asked(self.leader(), "/v1/coordinators") or {}).get("items", ())
            near = [one for one in items if one["part"] in {"leads", "votes"} and one["behind"] == 0]
            nodes = [one for one in items if one["part"] == "only-votes" and one["answers"]]
            return (len(near), len(nodes)) == (len(self.names), len(NAMES) - len(self.names))

        eventually(all_there, "all of them having everything", 60)

    def lengths(self) -> set[int]:
        """Return the numbers of records in the audit logs of the coordinators."""
        with ExitStack() as stack:
            paths = (place / "cluster.db" for place in self.places.values())
            databases = (stack.enter_context(closing(sqlite3.connect(path))) for path in paths)
            return {db.execute("SELECT seq FROM head").fetchone()[0] for db in databases}

    def heads(self) -> set[bytes]:
        """Return the hash that each has for the newest record of the audit log that all of them have."""
        databases = [sqlite3.connect(place / "cluster.db") for place in self.places.values()]
        try:
            newest = min(db.execute("SELECT seq FROM head").fetchone()[0] for db in databases)
            found = "SELECT hash FROM log WHERE seq = ?"
            return {db.execute(found, (newest,)).fetchone()[0] for db in databases}
        finally:
            for db in databases:
                db.close()


@contextmanager
def three(
    directory: Path,
    hosts: Sequence[Host] = (),
    *,
    early: Sequence[str] = (),
    ahead_s: Mapping[str, int] | None = None,
    names: Sequence[str] = NAMES,
    late: Sequence[str] = (),
    **env: str,
) -> Iterator[Three]:
    """Run three coordinators that vote for the length of a block, and print what they wrote."""
    made = Three(directory, hosts, names)
    made.settings, made.ahead_s = env, ahead_s or {}
    try:
        made.begin(early, late)
        if len(names) == len(NAMES) and not late:
            made.settle()
        yield made
    finally:
        made.end()
        for log in dict.fromkeys(one.log for one in made.running):
            print(f"---- {log.name}\n{log.read_text(errors='replace')[-8000:]}")
