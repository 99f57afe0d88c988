"""``names`` and ``proxy_protocol`` in a deploy file, and what contradicts them."""

from __future__ import annotations

import pytest
from msgspec import UNSET

from swarmlet.errors import SwarmletError
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.workload import for_node
from tests.unit.manifests.test_fields import asked, told


def file(fields: str) -> str:
    return f"app: shop\nworkloads:\n  web: {{image: web, {fields}}}"


@pytest.mark.parametrize(
    ("fields", "names"),
    [
        (
            "names: [www, Cash_Desk.local, /web, my-proxy/web]",
            ("www", "Cash_Desk.local", "/web", "my-proxy/web"),
        ),
        ("names: []", ()),
        ("names: [], isolation: strict, network: none", ()),
        ("ports: [{port: 80, publish: 8080, proxy_protocol: true}]", UNSET),
    ],
)
def test_names_are_kept_by_the_coordinator_and_are_not_in_what_nodes_run(fields, names) -> None:
    (request,) = asked(file(fields)).workloads
    spec = workload_spec(request, "id", "shop")
    assert (spec.names, for_node(spec).names) == (names, UNSET)


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        *(
            (f"names: [{name}]", "a host name, /NAME or NETWORK/NAME")
            for name in ("''", "/", "proxy/", "a/b/c", "-web", "'a b'", '"web\\n"', "x" * 254)
        ),
        (f"names: {['a'] * 65}", "at most 64 entries"),
        (
            "names: [www], isolation: strict",
            "names cannot be combined with isolation: strict, which blocks connections from other workloads",
        ),
        *((f"names: [{name}]", "cannot resolve to") for name in ("LocalHost", "/localhost", "192.0.2.1")),
        (
            "names: [www], network: none",
            "names cannot be combined with network: none, because other workloads cannot reach this one",
        ),
        ("ports: [{port: 80, host: 80, proxy_protocol: true}]", "applies only to published TCP ports"),
        (
            "ports: [{port: 53, publish: 53, protocol: udp, proxy_protocol: true}]",
            "applies only to published TCP ports",
        ),
        ("ports: [{port: 80, publish: 80, proxy_protocol: v1}]", "neither true nor false"),
    ],
    ids=lambda text: text[:40],
)
def test_a_name_or_a_header_that_cannot_work_is_refused_with_its_line(fields, said) -> None:
    (fault,) = told(file(fields))
    assert fault.startswith("3 workloads.web.")
    assert said in fault


def test_names_need_an_application() -> None:
    (request,) = asked(file("names: [/web]")).workloads
    with pytest.raises(SwarmletError, match="names requires an app name, but the file does not set one"):
        workload_spec(request, "id")
