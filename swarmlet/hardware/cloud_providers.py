"""The table of the providers' metadata services: their paths, and the meaning of their answers. Pure.

Only single values are requested: the whole documents hold user data, and with it a join token.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

import msgspec

from swarmlet.model.cloud import FACT, Cloud

#: The answers of a service, by the names in :class:`Provider`; a value that it does not have is empty.
Answers = Mapping[str, str]


class Provider(NamedTuple):
    """One metadata service.

    Attributes:
        facts: The paths of the values that do not change while the machine runs.
        cloud: Returns the machine's facts from those values.
        headers: The headers that the service requires.
        notices: The paths of the values that announce an interruption.
        notice: Returns the announcement from all values, or an empty text.
        token: The path that gives a session token.
        warm_up_s: Further seconds that the first answer about notices may take.
    """

    facts: Mapping[str, str]
    cloud: Callable[[Answers], Cloud]
    headers: Mapping[str, str] = {}
    notices: Mapping[str, str] = {}
    notice: Callable[[Answers], str] = lambda _answers: ""
    token: str = ""
    warm_up_s: float = 0


def _at(time: str) -> str:
    return f" at {time}" if re.fullmatch(r"[A-Za-z0-9 ,:+.-]{1,40}", time) else ""


# ---- Amazon Web Services

TOKEN_HEADER: Final = "X-aws-ec2-metadata-token"  # noqa: S105 - the name of a header
TOKEN_REQUEST: Final = {f"{TOKEN_HEADER}-ttl-seconds": "21600", "Content-Length": "0"}


class _InstanceAction(msgspec.Struct):
    action: str
    time: str = ""


def _aws(answers: Answers) -> Cloud:
    is_spot = answers["life"] == "spot"
    return Cloud("aws", answers["region"], answers["zone"], answers["type"], answers["id"], is_spot)


def _aws_notice(answers: Answers) -> str:
    if answers["action"]:
        planned = msgspec.json.decode(answers["action"], type=_InstanceAction)
        verb = {"stop": "stops", "hibernate": "hibernates"}.get(planned.action, "terminates")
        return f"AWS {verb} this spot machine{_at(planned.time)}"
    verbs = {"Terminated": "terminates", "Stopped": "stops", "Hibernated": "hibernates"}
    verb = verbs.get(answers["target"].removeprefix("Warmed:"), "")
    return verb and f"its Auto Scaling group {verb} this machine"


# ---- Google Cloud


def _gcp(answers: Answers) -> Cloud:
    zone, kind = (answers[name].rpartition("/")[2] for name in ("zone", "type"))
    is_spot = answers["spot"] == "TRUE" or answers["model"] == "SPOT"
    return Cloud("gcp", zone.rpartition("-")[0], zone, kind, answers["id"], is_spot)


def _gcp_notice(answers: Answers) -> str:
    if answers["preempted"] not in {"TRUE", "FALSE", ""}:
        raise ValueError
    if answers["preempted"] == "TRUE":
        return "Google Cloud preempts this machine"
    is_stopped = answers["maintenance"] == "TERMINATE_ON_HOST_MAINTENANCE"
    return "Google Cloud stops this machine for maintenance" if is_stopped else ""


# ---- Azure


class _Event(msgspec.Struct, rename="pascal"):
    event_type: str
    resources: tuple[str, ...] = ()
    not_before: str = ""


class _Events(msgspec.Struct, rename="pascal"):
    events: tuple[_Event, ...]


def _azure(answers: Answers) -> Cloud:
    region = answers["region"].lower()
    zone = answers["zone"] and f"{region}-{answers['zone']}"
    return Cloud("azure", region, zone, answers["type"], answers["id"], answers["life"] in {"Spot", "Low"})


def _azure_notice(answers: Answers) -> str:
    """Return the announcement for this machine; it also sees those for the others of its scale set."""
    events = msgspec.json.decode(answers["events"], type=_Events).events if answers["events"] else ()
    verbs = {"Preempt": "evicts", "Terminate": "deletes"}
    own = (event for event in events if event.event_type in verbs and answers["name"] in event.resources)
    return next((f"Azure {verbs[event.event_type]} this machine{_at(event.not_before)}" for event in own), "")


# ---- providers without spot machines, which do not tell a machine's type


def _hetzner(answers: Answers) -> Cloud:
    zone = answers["zone"]
    return Cloud("hetzner", zone.partition("-")[0], zone, instance_id=answers["id"], interruptible=False)


def _digitalocean(answers: Answers) -> Cloud:
    region = answers["region"]  # one data centre
    return Cloud("digitalocean", region, region, instance_id=answers["id"], interruptible=False)


def _paths(form: str, **names: str) -> dict[str, str]:
    return {name: form.format(path) for name, path in names.items()}


_AWS, _GCP = "/latest/meta-data/{}", "/computeMetadata/v1/instance/{}"
_AZURE = "/metadata/instance/compute/{}?api-version=2021-02-01&format=text"

PROVIDERS: Final = {
    "aws": Provider(
        _paths(
            _AWS,
            id="instance-id",
            region="placement/region",
            zone="placement/availability-zone",
            type="instance-type",
            life="instance-life-cycle",
        ),
        _aws,
        notices=_paths(_AWS, action="spot/instance-action", target="autoscaling/target-lifecycle-state"),
        notice=_aws_notice,
        token="/latest/api/token",  # noqa: S106 - a path
    ),
    "gcp": Provider(
        _paths(
            _GCP,
            id="id",
            zone="zone",
            type="machine-type",
            spot="scheduling/preemptible",
            model="scheduling/provisioning-model",
        ),
        _gcp,
        {"Metadata-Flavor": "Google"},
        _paths(_GCP, preempted="preempted", maintenance="maintenance-event"),
        _gcp_notice,
    ),
    "azure": Provider(
        _paths(
            _AZURE, id="vmId", name="name", region="location", zone="zone", type="vmSize", life="priority"
        ),
        _azure,
        {"Metadata": "true"},
        {"events": "/metadata/scheduledevents?api-version=2020-07-01"},
        _azure_notice,
        warm_up_s=120,
    ),
    "hetzner": Provider(
        _paths("/hetzner/v1/metadata/{}", id="instance-id", zone="availability-zone"), _hetzner
    ),
    "digitalocean": Provider(_paths("/metadata/v1/{}", id="id", region="region"), _digitalocean),
}


def facts_of(provider: Provider, answers: Answers) -> Cloud:
    """Return a machine's facts.

    Raises:
        ValueError: The answers have no id, or a value that no label can have.
    """
    cloud = provider.cloud(answers)
    facts = (cloud.region, cloud.zone, cloud.instance_type, cloud.instance_id)
    if not cloud.instance_id or not all(re.match(FACT, fact) for fact in facts):
        raise ValueError
    return cloud
