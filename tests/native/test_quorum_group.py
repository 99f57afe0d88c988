"""Several members of the coordinators' log, whose messages the test carries (N1)."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from swarmlet._native import Quorum

#: The entry that stands for the database of a group that begins, and its term.
FOUNDED = (7, 1)


#: Where a member is that has no database yet.
NOWHERE = (0, 0)


class Database:
    """A member with what it applied, as a coordinator's database has it."""

    def __init__(
        self, directory: Path, number: int, voters: list[int], standbys: list[int], place: tuple[int, int]
    ) -> None:
        self.number = number
        self.place = place
        self.members = (voters, standbys)
        self.entries: list[bytes] = []
        self.done: list[int] = []
        self.lost: list[int] = []
        self.directory = str(directory / str(number))
        Quorum.found(self.directory, number, *self.place)
        self.quorum: Quorum | None = None
        self.start()

    def start(self) -> None:
        self.quorum = Quorum(self.directory, *self.place, *self.members)

    def stop(self) -> None:
        if self.quorum is not None:
            self.quorum.close()
            self.quorum = None

    def copy(self, other: Database) -> None:
        """Go on from a copy of another one's database."""
        self.stop()
        self.place, self.members, self.entries = other.place, other.members, other.entries.copy()
        Quorum.begin_anew(self.directory, *self.place)
        self.start()

    def apply(self) -> None:
        assert self.quorum is not None
        for index, term, ticket, entry, members in self.quorum.take(2):
            self.place = (index, term)
            self.members = members or self.members
            self.entries += [entry] if entry else []
            self.done += [] if ticket is None else [ticket]
        self.quorum.applied(self.place[0])
        self.lost += self.quorum.lost()


class Group:
    """Members on one wire."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.members: dict[int, Database] = {}
        self.cut: set[int] = set()
        self.copied: list[int] = []
        self.spoil: Callable[[bytes], list[bytes]] = lambda message: [message]

    def add(
        self, number: int, voters: list[int], standbys: list[int], place: tuple[int, int] = FOUNDED
    ) -> Database:
        self.members[number] = Database(self.directory, number, voters, standbys, place)
        return self.members[number]

    def until(self, is_so: Callable[[], object]) -> None:
        """Carry messages until something is so."""
        end = time.monotonic() + 60
        while not is_so():
            assert time.monotonic() < end, "it never comes to that"
            self.carry()
            time.sleep(0.002)

    def carry(self) -> None:
        for one in self.members.values():
            if one.quorum is None:
                continue
            one.apply()
            for to, message in one.quorum.outgoing():
                other = self.members.get(to)
                if other is not None and other.quorum is not None and not {to, one.number} & self.cut:
                    for part in self.spoil(message):
                        other.quorum.receive(part)
            for to in one.quorum.lacking():
                self.members[to].copy(one)
                self.copied.append(to)
                one.quorum.shipped(to, is_there=True)

    def serving(self) -> Database | None:
        live = [one for one in self.members.values() if one.quorum is not None and one.number not in self.cut]
        return next((one for one in live if one.quorum is not None and one.quorum.role()[2]), None)

    def leader(self) -> tuple[Database, Quorum]:
        """Wait for one that serves."""
        self.until(self.serving)
        found = self.serving()
        assert found is not None
        assert found.quorum is not None
        return found, found.quorum

    def keep(self, entry: bytes) -> None:
        """Have an entry kept, and wait until every member that runs shows it."""
        while not self.leader()[1].propose(1, entry):
            self.carry()
        live = [one for one in self.members.values() if one.quorum is not None and one.number not in self.cut]
        self.until(lambda: all(entry in one.entries for one in live))

    def change(self, voters: list[int], standbys: list[int]) -> None:
        """Change who is a member, and wait until the leader shows it."""
        self.until(lambda: self.leader()[1].change(2, voters, standbys, b"members"))
        self.until(lambda: self.leader()[0].members == (voters, standbys))


@pytest.fixture
def group(tmp_path: Path) -> Iterator[Group]:
    made = Group(tmp_path)
    yield made
    for one in made.members.values():
        one.stop()


@pytest.fixture
def three(group: Group) -> Group:
    for number in (1, 2, 3):
        group.add(number, [1, 2, 3], [])
    return group


def test_what_one_of_three_proposes_all_of_them_show(three: Group) -> None:
    three.keep(b"one")
    leader, quorum = three.leader()
    assert leader.done == [1]
    assert {one.quorum.role()[:2] for one in three.members.values() if one.quorum} == {quorum.role()[:2]}
    others = {f"matched:{number}" for number in three.members if number != leader.number}
    three.until(lambda: {quorum.status()[one] for one in others} == {quorum.status()["last"]})


def test_another_one_leads_when_the_leader_ends_and_that_one_follows_when_it_is_back(three: Group) -> None:
    three.keep(b"one")
    first, _ = three.leader()
    first.stop()
    three.keep(b"two")
    assert three.leader()[0] is not first
    first.start()
    three.until(lambda: first.entries == [b"one", b"two"])
    three.keep(b"three")


def test_what_a_leader_without_the_others_proposed_is_told_as_lost(three: Group) -> None:
    three.keep(b"one")
    first, quorum = three.leader()
    three.cut = {first.number}
    assert quorum.propose(5, b"never")
    three.keep(b"two")
    assert first.lost == []
    three.cut = set()
    three.until(lambda: first.lost)
    assert (first.lost, first.entries, first.done) == ([5], [b"one", b"two"], [1])


def test_a_read_waits_for_the_word_of_most_and_a_leader_without_it_never_answers(three: Group) -> None:
    three.keep(b"one")
    first, quorum = three.leader()
    assert quorum.read(7)
    told: list[int] = []
    three.until(lambda: told.extend(quorum.readable()) or told)
    assert told == [7]
    three.cut = {first.number}
    assert quorum.read(8)
    three.keep(b"two")
    three.until(lambda: not quorum.role()[2])
    assert quorum.readable() == []
    assert not quorum.read(9)


def test_the_lead_is_given_to_whom_it_is_asked_for(three: Group) -> None:
    three.keep(b"one")
    leader, quorum = three.leader()
    other = next(number for number in three.members if number != leader.number)
    quorum.hand_over(other)
    three.until(lambda: three.leader()[0].number == other)


def test_one_becomes_three_and_one_of_them_goes(group: Group) -> None:
    first = group.add(1, [1], [])
    group.keep(b"one")
    for number in (2, 3):
        group.add(number, [1], [])
    group.change([1], [2, 3])
    group.keep(b"two")
    group.change([1, 2, 3], [])
    first.stop()
    group.keep(b"three")
    group.change([2, 3], [])
    told = [b"one", b"members", b"two", b"members", b"three", b"members"]
    group.until(lambda: group.members[2].entries == group.members[3].entries == told)


def test_the_only_voter_may_fail_as_soon_as_it_shows_that_three_vote(group: Group) -> None:
    first, *_ = (group.add(number, [1], [2, 3]) for number in (1, 2, 3))
    group.keep(b"one")
    group.spoil = lambda message: [] if first.quorum and first.members == ([1, 2, 3], []) else [message]
    group.change([1, 2, 3], [])
    first.stop()
    group.keep(b"two")


def test_a_member_that_lacks_what_is_gone_from_the_log_goes_on_from_a_copy(group: Group) -> None:
    first, newcomer = group.add(1, [1], []), group.add(2, [], [], NOWHERE)
    assert first.quorum is not None
    assert first.quorum.propose(1, b"one")
    group.change([1], [2])
    group.until(lambda: newcomer.entries == [b"one", b"members"])
    group.keep(b"two")
    assert group.copied == [2]

    newcomer.stop()
    for number in range(4):
        group.keep(bytes([number]) * 1_500_000)
    _, quorum = group.leader()

    def is_gone() -> bool:
        quorum.durable(first.place[0])
        return quorum.status()["first"] > FOUNDED[0] + 4

    group.until(is_gone)
    newcomer.start()
    group.keep(b"last")
    assert group.copied == [2, 2]
    assert newcomer.entries == first.entries


def test_damaged_messages_do_no_harm(three: Group) -> None:
    def spoil(message: bytes) -> list[bytes]:
        at = len(message) // 2
        flipped = [
            message[:one] + bytes([message[one] ^ 1]) + message[one + 1 :]
            for one in range(0, len(message), 7)
        ]
        return [b"", message[:at], message[at:], message + b"0", *flipped, message]

    three.spoil = spoil
    three.keep(b"one")
    three.keep(b"two")
    assert [one.entries for one in three.members.values()] == [[b"one", b"two"]] * 3
