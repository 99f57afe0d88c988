"""The recovery sheet gives a shell, and the next ``offsite on``, exactly the values that were written."""

from __future__ import annotations

import subprocess

from hypothesis import example, given, settings
from hypothesis import strategies as st

from swarmlet.client.recovery_sheet import Keys, keys_in, sheet_of
from swarmlet.model.offsite import without_password

VALUES = st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=40)


@settings(max_examples=30, deadline=None)
@given(VALUES, VALUES)
@example("'; echo run; '\n# End of the passwords and keys.\n$(id) `id`", "home\necho run")
def test_values_stay_text(value: str, name: str) -> None:
    keys = Keys({"KEY": value, "RESTIC_CACERT_CONTENT": value}, "a passphrase")
    sheet = sheet_of(keys, name, "0" * 32, "backups")
    assert keys_in(sheet) == keys
    script = f'{sheet}\nprintf %s "$KEY"; cat "$RESTIC_CACERT"; rm "$RESTIC_CACERT"'
    done = subprocess.run(["sh"], input=script.encode(), capture_output=True, check=True)
    assert done.stdout == f"{value}{value}\n".encode()


@given(st.text(max_size=80))
def test_another_text_is_no_sheet(text: str) -> None:
    assert keys_in(text) is None


def test_the_password_in_an_address_is_never_shown() -> None:
    assert without_password("rest:https://ana:s@me/x@nas:8000/home") == "rest:https://ana:***@nas:8000/home"
    for plain in (
        "s3:https://s3.example.com:9000/home",
        "sftp:ana@nas:/backups",
        "sftp://ana@nas:22//backups",
    ):
        assert without_password(plain) == plain
