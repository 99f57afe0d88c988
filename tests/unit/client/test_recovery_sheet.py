"""The recovery sheet gives a shell, and the next ``offsite on``, exactly the values that were written."""

from __future__ import annotations

import subprocess
from types import SimpleNamespace

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from swarmlet.client.recovery_sheet import Keys, keys_in, sheet_of
from swarmlet.model.offsite import OffsiteRequest, without_password
from swarmlet.model.offsite_workload import copy_deployment

VALUES = st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=40)
KEYS = Keys({"RESTIC_PASSWORD": "it's"}, "passphrase")


def request(**options) -> OffsiteRequest:
    return OffsiteRequest(folder="shelf", variables={}, passphrase="", **options)


@settings(max_examples=30, deadline=None)
@given(VALUES, VALUES)
@example("'; echo run; '\n# End of the passwords and keys.\n$(id) `id`", "home\necho run")
def test_values_stay_text(value: str, name: str) -> None:
    keys = Keys({"KEY": value, "RESTIC_CACERT_CONTENT": value}, "a passphrase")
    sheet = sheet_of(keys, name, "0" * 32, request(also=(name,), image=name), {name: f"/{name}"})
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


def test_the_sheet_downloads_every_folder_and_repeats_the_options() -> None:
    sheet = sheet_of(
        KEYS,
        "home",
        "id",
        request(also=("photos",), keep="all", limit_upload=50, node="nas"),
        {"photos": "/srv/my photos"},
    )
    assert "latest:/data/photos --host id --target photos\n" in sheet
    assert "mkdir -p '/srv/my photos' && mv -T photos '/srv/my photos'\n" in sheet
    assert "swarmlet share shelf=shelf photos='/srv/my photos'\n" in sheet
    assert "--node NODE --folder shelf --also photos --keep all --limit-upload 50\n" in sheet
    assert keys_in(sheet) == KEYS


@pytest.mark.parametrize(
    ("before", "given", "options"),
    [
        (None, "", "--keep-within 2d --keep-daily 7 --keep-weekly 4 --keep-monthly 12"),
        ("", "", ""),
        ("", "3y", "--keep-within 2d --keep-yearly 3"),
        ("--keep-daily 9", "all", ""),
    ],
)
def test_as_many_copies_stay_as_before_unless_the_user_names_a_number(before, given, options) -> None:
    earlier = None if before is None else SimpleNamespace(env={"KEEP": before})
    (copier,) = copy_deployment(request(keep=given), "id", "uid", earlier).workloads
    assert copier.env["KEEP"] == options
