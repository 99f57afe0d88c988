"""Each end of a connection has an entry of the catalogue and words of its own."""

from __future__ import annotations

import pytest

from swarmlet.errors import error
from swarmlet.link.close_reasons import ending_of

ADDRESS = "10.0.0.1:7946"


@pytest.mark.parametrize(
    ("reason", "detail", "code", "short"),
    [
        ("unreachable", "errno 113", "SWL-200", "no route to host"),
        ("address-unavailable", "", "SWL-200", "this machine has no IP address that can reach that host"),
        ("connection-refused", "", "SWL-200", "connection refused"),
        ("timed-out", "", "SWL-200", "the connection timed out"),
        ("reset", "", "SWL-200", "the connection was reset"),
        ("closed", "", "SWL-200", "the server closed the connection without responding"),
        ("name-unresolved", "not known", "SWL-204", "cannot resolve the host name"),
        (
            "pin-mismatch",
            "found=SHA256:aa expected=SHA256:bb",
            "SWL-202",
            "the server's key does not match the token",
        ),
        ("certificate-role", "", "SWL-206", "the server is not a coordinator"),
        ("certificate-invalid", "it has expired", "SWL-211", "the server's certificate is not valid"),
        ("protocol-version", "9", "SWL-208", "the coordinator has the earlier version 9"),
        ("protocol", "", "SWL-201", "protocol"),
    ],
)
def test_every_end_has_an_entry_and_a_few_words(reason, detail, code, short):
    ending = ending_of(reason, detail, ADDRESS)
    assert (ending.code, ending.short) == (code, short)
    assert "?" not in error(ending.code, **ending.fields).what


@pytest.mark.parametrize(
    ("reason", "says"),
    [
        ("closed", "the server closed the connection"),
        ("lease-lapsed", "the coordinator stopped responding to heartbeats"),
        ("shutdown", "the coordinator is shutting down"),
        ("connection-refused", "connection refused"),
    ],
)
def test_a_connection_that_was_in_use_ends_in_words_of_its_own(reason, says):
    ending = ending_of(reason, "", ADDRESS, in_use=True)
    assert (ending.code, ending.fields) == ("SWL-200", {"address": ADDRESS, "detail": says})


def test_the_words_of_a_peer_cannot_drive_a_terminal_and_long_keys_are_cut():
    assert ending_of("protocol", "\x1b[2J" + "a" * 999, ADDRESS).short == "?[2J" + "a" * 293 + "..."
    keys = "found=SHA256:" + "a" * 64 + " expected=SHA256:" + "b" * 64 + ",SHA256:" + "c" * 64
    fields = ending_of("pin-mismatch", keys, ADDRESS).fields
    assert fields["found"] == "SHA256:" + "a" * 16 + "..."
    assert fields["expected"] == "SHA256:" + "b" * 16 + "..., SHA256:" + "c" * 16 + "..."


def test_silence_names_the_line_as_a_possible_cause():
    ending = ending_of("silent", "it said nothing for 10 s", "192.0.2.1:7946")
    assert ending.code == "SWL-200"
    assert "the line drops large packets" in ending.fields["detail"]
