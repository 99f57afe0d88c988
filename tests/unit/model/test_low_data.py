"""Which nodes are in low-data mode, and the arithmetic of an idle day."""

import pytest

from swarmlet.coordinator.nodes.lease_grants import Terms
from swarmlet.model.low_data import HEARTBEAT_MS, LABEL, LEASE_MS, reason_for, wish_of
from tests.fakes.wire_bytes import DAY_S, GOSSIP_PACKET_BYTES, HEARTBEAT_BYTES

DAY_MS = DAY_S * 1000
#: Three renewals, each with a new connection, and ARP in both directions at every heartbeat.
RENEWALS_BYTES, ARP_BYTES = 3 * 20_000, 4 * 42


@pytest.mark.parametrize(
    ("setting", "is_metered", "label", "reason"),
    [
        ("auto", False, None, ""),
        ("auto", True, None, "metered"),
        ("auto", False, "true", "label"),
        ("auto", True, "false", ""),
        ("auto", False, "perhaps", ""),
        ("true", False, "false", "setting"),
        ("false", True, "true", ""),
    ],
)
def test_the_setting_decides_then_the_label_then_the_line(
    setting: str, is_metered: bool, label: str | None, reason: str
) -> None:
    labels = {} if label is None else {LABEL: label}
    assert reason_for(wish_of(setting, is_metered=is_metered), labels) == reason


@pytest.mark.parametrize("wish", ["", "a later word"])
def test_an_agent_without_a_known_wish_keeps_the_usual_lease(wish: str) -> None:
    assert reason_for(wish, {LABEL: "true"}) == ""


def test_an_idle_day_in_low_data_mode_takes_less_than_1_mb() -> None:
    assert DAY_MS // HEARTBEAT_MS * (HEARTBEAT_BYTES + ARP_BYTES) + RENEWALS_BYTES < 1_000_000


def test_the_heartbeats_and_probes_of_a_day_take_less_than_14_mb_with_gossip_every_5_s() -> None:
    link = DAY_MS // Terms().heartbeat_ms * HEARTBEAT_BYTES
    # A member sends a ping and answers one in each interval, whatever the size of the cluster.
    gossip = DAY_MS // 5000 * 4 * GOSSIP_PACKET_BYTES
    assert link + gossip + RENEWALS_BYTES < 14_000_000


def test_a_long_lease_outlasts_two_minutes_without_a_coordinator() -> None:
    latest_heartbeat_ms = HEARTBEAT_MS * 11 // 10
    assert LEASE_MS * 2 // 3 - latest_heartbeat_ms > 120_000
