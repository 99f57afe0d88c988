"""``x-fleet`` leaves the variables of devices unfilled, wherever Compose would take them."""

from __future__ import annotations

import json

import pytest

from tests.unit.client.deploy.test_compose_project import asked, refused

FLEET = {"where": "role==shop", "variables": ["STORE"]}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("STORE", "of the operator")
    return tmp_path


def write(folder, service: dict, **top) -> None:
    project = {"name": "kiosk", "x-fleet": FLEET, "services": {"web": {"image": "box"} | service}} | top
    (folder / "compose.yaml").write_text(json.dumps({key: one for key, one in project.items() if one}))


@pytest.mark.parametrize(
    ("service", "files", "env"),
    [
        ({"environment": {"A": "${STORE}"}}, {}, {"A": "${STORE}"}),
        ({"environment": {"A": "${STORE:-1} $$5"}}, {}, {"A": "${STORE:-1} $$5"}),
        ({"environment": {"A": "$$5"}}, {}, {"A": "$5"}),
        ({"environment": ["STORE"]}, {}, {"STORE": "${STORE}"}),
        ({"environment": {"A": "${URL}"}}, {".env": "URL=hq/${STORE}"}, {"A": "hq/${STORE}"}),
        ({"env_file": "web.env"}, {"web.env": "A=${STORE}"}, {"A": "${STORE}"}),
    ],
)
def test_a_variable_of_the_devices_stays_in_the_environment(folder, service, files, env) -> None:
    write(folder, service)
    for name, text in files.items():
        (folder / name).write_text(text)
    assert asked()["web"].env == env


@pytest.mark.parametrize(
    ("service", "top", "said"),
    [
        ({"image": "box:${STORE}"}, {}, "STORE"),
        ({"command": ["echo", "${STORE}"]}, {}, "STORE"),
        ({"deploy": {"mode": "global"}}, {}, "remove this line"),
        ({"deploy": {"mode": "global-job"}}, {"x-fleet": None}, "replicated, global and replicated-job"),
        ({}, {"x-fleet": None, "x-flet": FLEET}, "did you mean x-fleet?"),
        ({}, {"x-fleet": {"on": "role==shop"}}, "where"),
        ({}, {"x-fleet": {"update": {"max_failures": "many"}}}, "a share such as 10%"),
    ],
)
def test_what_cannot_hold_on_devices_is_refused(folder, service, top, said) -> None:
    write(folder, service, **top)
    assert said in refused()


@pytest.mark.parametrize(("service", "days"), [({}, 7), ({"x-logs": {"keep": "1d"}}, 1)])
def test_logs_are_kept_as_the_service_or_else_the_file_says(folder, service, days) -> None:
    write(folder, service, **{"x-logs": {"keep": "7d"}})
    assert asked()["web"].logs.keep_s == days * 86_400
