"""Decides which devices may join, with which name, class and capabilities, and which may renew. Pure.

The order of the checks is part of the contract (T10). Unless the token's signature *and* the proof of its
one-use key are valid, the answer is always :data:`UNPROVEN`, byte for byte. A device that proved possession
gets the exact reason. Only the coordinator's clock counts for times (T6), and only the address of the TCP
peer for networks (T7). The reported profile is reduced to the token's ceiling (T8).

The store checks again what may change between this verdict and the transaction: uses, revocation, time, a
twin's lease. ``enrollment.py`` verifies, signs and applies.
"""

from __future__ import annotations

import dataclasses
import functools
from typing import Final

import msgspec

from swarmlet.clock import spoken
from swarmlet.coordinator.store import time_limits
from swarmlet.coordinator.store.results import Admission, AdmissionFacts
from swarmlet.errors import Code
from swarmlet.link.messages import Hello, JoinRequest, Refused
from swarmlet.model.classification import EDGE, IOT, RULES, SIZED_KINDS, classify, parse_class
from swarmlet.model.device_marks import same_device
from swarmlet.model.membership import PAST, RETURNED, NodeState
from swarmlet.model.names import numbered_from, to_node_name
from swarmlet.model.profile import Classification, Profile
from swarmlet.model.records import NodeRecord
from swarmlet.tokens import check
from swarmlet.tokens.check import JoinRefusal
from swarmlet.tokens.claims import CAPABILITIES, OFFERED, Claims, list_allowed

#: The answer to every device that did not prove possession of a token of this cluster.
UNPROVEN: Final = Refused(Code.JOIN_REFUSED)

#: Time after its expiry in which a certificate may still be renewed (C5).
GRACE_MS: Final = time_limits.REMOVED_GRACE_MS

#: Largest recorded profile, in encoded bytes, and the longest version text.
MAX_PROFILE: Final = 8192
MAX_VERSION: Final = 64

#: Cached, because hundreds of equal devices join together, and each is classified several times.
_classify: Final = functools.lru_cache(64)(classify)

#: Capabilities that a token gives also without a request: they are the owner's word, not facts of the device,
#: which may get devices or an engine later.
_OF_THE_OWNER: Final = frozenset({"device", "docker", "host-network", "net-admin", "ports", "root"})


@dataclasses.dataclass(frozen=True, slots=True)
class Ceiling:
    """The most that a token allows its nodes (T8)."""

    node_classes: tuple[str, ...]
    allow: tuple[str, ...]

    @classmethod
    def of(cls, claims: Claims) -> Ceiling:
        """Return the ceiling in a token's claims."""
        return cls(claims.node_classes, claims.allow)

    @classmethod
    def kept(cls, node: NodeRecord) -> Ceiling:
        """Return a ceiling with the node's current class and capabilities.

        A node whose token is missing after a restore has no class limit, so its hardware decides the class.
        """
        if node.jti == RETURNED:
            return cls((), node.capabilities)
        return cls((node.profile.classification.node_class,), node.capabilities)


@dataclasses.dataclass(frozen=True, slots=True)
class Applicant:
    """A join request with a verified token signature, proof and certificate request.

    Attributes:
        request: The join request.
        claims: The verified claims of the token.
        facts: The records in the store that affect the decision.
        seen: The address of the TCP peer.
        now_ms: Unix milliseconds by the coordinator's clock.
    """

    request: JoinRequest
    claims: Claims
    facts: AdmissionFacts
    seen: str
    now_ms: int


@dataclasses.dataclass(frozen=True, slots=True)
class Admit:
    """The terms of an admission. ``clamped`` lists in words what the token did not allow."""

    name: str
    profile: Profile
    capabilities: tuple[str, ...]
    clamped: tuple[str, ...]
    replaces: str | None


@dataclasses.dataclass(frozen=True, slots=True)
class Repeat:
    """A repeated request of a device whose answer was lost: it gets the same answer (T5)."""

    first: Admission


def judge(applicant: Applicant) -> Admit | Repeat | JoinRefusal:
    """Return the decision about a device that proved possession of a token."""
    first = applicant.facts.first
    if first is not None and time_limits.may_repeat(first.at_ms, applicant.now_ms):
        return Repeat(first)
    refusal = _token_refusal(applicant) or _shape_refusal(applicant.request)
    if refusal is not None:
        return refusal
    name = to_node_name(applicant.request.name) or ""
    refusal = _device_refusal(applicant, name)
    clamped = clamp(applicant.request.profile, Ceiling.of(applicant.claims))
    if refusal is not None or clamped is None:
        return refusal or JoinRefusal(Code.JOIN_REFUSED)
    profile, clamped_words = clamped
    requested = frozenset(applicant.request.capabilities) & frozenset(CAPABILITIES)
    is_offered = OFFERED in applicant.request.capabilities
    granted = (requested | _OF_THE_OWNER) & list_allowed(applicant.claims.allow, is_offered=is_offered)
    clamped_words += tuple(
        f"the join token does not allow {capability}" for capability in sorted(requested - granted)
    )
    profile = msgspec.structs.replace(profile, node_id=name)
    # The machines of a group may all look like the one whose image they run.
    twin = None if is_ephemeral(applicant) else _lapsed_twin(applicant, name)
    return Admit(name, profile, tuple(sorted(granted)), clamped_words, twin)


def is_ephemeral(applicant: Applicant) -> bool:
    """Return whether the device's token is recorded as an ephemeral one."""
    return applicant.facts.token is not None and applicant.facts.token.remove_after_s > 0


def _token_refusal(applicant: Applicant) -> JoinRefusal | None:
    """Refuse a token that is unknown, revoked, expired or used up."""
    token = applicant.facts.token
    if token is None:
        # A signed token without a record was minted after the backup from which the database was restored.
        return JoinRefusal(Code.JOIN_REFUSED)
    return (
        check.revoked(token.jti, token.revoked_ms)
        or check.expired(applicant.claims.expires_s, applicant.now_ms / 1000)
        or check.used_up(token.jti, token.uses - (applicant.facts.spare is not None), token.max_uses)
    )


def _shape_refusal(request: JoinRequest) -> JoinRefusal | None:
    if to_node_name(request.name) is None:
        return _invalid("the node's name has no letter or digit", "set SWARM_NODE_NAME")
    return shape_refusal(request.profile, request.version)


def shape_refusal(profile: Profile, version: str) -> JoinRefusal | None:
    """Refuse an impossible profile or version text, because both are stored, shown and computed with."""
    if len(version) > MAX_VERSION or len(msgspec.json.encode(profile)) > MAX_PROFILE:
        return _invalid("the node's hardware profile is too large", "update swarmlet on the device")
    impossible = _impossible_number(profile)
    if impossible is not None:
        return _invalid(
            f"the hardware profile has an invalid value for {impossible}", "update swarmlet on the device"
        )
    return None


def _impossible_number(profile: Profile) -> str | None:
    """Return the name of an impossible number: an infinite one would spoil every list of nodes."""
    hardware, capabilities = profile.hardware, profile.capabilities
    thermal, gpus = capabilities.thermal_constraints, profile.gpus or ()
    ranges: dict[str, tuple[float | None, float, float]] = {
        "cpu_cores": (hardware.cpu_cores, 0, 65_536),
        "memory_gb": (hardware.memory_gb, 0, 1e7),
        "storage_gb": (hardware.storage_gb, 0, 1e9),
        "gpu_count": (capabilities.gpu_count, 0, 4096),
        "memory of a GPU": (max((gpu.memory_mb or 0 for gpu in gpus), key=abs, default=0), 0, 1e9),
        "network_bandwidth_mbps": (capabilities.network_bandwidth_mbps, 0, 1e9),
        "max_temp_celsius": (thermal.max_temp_celsius, -300, 10_000),
        "current_temp_celsius": (thermal.current_temp_celsius, -300, 10_000),
    }
    # NaN is within no bounds, so it is refused too.
    reported = (
        (name, value, least, most) for name, (value, least, most) in ranges.items() if value is not None
    )
    return next((name for name, value, least, most in reported if not least <= value <= most), None)


def _invalid(detail: str, hint: str) -> JoinRefusal:
    return JoinRefusal(Code.REQUEST_REFUSED, {"detail": detail, "hint": hint})


def _device_refusal(applicant: Applicant, name: str) -> JoinRefusal | None:
    """Refuse a device for its network, its name, its class or its hardware."""
    claims, profile = applicant.claims, applicant.request.profile
    refusal = (
        check.network_refusal(claims.cidrs, applicant.seen)
        or check.misnamed(claims.name_pattern, name)
        or _class_refusal(claims.node_classes, profile)
    )
    if refusal is not None:
        return refusal
    # A device that reports too little to differ from a blocked one counts as the blocked one.
    blocked = [node for node in applicant.facts.blocked if same_device(node.profile, profile) is not False]
    return JoinRefusal(Code.NODE_BLOCKED, {"name": blocked[0].name}) if blocked else None


def _class_refusal(allowed: tuple[str, ...], profile: Profile) -> JoinRefusal | None:
    """Refuse a device of a class that its token does not list; a token without classes allows any (T8).

    A machine whose class follows from its size alone, such as one in a cloud, may join as an edge node.
    """
    node_class = _classify(profile.hardware, profile.capabilities).node_class
    allowed_classes = {parse_class(text) for text in allowed}
    is_sized = (profile.hardware.device_type or "") in SIZED_KINDS and node_class != IOT
    if not allowed_classes or node_class in allowed_classes or (is_sized and EDGE in allowed_classes):
        return None
    return JoinRefusal(Code.TOKEN_CLASS, {"allowed": ", ".join(allowed), "found": node_class.lower()})


def _lapsed_twin(applicant: Applicant, name: str) -> str | None:
    """Return the earlier node of the same device and name, which the new node replaces, or ``None``.

    Several agents may run on one machine, each under its own name, and a stopped one must not lose its record
    to another. A name with a number appended counts only where no node of this machine has the name itself. A
    fingerprint can be forged, so a twin that holds its lease stays, and the new node joins beside it. A node
    that may be another device stays too: a surplus record is easily removed, but a machine that lost its
    record is gone until somebody notices.
    """
    profile = applicant.request.profile
    twins = [twin for twin in applicant.facts.twins if same_device(twin.profile, profile)]
    same_name = [twin for twin in twins if twin.name == name] or [
        twin for twin in twins if numbered_from(twin.name, name)
    ]
    lapsed = [twin for twin in same_name if time_limits.lease_lapsed(twin, applicant.now_ms)]
    return lapsed[0].node_uid if lapsed else None


# ---- the ceiling


def clamp(profile: Profile, ceiling: Ceiling) -> tuple[Profile, tuple[str, ...]] | None:
    """Reduce a device's reported profile to what its token allows (T8).

    The class follows from the table of rules and the reported hardware, not from the reported class.

    Returns:
        The profile to record, and a text for each reduction. The first text has no words of the device
        (``repeat_counter.py`` counts by it). ``None`` when the device's class is below every allowed one.
    """
    clamped_words: list[str] = []
    capabilities = profile.capabilities
    if capabilities.gpu_count and "gpu" not in ceiling.allow:
        clamped_words.append(f"gpu_count {capabilities.gpu_count} to 0")
        capabilities = msgspec.structs.replace(capabilities, gpu_count=0)
    classification = _classify(profile.hardware, capabilities)
    node_class = check.class_within(ceiling.node_classes, classification.node_class)
    if node_class is None:
        return None
    if node_class != classification.node_class:
        classification = _with_lower_class(classification, node_class)
    if node_class != profile.classification.node_class:
        clamped_words.append(f"class {profile.classification.node_class[:32]} to {node_class}")
    return msgspec.structs.replace(profile, capabilities=capabilities, classification=classification), tuple(
        clamped_words
    )


def _with_lower_class(classification: Classification, node_class: str) -> Classification:
    suitability = next(rule.suitability for rule in RULES if rule.node_class == node_class)
    reason = (
        f"the join token allows no higher class; by its hardware the node is {classification.node_class}:"
        f" {classification.reason}"
    )
    return Classification(node_class, suitability, reason)


def judge_update(node: NodeRecord, hello: Hello, ceiling: Ceiling) -> tuple[Profile, tuple[str, ...]]:
    """Return a member's profile from its hello, reduced to what its token allows, with the reductions (T8).

    A member with an impossible profile, or one of a class that its token never allowed, keeps the recorded
    one. Its fingerprint stays that of its admission: with another one it could get another device blocked.
    """
    clamped = clamp(hello.profile, ceiling)
    if clamped is None:
        return node.profile, (
            f"the reported class {hello.profile.classification.node_class[:32]} was ignored",
        )
    refusal = shape_refusal(hello.profile, hello.version)
    if refusal is not None:
        return node.profile, (f"{refusal.fields['detail']}: the profile was ignored",)
    profile, clamped_words = clamped
    # A node whose admission is missing after a restore reports its fingerprint in its first hello.
    is_forgotten = node.jti == RETURNED and node.state is NodeState.JOINED
    fingerprint = profile.fingerprint if is_forgotten else node.profile.fingerprint
    if profile.fingerprint != fingerprint:
        clamped_words += ("the changed hardware fingerprint was ignored",)
    return msgspec.structs.replace(profile, node_id=node.name, fingerprint=fingerprint), clamped_words


# ---- renewal


def judge_renewal(node: NodeRecord, now_ms: int, grace_ms: int = GRACE_MS) -> JoinRefusal | None:
    """Return why a member may not get a new certificate, or ``None`` when it may (C4).

    The handshake has checked that the member used its current or next certificate. The transaction checks
    that the key is new.

    Args:
        node: The member's record.
        now_ms: Unix milliseconds by the coordinator's clock.
        grace_ms: Time after its expiry in which a certificate may still be renewed (C5).
    """
    if node.state in PAST or node.replaced_by is not None:
        return JoinRefusal(Code.NODE_REVOKED)
    expired_ms = now_ms - counts_from_ms(node)
    if expired_ms > grace_ms:
        detail = (
            f"its certificate expired {spoken(expired_ms / 1000)} ago, and the grace period is"
            f" {spoken(grace_ms / 1000)}"
        )
        # Released agents support SWL-203; ``means`` is for newer ones with a better text.
        return JoinRefusal(
            Code.CERTIFICATE_REFUSED, {"detail": detail, "means": Code.GRACE_OVER, "name": node.name}
        )
    return None


def counts_from_ms(node: NodeRecord) -> int:
    """Return the start of the grace period of a node's certificate, in Unix milliseconds."""
    return max(node.not_after_ms, node.readmitted_ms or 0)
