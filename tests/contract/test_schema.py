"""The JSON Schema of the deploy file takes what the reader takes, and marks what is misspelt."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft7Validator

ROOT = Path(__file__).parents[2]
SCHEMA = json.loads((ROOT / "docs/deploy.schema.json").read_text())
FILES = {
    str(path.relative_to(ROOT)): path.read_text()
    for pattern in ("deploy/examples/*.yaml", "deploy/templates/*/deploy.yaml")
    for path in sorted(ROOT.glob(pattern))
} | {
    f"{page.name}-{number}": block
    for page in sorted(ROOT.glob("docs/**/*.md"))
    for number, block in enumerate(re.findall(r"```yaml[^\n]*\n(.*?)```", page.read_text(), re.DOTALL))
    if re.search("^workloads:", block, re.MULTILINE)
}


def faults(text: str) -> list[str]:
    return [fault.message for fault in Draft7Validator(SCHEMA).iter_errors(yaml.safe_load(text))]


def test_it_is_a_schema_with_patterns_that_editors_read() -> None:
    Draft7Validator.check_schema(SCHEMA)
    assert not re.search(r"\\\\[AZ]|\(\?[Pi]", json.dumps(SCHEMA))


@pytest.mark.parametrize("name", FILES)
def test_examples_templates_and_the_manual_validate(name: str) -> None:
    assert faults(FILES[name]) == []


@pytest.mark.parametrize(
    "fields",
    [
        "ports: ['8080:80', {port: 53, protocol: udp}], volumes: ['data:/data'], folders: ['films:/films']",
        "volumes: [{name: conf, path: /etc/app, initial: ./conf, size: 1.5g}]",
        "deadline_s: 3600, resources: {memory_mb: 256}, stop_grace: 250ms, logs: {keep: 7d}",
        "command: sleep 5, env: {PORT: 80, DEBUG: true}, restart: unless-stopped, constraints: zone==garden",
        "domain: Shop.example.com:9000/admin",
        "domain: {name: shop.local, path: /admin, from: 10.0.0.0/8}",
        "domains: [shop.local, {name: shop.example.com, upstream: h2c}]",
    ],
)
def test_short_forms_and_units_validate(fields: str) -> None:
    assert faults(f"x-mine: 1\nworkloads: {{web: {{image: shop, {fields}}}}}") == []


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ("domain: {name: shop.local, implied: true}", "is not valid under any"),
        ("proxy: {}", "'proxy' was unexpected"),
        ("replica: 3", "'replica' was unexpected"),
        ("health: {evrey: 3s}", "'evrey' was unexpected"),
        ("mode: servise", "'servise' is not one of"),
        ("replicas: 0", "less than the minimum of 1"),
        ("resources: {memory: 256}", "256 is not of type 'string'"),
        ("stop_grace: soon", "'soon' does not match"),
        ("volumes: [{name: data}]", "'path' is a required property"),
    ],
)
def test_a_misspelt_field_or_a_wrong_value_is_named(fields: str, named: str) -> None:
    (fault,) = faults(f"workloads: {{web: {{image: shop, {fields}}}}}")
    assert named in fault


def test_each_field_of_a_workload_has_the_description_of_the_manual() -> None:
    fields = SCHEMA["definitions"]["SubmitRequest"]["properties"]
    assert [name for name, field in fields.items() if "description" not in field] == []
    assert fields["replicas"]["description"] == "The number of copies to run"
