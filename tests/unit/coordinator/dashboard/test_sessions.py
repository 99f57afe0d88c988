"""A code works once and not for long; a session ends after its hours."""

from __future__ import annotations

from swarmlet.coordinator.dashboard.sessions import CODE_S, SESSION_S, Sessions


class Hands:
    """A clock whose hands a test moves."""

    now = 1000.0

    def boot(self) -> float:
        return self.now

    def wall_ms(self) -> int:
        return 0


def test_a_code_begins_one_session() -> None:
    sessions = Sessions(Hands())
    code = sessions.new_code()
    session = sessions.begin(code)
    assert session is not None
    assert sessions.left_s(session) == SESSION_S
    assert sessions.begin(code) is None
    assert sessions.left_s(code) == 0
    assert sessions.begin("") is None
    assert sessions.left_s("\ud800") == 0


def test_both_end() -> None:
    clock = Hands()
    sessions = Sessions(clock)
    late, early = sessions.new_code(), sessions.new_code()
    session = sessions.begin(early) or ""
    clock.now += CODE_S
    assert sessions.begin(late) is None
    assert sessions.left_s(session) == SESSION_S - CODE_S
    clock.now += SESSION_S
    assert sessions.left_s(session) == 0


def test_codes_that_nobody_uses_do_not_pile_up() -> None:
    sessions = Sessions(Hands())
    first = sessions.new_code()
    for _ in range(200):
        last = sessions.new_code()
    assert len(sessions._codes) <= 64
    assert sessions.begin(first) is None
    assert sessions.begin(last)
