"""Tokens and invitations as text: what is cut or mistyped is known before anybody is asked."""

from __future__ import annotations

import pytest

from swarmlet.tokens.access import (
    Invitation,
    digest_of,
    invitation_text,
    pasted_token,
    read_invitation,
    read_pasted_invitation,
    read_token,
    token_text,
)

SECRET = bytes(range(32))
TOKEN = token_text(SECRET)
INVITED = invitation_text(Invitation(("192.0.2.1:7947",), bytes(32), bytes(16)))


def test_a_token_is_read_back_as_the_hash_of_its_secret() -> None:
    assert TOKEN == "swarm_api_630dcd2966c4_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"
    assert read_token(TOKEN) == digest_of(SECRET)


def test_an_invitation_is_read_back_whole() -> None:
    assert read_invitation(INVITED) == Invitation(("192.0.2.1:7947",), bytes(32), bytes(16))


@pytest.mark.parametrize("read", [read_token, read_invitation])
@pytest.mark.parametrize("text", [TOKEN, INVITED])
def test_what_was_cut_or_mistyped_is_none(read, text) -> None:
    assert all(read(text[:end]) is None for end in range(len(text)))
    # Of the last letter of 32 bytes two bits stand for nothing.
    assert all(
        read(f"{text[:at]}{'a' if text[at] != 'a' else 'b'}{text[at + 1 :]}") is None for at in range(60)
    )
    assert read(text + "\n") is None
    assert read("") is None


def test_an_invitation_is_read_as_mails_and_chats_leave_it() -> None:
    meant = Invitation(("192.0.2.1:7947",), b"\xef\xbe\xfb" * 8 + b"\xff" * 8, bytes(16))
    text = invitation_text(meant)
    assert "--" in text
    for pasted in (
        f"\u201c{text}\u201d.",
        f"`{text}`",
        f"{text[:40]}\n> {text[40:]}\r\n",
        f"{text[:30]}\u200b{text[30:]}\xa0",
        text.replace("--", "\u2014"),
        text.replace("-", "\u2013"),
        text.replace("_", "\\_"),
        f"stratoswarm login {text} and tell me",
    ):
        assert read_pasted_invitation(pasted) == meant, pasted
    assert read_pasted_invitation(text[:-1]) is None


def test_a_token_is_read_as_mails_and_chats_leave_it() -> None:
    token = token_text(b"\xfb\xef\xbe" + SECRET[3:])
    for pasted in (
        f'TOKEN="{token}" # for CI',
        f"{token[:30]}\r\n  {token[30:]}, thanks",
        token.replace("--", "\u2014"),
        token.replace("-", "\u2013"),
        token.replace("_", "\\_"),
        f"https://example.org/?token={token}&next=ps",
    ):
        assert pasted_token(pasted) == token, pasted
    assert pasted_token(token[:-1]) is None
