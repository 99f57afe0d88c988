"""A change of a domain or of the backup schedule leaves the rest of a file as it was written."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.errors import SwarmletError
from swarmlet.manifests.file_edits import edited
from swarmlet.model.pasted_file import EditRequest

NEW = {"service": "my-web", "add_domain": {"name": "new.example.com"}}
GONE = {"service": "my-web", "remove_domain": {"name": "old.local"}}
NIGHTLY = {"backup": {"schedule": "0 3 * * *", "folder": "backups", "keep": 3}}
WEB = "# the shop\nservices:\n  My_Web:\n    image: 'nginx'  # pinned\n"
SHARED = (
    "x-all: &all\n  image: a\n  x-domain: old.local\n  x-backup: {schedule: night, folder: b}\nservices:\n"
)


def edit(text: str, change: dict[str, Any]) -> str:
    return edited(msgspec.convert({"text": text, **change}, EditRequest))


@pytest.mark.parametrize(
    ("start", "before", "change", "after"),
    [
        (WEB, "\n  db: {image: b}\n", NEW, "    x-domain: new.example.com\n\n  db: {image: b}\n"),
        (
            WEB,
            "    x-domain: ${A} # why\n",
            NEW,
            "    x-domain:\n      - ${A} # why\n      - new.example.com\n",
        ),
        (
            WEB,
            "    x-domains:\n      name: a\n      port: 80\n",
            NEW,
            "    x-domains:\n      - name: a\n        port: 80\n      - new.example.com\n",
        ),
        (WEB, "    x-domain:\n", NEW, "    x-domain: new.example.com\n"),
        (WEB, "    command: |\n      run", NEW, "    x-domain: new.example.com\n    command: |\n      run"),
        (
            WEB,
            "    x-domain:\n    - Old.local:80\n    # b\n    - b\n",
            GONE,
            "    x-domain:\n    # b\n    - b\n",
        ),
        (WEB, "    x-domain: {name: old.local}\n", GONE, ""),
        (
            WEB,
            "    x-domain: old.local\n    labels: [caddy=a]\n",
            GONE,
            "    x-domain: []\n    labels: [caddy=a]\n",
        ),
        (SHARED, "  my-web: *all\n", NEW, "  my-web: {<<: *all, x-domain: [old.local, new.example.com]}\n"),
        (SHARED, "  my-web:\n    <<: *all\n", GONE, "  my-web:\n    <<: *all\n    x-domain: []\n"),
        (SHARED, "  a:\n    <<: *all\n", {"backup": None}, "  a:\n    <<: *all\n    x-backup: {}\n"),
        (WEB, "", NIGHTLY, 'x-backup:\n  schedule: "0 3 * * *"\n  folder: backups\n  keep: 3\n'),
        (
            WEB,
            "    x-backup: {node: nas, schedule: 'night', command: dump, folder: b}\n",
            NIGHTLY,
            "    x-backup: {schedule: '0 3 * * *', command: dump, folder: backups, keep: 3}\n",
        ),
        (
            WEB,
            "    x-backup: {command: dump, keep: 2}\nx-backup:\n  schedule: night\n  folder: b\n",
            {"backup": None},
            "    x-backup: {command: dump}\n",
        ),
        (
            "\ufeffworkloads:\n",
            "  my-web: {image: é}\n",
            NEW,
            "  my-web: {image: é, domain: new.example.com}\n",
        ),
    ],
)
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_only_the_intended_key_changes(
    start: str, before: str, change: dict[str, Any], after: str, newline: str
) -> None:
    assert edit((start + before).replace("\n", newline), change) == (start + after).replace("\n", newline)


@pytest.mark.parametrize(
    ("text", "change", "said"),
    [
        (WEB + "    labels:\n      traefik.http.routers.a.rule: Host(`${A}`)\n", NEW, "would replace them"),
        (WEB + "    environment: [VIRTUAL_HOST=old.local]\n", GONE, "is not written in"),
        (WEB + "    x-domain: new.example.com:80\n", NEW, "already has"),
        (WEB + "  worker: {extends: My_Web}\n", NEW, "worker extends"),
        ("services:\n  my-web: &web {image: a}\n  worker: {<<: *web}\n", NEW, "add  new.example.com  to"),
        ('[workloads.my-web]\nimage = "a"\n', NEW, "add  new.example.com  to  domain"),
        ("kind: Pod\n", NIGHTLY, "only a Compose file"),
        (WEB, {"backup": None}, "has no backup schedule"),
        (WEB, NEW | NIGHTLY, "exactly one change"),
        (WEB, {"service": "my-web", "add_domain": {"name": "a\nb: c"}}, "is not a domain"),
    ],
)
def test_a_change_that_would_do_more_or_nothing_is_refused(
    text: str, change: dict[str, Any], said: str
) -> None:
    with pytest.raises(SwarmletError) as refusal:
        edit(text, change)
    assert said in " ".join(map(str, refusal.value.fields.values()))


_WORDS = st.text("ab #:-'\"\n{é😀", max_size=8)
_DOMAINS = st.sampled_from(["a.local", "b.local:80/x", {"name": "c.local", "from": ["10.0.0.0/8"]}])
_SERVICES = st.fixed_dictionaries(
    {"image": _WORDS},
    optional={
        "x-domain": _DOMAINS | st.lists(_DOMAINS, max_size=3),
        "x-backup": st.fixed_dictionaries({"command": _WORDS}),
        "environment": st.dictionaries(st.sampled_from("AB"), _WORDS),
    },
)


@st.composite
def _files(draw: st.DrawFn) -> str:
    data = json.loads(json.dumps({"services": {"my-web": draw(_SERVICES), "db": draw(_SERVICES)}}))
    if draw(st.booleans()):
        return json.dumps(data, indent=draw(st.sampled_from([None, 2, "\t"])))
    return yaml.safe_dump(  # type: ignore[no-any-return]
        data,
        default_flow_style=draw(st.sampled_from([None, True, False])),
        default_style=draw(st.sampled_from([None, '"'])),
        indent=draw(st.integers(2, 5)),
        line_break=draw(st.sampled_from(["\n", "\r\n"])),
        sort_keys=draw(st.booleans()),
        allow_unicode=True,
    )


@given(_files())
def test_any_style_of_file_gets_a_domain_and_a_schedule_and_loses_no_character(text: str) -> None:
    is_json = "\\ud83d" in text or "\t" in text
    read = json.loads if is_json else yaml.safe_load
    wanted, changed = read(text), edit(edit(text, NEW), NIGHTLY)
    web = wanted["services"]["my-web"]
    old = web.get("x-domain")
    listed = old if isinstance(old, list) else [old]
    web["x-domain"] = "new.example.com" if old is None else [*listed, "new.example.com"]
    assert read(changed) == wanted | {"x-backup": NIGHTLY["backup"]}
    rest = iter(changed)
    assert all(character in rest for character in text)
    back = edit(changed, {"service": "my-web", "remove_domain": NEW["add_domain"]})
    assert old is not None or edit(back, {"backup": None}) == text
