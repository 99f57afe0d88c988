"""The facts of a machine in a cloud, and the labels that follow from them. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

PROVIDERS: Final = ("aws", "gcp", "azure", "hetzner", "digitalocean")

#: The form of a fact, which is that of a label's value.
FACT: Final = r"\A[A-Za-z0-9._:/@+-]{0,63}\Z"
_Fact = Annotated[str, msgspec.Meta(pattern=FACT)]
_Sentence = Annotated[str, msgspec.Meta(pattern=r"\A[ -~]{0,240}\Z")]

PROVIDER: Final = "cloud.provider"
ZONE: Final = "topology.kubernetes.io/zone"
INTERRUPTIBLE: Final = "cloud.interruptible"
#: The field of :class:`Cloud` behind each label.
LABELS: Final = {
    PROVIDER: "provider",
    "cloud.region": "region",
    "cloud.zone": "zone",
    "cloud.type": "instance_type",
    "cloud.id": "instance_id",
    INTERRUPTIBLE: "interruptible",
    "topology.kubernetes.io/region": "region",
    ZONE: "zone",
    "node.kubernetes.io/instance-type": "instance_type",
}


class Cloud(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A machine as its provider describes it; an unknown fact is empty.

    Attributes:
        provider: One of :data:`PROVIDERS`.
        region: The region, by the provider's name.
        zone: The zone, by the name that Kubernetes has for it at this provider.
        instance_type: The size of the machine.
        instance_id: The provider's id of the machine.
        interruptible: Whether the provider may take the machine away, as a spot machine.
        notice: The provider's announcement that it takes the machine away.
        trouble: Why the metadata service did not tell the facts, or no longer answers about notices.
    """

    provider: _Fact
    region: _Fact = ""
    zone: _Fact = ""
    instance_type: _Fact = ""
    instance_id: _Fact = ""
    interruptible: bool | None = None
    notice: _Sentence = ""
    trouble: _Sentence = ""

    @property
    def is_pending(self) -> bool:
        """Whether the first request to the metadata service has yet to end."""
        return not (self.instance_id or self.trouble)


def label(cloud: Cloud, key: str) -> str | None:
    """Return the value of a label that follows from the facts, if there is one."""
    value = getattr(cloud, LABELS[key]) if key in LABELS else None
    return str(value).lower() if isinstance(value, bool) else value or None


def summary(labels: Mapping[str, str]) -> str:
    """Return the provider, place and type of a node in one word, as ``aws/eu-west-1a/t4g.small/spot``."""
    place = labels.get(ZONE) or labels.get("cloud.region")
    life = "spot" if labels.get(INTERRUPTIBLE) == "true" else ""
    parts = (labels[PROVIDER], place, labels.get("cloud.type"), life) if PROVIDER in labels else ()
    return "/".join(filter(None, parts))


def with_known_facts(reported: Cloud, known: Cloud, *, is_same_boot: bool) -> Cloud:
    """Return a report with the earlier facts where it has none: labels must not change with a restart."""
    if reported.instance_id or reported.provider != known.provider:
        return reported
    notice = known.notice if is_same_boot and reported.is_pending else ""
    return replace(known, notice=notice, trouble=reported.trouble or known.trouble)
