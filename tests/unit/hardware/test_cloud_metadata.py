"""The facts and notices of five providers, from stand-ins on loopback."""

from __future__ import annotations

import asyncio

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.hardware import cloud_metadata
from swarmlet.hardware.cloud_metadata import MetadataService
from swarmlet.hardware.cloud_providers import PROVIDERS, facts_of
from swarmlet.hardware.probe import probe
from swarmlet.model import cloud
from swarmlet.model.cloud import Cloud
from tests.fakes.metadata_services import MetadataStandIn

FACTS = [
    Cloud("aws", "eu-west-1", "eu-west-1b", "t4g.small", "i-00000000000000001", interruptible=True),
    Cloud("gcp", "europe-west4", "europe-west4-b", "e2-medium", "4520031799277581760", interruptible=True),
    Cloud(
        "azure",
        "westeurope",
        "westeurope-2",
        "Standard_D2s_v5",
        "02aab8a4-74ef-476e-8182-000000000001",
        interruptible=True,
    ),
    Cloud("hetzner", "hel1", "hel1-dc2", "", "43", interruptible=False),
    Cloud("digitalocean", "nyc3", "nyc3", "", "2756295", interruptible=False),
]
NOTICES = {
    "aws": "AWS terminates this spot machine at 2026-09-18T08:22:00Z",
    "gcp": "Google Cloud preempts this machine",
    "azure": "Azure evicts this machine at Mon, 19 Sep 2026 18:29:47 GMT",
}


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch) -> None:
    monkeypatch.setattr(cloud_metadata, "BUSY_S", (0.05, 0.05))


def quick(provider: str, **machine) -> MetadataStandIn:
    """Return a stand-in whose limit of requests is as much shorter as the pauses."""
    stand_in = MetadataStandIn(provider, **machine)
    stand_in.rate_s = 0.05
    return stand_in


def ask(service: MetadataService) -> Cloud:
    answer = asyncio.run(service.ask())
    assert msgspec.json.decode(msgspec.json.encode(answer), type=Cloud) == answer  # a coordinator takes it
    return answer


@pytest.mark.parametrize(
    ("files", "provider"),
    [
        ({"sys_vendor": "Amazon EC2", "product_name": "t4g.small"}, "aws"),
        ({"sys_vendor": "Xen", "product_name": "HVM domU", "bios_version": "4.11.amazon"}, "aws"),
        ({"sys_vendor": "Google", "product_name": "Google Compute Engine"}, "gcp"),
        (
            {"product_name": "Virtual Machine", "chassis_asset_tag": "7783-7084-3265-9085-8269-3286-77"},
            "azure",
        ),
        ({"sys_vendor": "Hetzner", "product_name": "vServer"}, "hetzner"),
        ({"sys_vendor": "DigitalOcean", "product_name": "Droplet"}, "digitalocean"),
        ({"sys_vendor": "Microsoft Corporation", "product_name": "Virtual Machine"}, None),
        ({"sys_vendor": "Google", "product_name": "Eve"}, None),  # a Chromebook
        ({"sys_vendor": "QEMU"}, None),
        ({}, None),
    ],
)
def test_the_firmware_names_the_provider(tmp_path, files, provider) -> None:
    (tables := tmp_path / "sys/class/dmi/id").mkdir(parents=True)
    for name, text in files.items():
        (tables / name).write_text(f"{text}\n")
    assert probe(str(tmp_path)).cloud == (Cloud(provider) if provider else msgspec.UNSET)


@pytest.mark.parametrize("facts", FACTS, ids=lambda facts: facts.provider)
def test_each_provider_tells_its_facts(facts: Cloud) -> None:
    assert set(PROVIDERS) == set(cloud.PROVIDERS)
    with quick(facts.provider, zone="b", spot=True) as stand_in:
        assert ask(MetadataService(facts.provider, stand_in.address)) == facts
    with quick(facts.provider) as stand_in:
        assert ask(MetadataService(facts.provider, stand_in.address)).interruptible is False


@pytest.mark.parametrize("provider", NOTICES)
def test_a_notice_comes_outlasts_faults_and_is_withdrawn(provider: str) -> None:
    with quick(provider, spot=True) as stand_in:
        service = MetadataService(provider, stand_in.address)
        facts = ask(service)
        assert ask(service) == facts
        stand_in.fault = "garbage"
        assert ask(service) == facts
        stand_in.fault, stand_in.has_notice = "", True
        assert ask(service).notice == NOTICES[provider]
        for stand_in.fault in ("garbage", "error"):
            assert ask(service).notice == NOTICES[provider]
        stand_in.fault, stand_in.has_notice = "", False
        assert ask(service) == facts


def test_a_service_that_breaks_later_is_reported_until_it_recovers() -> None:
    with MetadataStandIn("aws", spot=True) as stand_in:
        service = MetadataService("aws", stand_in.address)
        facts = ask(service)
        broken = msgspec.structs.replace(facts, trouble="the metadata service returned status 503")
        for _ in range(2):
            stand_in.fault = "error"
            assert [ask(service) for _ in range(4)] == [facts, facts, broken, broken]
            stand_in.fault = ""
            assert ask(service) == facts


def test_azure_answers_five_requests_a_second_so_the_sixth_is_repeated(monkeypatch) -> None:
    with MetadataStandIn("azure", zone="b", spot=True) as stand_in:
        stand_in.rate_s = float("inf")

        async def pause(seconds: float) -> None:
            if seconds:
                stand_in.rate_s = 0

        monkeypatch.setattr(asyncio, "sleep", pause)
        assert ask(MetadataService("azure", stand_in.address)) == FACTS[2]
    assert stand_in.requests[5:] == [PROVIDERS["azure"].facts["life"]] * 2


def test_only_the_first_answer_about_azures_events_may_take_long(monkeypatch) -> None:
    with quick("azure", spot=True) as stand_in:
        service = MetadataService("azure", stand_in.address)
        ask(service)
        monkeypatch.setattr(cloud_metadata, "ANSWER_S", 0.01)
        stand_in.warm_up_s, stand_in.has_notice = 0.1, True
        assert ask(service).notice == NOTICES["azure"]
        stand_in.warm_up_s, stand_in.has_notice = 60, False
        assert ask(service).notice == NOTICES["azure"]


GROUP, TARGET = "its Auto Scaling group {} this machine", "autoscaling/target-lifecycle-state"


@pytest.mark.parametrize(
    ("provider", "path", "value", "notice"),
    [
        ("aws", TARGET, None, ""),
        ("aws", TARGET, "Standby", ""),
        ("aws", TARGET, "Detached", ""),
        ("aws", TARGET, "Warmed:Running", ""),
        ("aws", TARGET, "Warmed:Stopped", GROUP.format("stops")),
        ("aws", TARGET, "Warmed:Hibernated", GROUP.format("hibernates")),
        ("aws", TARGET, "Warmed:Terminated", GROUP.format("terminates")),
        ("aws", "spot/instance-action", '{"action": "stop"}', "AWS stops this spot machine"),
        ("gcp", "maintenance-event", "MIGRATE_ON_HOST_MAINTENANCE", ""),
        (
            "gcp",
            "maintenance-event",
            "TERMINATE_ON_HOST_MAINTENANCE",
            "Google Cloud stops this machine for maintenance",
        ),
    ],
)
def test_only_the_end_of_a_machine_is_a_notice(provider, path, value, notice) -> None:
    with MetadataStandIn(provider) as stand_in:
        service = MetadataService(provider, stand_in.address)
        stand_in.values[path] = value
        assert (ask(service).trouble, ask(service).notice) == ("", notice)


def test_googles_provisioning_model_marks_a_spot_machine_too() -> None:
    with MetadataStandIn("gcp") as stand_in:
        stand_in.values["scheduling/provisioning-model"] = "SPOT"
        assert ask(MetadataService("gcp", stand_in.address)).interruptible


@pytest.mark.parametrize(("zone", "place"), [(None, ("", "")), ("fsn1", ("fsn1", "fsn1"))])
def test_hetzner_may_name_no_data_centre(zone: str | None, place: tuple[str, str]) -> None:
    with MetadataStandIn("hetzner") as stand_in:
        stand_in.values["availability-zone"] = zone
        facts = ask(MetadataService("hetzner", stand_in.address))
    assert facts == Cloud("hetzner", *place, instance_id="43", interruptible=False)


def test_a_session_lasts_until_its_token_is_refused() -> None:
    with MetadataStandIn("aws") as stand_in:
        service = MetadataService("aws", stand_in.address)
        ask(service), ask(service)
        assert stand_in.requests.count("/latest/api/token") == 1
        stand_in.token, stand_in.has_notice = "AQAEASecondToken==", True
        ask(service)
        assert ask(service).notice == "its Auto Scaling group terminates this machine"


@pytest.mark.parametrize(
    ("fault", "why"),
    [
        ("hang", "did not respond within"),
        ("garbage", "returned a response in an unknown format"),
        ("endless", "returned a response in an unknown format"),
        ("error", "returned status 503"),
        ("busy", "returned status 429"),
        ("no-token", "a container on a bridge network needs a hop limit of 2"),
    ],
)
def test_a_faulty_service_gives_a_reason_and_later_the_facts(monkeypatch, fault: str, why: str) -> None:
    with MetadataStandIn("aws") as stand_in:
        service = MetadataService("aws", stand_in.address)
        stand_in.fault = fault
        with monkeypatch.context() as patch:
            patch.setattr(cloud_metadata, "ANSWER_S", 0.05 if fault == "hang" else 2.0)
            answer = ask(service)
        assert why in answer.trouble
        assert answer == Cloud("aws", trouble=answer.trouble)
        stand_in.fault = ""
        assert (ask(service).zone, service.cloud.trouble) == ("eu-west-1a", "")


def test_a_service_that_is_not_there_gives_a_reason() -> None:
    with MetadataStandIn("gcp") as stand_in:
        service = MetadataService("gcp", stand_in.address)
    assert ask(service).trouble == "the metadata service cannot be reached: connection refused"


def test_a_provider_without_notices_is_asked_once() -> None:
    seen: list[Cloud] = []
    with MetadataStandIn("hetzner") as stand_in:
        asyncio.run(MetadataService("hetzner", stand_in.address).follow(seen.append))
    assert (seen, len(stand_in.requests)) == ([FACTS[3]], 2)


@given(st.sampled_from(cloud.PROVIDERS), st.data())
def test_any_answers_give_valid_facts_or_are_refused(name: str, data) -> None:
    provider = PROVIDERS[name]
    texts = st.text(max_size=70) | st.text("ab-/1", max_size=70) | st.just('{"action": "x", "time": "\\n"}')
    answers = {key: data.draw(texts) for key in (*provider.facts, *provider.notices)}
    try:
        facts = msgspec.structs.replace(facts_of(provider, answers), notice=provider.notice(answers))
    except (ValueError, msgspec.DecodeError):
        return
    assert msgspec.json.decode(msgspec.json.encode(facts), type=Cloud) == facts


def test_a_restart_keeps_the_known_facts_and_a_boot_ends_the_notice() -> None:
    known = msgspec.structs.replace(FACTS[0], notice=NOTICES["aws"])
    assert cloud.with_known_facts(Cloud("aws"), known, is_same_boot=True) == known
    assert cloud.with_known_facts(Cloud("aws"), known, is_same_boot=False) == FACTS[0]
    assert cloud.with_known_facts(FACTS[0], known, is_same_boot=True) == FACTS[0]
    assert cloud.with_known_facts(Cloud("gcp"), known, is_same_boot=True) == Cloud("gcp")
    troubled = cloud.with_known_facts(Cloud("aws", trouble="it hangs"), FACTS[0], is_same_boot=True)
    assert (troubled.zone, troubled.trouble) == ("eu-west-1b", "it hangs")
