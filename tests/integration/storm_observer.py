"""Observes a coordinators' storm as a user can: by requests, logs and the list of processes."""

from __future__ import annotations

import contextlib
import http.client
import itertools
import math
import re
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple, Self

from tests.integration.asking import requested
from tests.integration.harness import eventually
from tests.integration.hostile import Watch, overlaps
from tests.integration.registers import People
from tests.integration.storm_group import NODES, PORT, REPLICAS, StormGroup

#: Seconds by which the cluster's time may differ from real time.
TIME_ERROR_S = 5.0
_PAUSE_S = 0.5


class Writers(People):
    """People with a writer at each coordinator, so that a silent coordinator does not hold up all."""

    TIMEOUT_S = 4.0

    def _works(self, register: str) -> list[tuple[Any, str, Sequence[Path]]]:
        writers = [(self._write, register, [place]) for place in self._places]
        return [*writers, (self._read, register, self._places)]

    def acknowledged(self) -> dict[str, float]:
        """Return each value whose write was acknowledged, and when."""
        with self._lock:
            acts = [act for register in self.acts.values() for act in register]
        return {act.value: act.answered for act in acts if act.writes and act.answered < math.inf}


class SlowWatch(Watch):
    PAUSE_S = 0.2


class Count(NamedTuple):
    """The observations from the start of one fault until the cluster was well again; times in seconds."""

    write_gap_s: float
    port_gap_s: float
    time_error_s: float
    singleton_starts: int
    other_starts: int


def longest_gap(moments: Iterable[float], begin: float, end: float) -> float:
    """Return the longest time between ``begin`` and ``end`` without one of the moments."""
    inside = sorted(moment for moment in moments if begin < moment < end)
    return max(later - earlier for earlier, later in itertools.pairwise([begin, *inside, end]))


def distance(moment: float, begin: float, end: float) -> float:
    """Return how far a moment lies outside of a period."""
    return max(0.0, begin - moment, moment - end)


class Observer:
    """Writes, asks the published port and the time, and watches processes, for a ``with`` block."""

    def __init__(self, group: StormGroup, registers: int) -> None:
        self._group = group
        self.writers = Writers(list(group.places.values()), NODES[0], registers)
        self._watch = SlowWatch(group.directory)
        self._singleton = group.workload("single")["workload_id"]
        self._over = threading.Event()
        self._stack = contextlib.ExitStack()
        #: When the published port answered, by the coordinator's address.
        self._served: dict[str, list[float]] = {}
        #: When a coordinator told the time, and how wrong that was.
        self._time_errors: list[tuple[float, float]] = []
        self._audited, self._audited_at = 0, 0.0

    def __enter__(self) -> Self:
        self._stack.enter_context(self._watch)
        self._stack.enter_context(self.writers)
        for name, host in self._group.hosts.items():
            self.add_port(host.address)
            self._start(self._ask_time, self._group.places[name])
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._stack.close()

    def _start(self, work: Callable[[Any], None], argument: object) -> None:
        thread = threading.Thread(target=work, args=(argument,), daemon=True)
        thread.start()
        self._stack.callback(thread.join)

    def add_port(self, address: str) -> None:
        """Ask the published port of a coordinator from now on."""
        if address not in self._served:
            self._served[address] = []
            self._start(self._ask_port, address)

    def _ask_port(self, address: str) -> None:
        self._group.client.enter()
        while not self._over.wait(_PAUSE_S):
            connection = http.client.HTTPConnection(address, PORT, timeout=3)
            with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
                connection.request("GET", "/")
                with connection.getresponse() as response:
                    if response.status == 200 and response.read():
                        self._served[address].append(time.monotonic())

    def _ask_time(self, place: Path) -> None:
        while not self._over.wait(2 * _PAUSE_S):
            asked = time.time()
            code, cluster = requested(place, "GET", "/v1/cluster", timeout_s=3)
            if code == "taken":
                error_s = distance(cluster["now_ms"] / 1000, asked, time.time())
                self._time_errors.append((time.monotonic(), error_s))

    def _records(self, after: int = 0) -> Iterator[dict[str, Any]]:
        """Yield the records of the audit log that follow a sequence number, newest first."""
        query = f"/v1/audit?all=true&verify=false&limit={100 if after else 1000}"

        def page(before: str) -> Any:
            return eventually(
                lambda: (answer := self._group.ask(query + before) or {}).get("items") is not None and answer,
                "the audit log",
            )

        records = page("")["items"]
        while records:
            yield from (record for record in records if record["sequence"] > after)
            oldest = records[-1]["sequence"]
            records = page(f"&before={oldest}")["items"] if oldest > after + 1 else []

    def _error_of_records(self) -> float:
        """Return by how many seconds the new audit records lie outside of the time since the last call."""
        since, self._audited_at = self._audited_at, time.time()
        records = list(self._records(self._audited))
        self._audited = max((record["sequence"] for record in records), default=self._audited)
        return max((distance(record["at_ms"] / 1000, since, time.time()) for record in records), default=0.0)

    def wait_for_write(self, deadline_s: float) -> None:
        """Wait until one more write is acknowledged."""
        taken = self.writers.answers["write taken"]
        eventually(lambda: self.writers.answers["write taken"] > taken, "an acknowledged write", deadline_s)

    def wait_for_work(self, addresses: Iterable[str], deadline_s: float) -> None:
        """Wait until all replicas really run, and the published port answers anew at each address."""
        known = {address: len(self._served[address]) for address in addresses}
        for address, count in known.items():
            served = self._served[address]
            eventually(lambda s=served, n=count: len(s) > n, f"an answer at {address}:{PORT}", deadline_s)
        replicas = sum(REPLICAS.values())
        eventually(lambda: len(self._watch.living()) == replicas, f"{replicas} replicas running", deadline_s)

    def count(self, begin: float, *, answers: bool = True) -> Count:
        """Return the observations since a monotonic time; with the audit log, if the cluster ``answers``."""
        end = time.monotonic()
        errors = [error_s for told, error_s in list(self._time_errors) if told > begin]
        started = [run.workload_id for run in self._watch.runs if run.begin > begin]
        return Count(
            longest_gap(self.writers.acknowledged().values(), begin, end),
            longest_gap(itertools.chain(*self._served.values()), begin, end),
            max([*errors, self._error_of_records() if answers else 0.0]),
            started.count(self._singleton),
            len(started) - started.count(self._singleton),
        )

    def lost_writes(self) -> list[str]:
        """Return a finding if the audit log lacks acknowledged writes."""
        lost = set(self.writers.acknowledged())
        for record in self._records():
            lost.difference_update(re.findall(r'"r\d+":"(\w+)"', record["detail"]))
        return [f"{len(lost)} acknowledged writes are lost, such as {min(lost)}"] if lost else []

    def findings(self) -> list[str]:
        """Return the findings that concern the whole storm."""
        found = [f"register {name}: {why}" for name, why in self.writers.contradictions().items()]
        for first, second, seconds in overlaps(self._watch.runs, self._singleton):
            found.append(f"the singleton ran on {first.device} and {second.device} for {seconds:.1f} s")
        for log in sorted(self._group.directory.glob("*.log")):
            text = log.read_text(errors="replace")
            found += [f"{log.name} has {word}" for word in ("Traceback", "SWL-799") if word in text]
        return found
