"""Admits devices and renews certificates, by the rules of ``admission_rules.py``.

A join costs two signature checks, one check of a certificate request, one read, one signature and one command
of the store. All steps before the command run as one job on a thread, since passing them between threads
would cost as much again. Concurrent joins share the store's syncs. Every failure is counted against its
source (D2), and a source with too many failures must wait before its next request is checked.
"""

from __future__ import annotations

import dataclasses
import logging
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple

import msgspec

from swarmlet import _native
from swarmlet.clock import Clock
from swarmlet.coordinator.authority.ca import Authority, BadCsrError, CheckedCsr, Issued, Role, check_csr
from swarmlet.coordinator.host.limiter import Limiter, Rate, source_of
from swarmlet.coordinator.joining import admission_rules
from swarmlet.coordinator.joining.admission_rules import UNPROVEN, Admit, Applicant, Ceiling, Repeat
from swarmlet.coordinator.nodes.agent_versions import refuse_agent
from swarmlet.coordinator.nodes.volume_records import greeted
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import (
    AdmitNode,
    RefuseJoin,
    RenewCertificate,
    UpdateNode,
)
from swarmlet.coordinator.store.results import Admission, Apply
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import Code, RefusedError, SwarmletError, UsageError
from swarmlet.link.messages import (
    Admitted,
    Hello,
    JoinRequest,
    Refused,
    Renewed,
    RenewRequest,
    Settings,
)
from swarmlet.model.compatibility import is_supported
from swarmlet.model.ephemeral import ephemeral_uid
from swarmlet.model.names import to_node_name, with_suffix
from swarmlet.model.records import NodeRecord, TokenRecord
from swarmlet.tokens import check
from swarmlet.tokens.check import JoinRefusal, portless
from swarmlet.tokens.claims import Claims
from swarmlet.workers import Workers

logger = logging.getLogger("swarmlet.coordinator.door")

#: Most concurrent joins; further ones must retry later (D2: good ones queue to 1,000).
QUEUE: Final = 1000
_QUEUE_RETRY_MS: Final = 1000
#: Most recorded characters of a boot id.
_BOOT_ID: Final = 64
#: Digits of its uid in the name of an ephemeral node.
_OWN_DIGITS: Final = 6

#: Limit of renewal requests: a member in a loop would fill the disk, but one that lost replies must get in.
RENEWALS: Final = Rate(1 / 60, 10.0)
#: Lower limit of new certificates, as each is recorded for good, for a member that keeps losing its keys.
CERTIFICATES: Final = Rate(1 / 3600, 10.0)
_NO_CEILING: Final = Rate(1e9, 1e9)

#: Threads that verify and sign. A second one costs more in contention for the interpreter lock than it gains.
_THREADS: Final = 1


class _Proven(NamedTuple):
    """A request with a valid token and proof; ``csr`` is the refusal when the certificate request is bad."""

    claims: Claims
    csr: CheckedCsr | JoinRefusal


class _Signed(NamedTuple):
    """A certificate for an admitted device; it is not valid until the store has applied the command."""

    verdict: Admit
    issued: Issued
    command: AdmitNode


class _Judged(NamedTuple):
    """The outcome of a request with a valid proof."""

    claims: Claims
    token: TokenRecord | None
    outcome: _Signed | Repeat | JoinRefusal


class Enrollment:
    """Admits devices and renews certificates. It owns threads, which :meth:`close` ends.

    Args:
        apply: Applies a command, as the state writer does.
        store: The store, for reads.
        authority: Signs certificates; replaced by :meth:`use` when the intermediate is renewed.
        token_keys: Keys that signed tokens, by kid (hex).
        settings: Returns the cluster settings for a member, by its uid; called for every answer.
        clock: The coordinator's clock, the only one that counts.
        limiter: Counts failures.
        missed_ms: Returns the milliseconds without a coordinator since a time; they do not count as absence.
        paired: Returns whether a token, by its id, was made for one device that an administrator approved.
        update_keys: Returns the keys whose programs a new node takes as updates.
    """

    def __init__(  # noqa: PLR0913, PLR0917 - one collaborator each
        self,
        apply: Apply,
        store: Store,
        authority: Authority,
        token_keys: Mapping[str, bytes],
        settings: Callable[[str], Settings],
        clock: Clock,
        *,
        limiter: Limiter | None = None,
        missed_ms: Callable[[int], int] = lambda _since_ms: 0,
        paired: Callable[[str], bool] = lambda _jti: False,
        update_keys: Callable[[], tuple[str, ...]] = tuple,
    ) -> None:
        self._update_keys = update_keys
        self._paired = paired
        self._absence_ms = missed_ms
        self._apply = apply
        self._store = store
        self._authority = authority
        self._token_keys = dict(token_keys)
        self._settings = settings
        self._clock = clock
        self._limiter = limiter or Limiter()
        self._renewals = Limiter(RENEWALS, _NO_CEILING, capacity=20_000)
        self._certificates = Limiter(CERTIFICATES, _NO_CEILING, capacity=20_000)
        self._ceilings: dict[str, Ceiling] = {}
        self._joins_running = 0
        #: Totals since this process started.
        self.counts = {"joins": 0, "refused_joins": 0}
        self._workers = Workers(_THREADS, "door")

    def use(self, authority: Authority) -> None:
        """Sign with ``authority`` from now on."""
        self._authority = authority

    def remember(self, tokens: Iterable[TokenRecord]) -> None:
        """Load the ceilings of tokens that were minted before this process started."""
        for token in tokens:
            claims = _decode(token.claims + bytes(64))
            if claims is not None:
                self._ceilings[token.jti] = Ceiling.of(claims)

    def settings(self, node_uid: str) -> Settings:
        """Return the cluster settings for a member."""
        return self._settings(node_uid)

    def close(self) -> None:
        """End the threads."""
        self._workers.close()

    # ---- joining

    async def join(self, request: JoinRequest, exporter: bytes, seen: str) -> Admitted | Refused:
        """Answer a request for admission, durably.

        Args:
            request: The device's request.
            exporter: TLS exporter of the connection, 32 bytes; it binds the proof to the connection (T4).
            seen: The device's TCP peer address.

        Returns:
            ``Admitted`` once use, node and audit record are on disk; else a refusal, with the exact reason
            only for a device that proved possession of a token.
        """
        answer = await self._limited_join(request, exporter, seen)
        self.counts["refused_joins"] += isinstance(answer, Refused)
        return answer

    async def _limited_join(self, request: JoinRequest, exporter: bytes, seen: str) -> Admitted | Refused:
        source = source_of(seen)
        wait_s = self._limiter.wait_s(source, self._clock.boot())
        if wait_s > 0:
            return _wait(seen, int(wait_s * 1000) + 1)
        if self._joins_running >= QUEUE:
            return _wait(seen, _QUEUE_RETRY_MS)
        self._joins_running += 1
        try:
            answer = await self._join(request, exporter, seen)
        except SwarmletError as failure:
            answer = await self._refuse(failure, request, source, seen)
        finally:
            self._joins_running -= 1
        if answer is UNPROVEN:
            self._limiter.failed(source, self._clock.boot())
        return answer

    async def _join(self, request: JoinRequest, exporter: bytes, seen: str) -> Admitted | Refused:
        judged = await self._workers.do(self._judge, request, exporter, seen, self._clock.wall_ms())
        if judged is None:
            return UNPROVEN
        claims, token, outcome = judged
        if isinstance(outcome, JoinRefusal):
            raise outcome.to_error()
        if isinstance(outcome, Repeat):
            return await self._repeat_answer(outcome.first, token)
        jti, command = claims.jti.hex(), outcome.command
        if jti not in self._ceilings:
            self._ceilings[jti] = Ceiling.of(claims)
        strict = "" if self._paired(jti) else check.strict(claims.name_pattern)
        if strict:
            command = msgspec.structs.replace(command, must_fit=strict)
        result = await self._apply(command)
        first = result.admission
        if first is None or result.repeated:
            return await self._repeat_answer(first, token) if first else UNPROVEN
        self.counts["joins"] += 1
        chain = outcome.issued.chain
        return _told(
            self._admitted(first.node_uid, first.name, chain, outcome.verdict, first.replaced), token
        )

    def _judge(self, request: JoinRequest, exporter: bytes, seen: str, now_ms: int) -> _Judged | None:
        """Verify, judge and sign a request; return ``None`` for an unproven one."""
        proven = self._prove(request, exporter)
        if proven is None:
            return None
        claims, csr = proven
        if isinstance(csr, JoinRefusal):
            return _Judged(claims, None, csr)
        if not is_supported(request.version):
            refusal = refuse_agent(request.version)
            return _Judged(claims, None, JoinRefusal(refusal.code, refusal.fields))
        facts = self._store.read_blocking(
            queries.admission_facts, claims.jti.hex(), csr.key_digest, request.profile.fingerprint, now_ms
        )
        applicant = Applicant(request, claims, facts, seen, now_ms)
        verdict = admission_rules.judge(applicant)
        if not isinstance(verdict, Admit):
            return _Judged(claims, facts.token, verdict)
        node_uid = str(uuid.uuid4())
        if admission_rules.is_ephemeral(applicant):
            node_uid = ephemeral_uid(node_uid)
            verdict = dataclasses.replace(verdict, name=with_suffix(verdict.name, node_uid[:_OWN_DIGITS]))
        issued = self._authority.issue(csr, Role.NODE, node_uid, now_ms)
        command = _admission_command(applicant, verdict, csr, issued, node_uid)
        return _Judged(claims, facts.token, _Signed(verdict, issued, command))

    def _prove(self, request: JoinRequest, exporter: bytes) -> _Proven | None:
        """Verify token and proof; return ``None`` for every kind of failure (T10)."""
        claims = _decode(request.claims)
        if claims is None:
            return None
        key = self._token_keys.get(claims.kid.hex(), bytes(32))
        # Always verify both, so that the time taken does not reveal which of them failed.
        is_signed = _native.verify_claims(request.claims, key)
        is_proven = _native.verify_proof(request.claims, request.csr, exporter, request.proof)
        is_own_cluster = claims.cluster_id.hex() == self._authority.cluster_id
        if not (is_signed and is_proven and is_own_cluster):
            return None
        try:
            return _Proven(claims, check_csr(request.csr))
        except BadCsrError as bad:
            return _Proven(
                claims, JoinRefusal(Code.REQUEST_REFUSED, {"detail": str(bad), "hint": "update swarmlet"})
            )

    async def _repeat_answer(self, first: Admission, token: TokenRecord | None) -> Admitted | Refused:
        """Repeat the first answer for a device that did not get it."""
        node = await self._store.read(queries.node, first.node_uid)
        refusal = None if node is None else self._judge_renewal(node)
        if node is None or (refusal is not None and refusal.code == Code.NODE_REVOKED):
            # The node was removed since, so its device needs another token.
            used_up = token and check.used_up(token.jti, token.uses, token.max_uses)
            raise (used_up or JoinRefusal(Code.JOIN_REFUSED)).to_error()
        if refusal is not None:
            raise refusal.to_error()
        chain = self._authority.complete(first.chain[0])
        return _told(self._admitted(first.node_uid, node.name, chain, node, None), token)

    def _admitted(
        self,
        node_uid: str,
        name: str,
        chain: tuple[bytes, ...],
        admission_or_node: Admit | NodeRecord,
        replaced: str | None,
    ) -> Admitted:
        classification = admission_or_node.profile.classification
        return Admitted(
            node_uid=node_uid,
            name=name,
            chain=chain,
            settings=self._settings(node_uid),
            time_ms=self._clock.wall_ms(),
            node_class=classification.node_class,
            suitability=classification.suitability,
            reason=classification.reason,
            replaced=replaced,
            update_keys=self._update_keys(),
        )

    async def _refuse(self, failure: SwarmletError, request: JoinRequest, source: str, seen: str) -> Refused:
        """Return the exact refusal for a device that proved possession, and record it."""
        now_ms = self._clock.wall_ms()
        if not isinstance(failure, RefusedError | UsageError):
            # The coordinator itself failed (a full disk, for example), so the device may retry.
            logger.error("a join could not be recorded", extra={"code": failure.code, "peer": seen})
            return Refused(Code.CLUSTER_TROUBLED, {"theirs": failure.code}, now_ms, seen, retry_after_ms=5000)
        self._limiter.failed(source, self._clock.boot())
        await self._record(failure, request, seen, now_ms)
        return Refused(failure.code, failure.fields, now_ms, seen)

    async def _record(self, failure: SwarmletError, request: JoinRequest, seen: str, now_ms: int) -> None:
        claims = _decode(request.claims)
        jti = claims.jti.hex() if claims else ""
        command = RefuseJoin(
            at_ms=now_ms,
            actor=f"token:{jti}",
            jti=jti,
            code=failure.code,
            name=to_node_name(request.name) or "",
            seen=portless(seen),
        )
        try:
            await self._apply(command)
        except SwarmletError as trouble:
            logger.warning("a refusal was not recorded", extra={"code": trouble.code, "peer": seen})

    # ---- members

    async def renew(self, node: NodeRecord, request: RenewRequest) -> Renewed | Refused:
        """Answer a member's request for a new certificate, durably; the same key gets the same one (C4)."""
        now_ms = self._clock.wall_ms()
        refusal = self._judge_renewal(node)
        if refusal is not None:  # before the limit, which would hide the reason on a retry
            return Refused(refusal.code, refusal.to_error().fields, now_ms)
        now_s = self._clock.boot()
        wait_s = max(limit.wait_s(node.node_uid, now_s) for limit in (self._renewals, self._certificates))
        if wait_s > 0:
            detail = {"detail": f"the node sends renewal requests too often; retry in {int(wait_s) + 1} s"}
            return Refused(Code.CERTIFICATE_REFUSED, detail, now_ms, retry_after_ms=int(wait_s * 1000) + 1)
        self._renewals.failed(node.node_uid, now_s)
        try:
            return await self._renew(node, request, now_ms)
        except BadCsrError as bad:
            return Refused(Code.CERTIFICATE_REFUSED, {"detail": str(bad)}, now_ms)
        except SwarmletError as failure:
            return Refused(failure.code, failure.fields, now_ms)

    def _judge_renewal(self, node: NodeRecord) -> JoinRefusal | None:
        now_ms = self._clock.wall_ms()
        return admission_rules.judge_renewal(
            node, now_ms - self._absence_ms(admission_rules.counts_from_ms(node))
        )

    async def _renew(self, node: NodeRecord, request: RenewRequest, now_ms: int) -> Renewed:
        csr, issued = await self._workers.do(self._certify, request.csr, node.node_uid, now_ms)
        result = await self._apply(
            RenewCertificate(
                at_ms=now_ms,
                actor=f"node:{node.node_uid}",
                node_uid=node.node_uid,
                serial=issued.serial,
                not_after_ms=issued.not_after_ms,
                chain=(issued.leaf,),
                csr_key=csr.key_digest,
            )
        )
        if result.changed:  # otherwise the node gets its earlier certificate again
            self._certificates.failed(node.node_uid, self._clock.boot())
        chain = self._authority.complete(result.chain[0])
        return Renewed(chain, self._settings(node.node_uid), self._clock.wall_ms())

    def _certify(self, csr_bytes: bytes, node_uid: str, now_ms: int) -> tuple[CheckedCsr, Issued]:
        csr = check_csr(csr_bytes)
        return csr, self._authority.issue(csr, Role.NODE, node_uid, now_ms)

    def updated(self, node: NodeRecord, hello: Hello, seen: str) -> UpdateNode:
        """Return a member's hello reduced to what its token allows (T8).

        Capabilities that an administrator allowed later count as the token's.
        """
        ceiling = self._ceilings.get(node.jti) or Ceiling.kept(node)
        ceiling = dataclasses.replace(ceiling, allow=tuple({*ceiling.allow, *node.capabilities}))
        profile, clamped = admission_rules.judge_update(node, hello, ceiling)
        return UpdateNode(
            at_ms=self._clock.wall_ms(),
            actor=f"node:{node.node_uid}",
            node_uid=node.node_uid,
            boot_id=hello.boot_id[:_BOOT_ID],
            version=hello.version[: admission_rules.MAX_VERSION],
            profile=greeted(node, profile, hello, self._clock.wall_ms()),
            limits=_limits(hello.limits),
            seen=portless(seen),
            clamped=clamped,
        )


def _told(admitted: Admitted, token: TokenRecord | None) -> Admitted:
    """Return an admission that says whether its token gave it the name of another node."""
    return msgspec.structs.replace(admitted, inherits=True) if token and token.replaces else admitted


def _admission_command(
    applicant: Applicant, verdict: Admit, csr: CheckedCsr, issued: Issued, node_uid: str
) -> AdmitNode:
    jti = applicant.claims.jti.hex()
    return AdmitNode(
        at_ms=applicant.now_ms,
        actor=f"token:{jti}",
        jti=jti,
        csr_key=csr.key_digest,
        node_uid=node_uid,
        in_place_of=None if applicant.facts.token is None else applicant.facts.token.replaces,
        name=verdict.name,
        asked_name=verdict.name,
        # Only the leaf: the certificates above it are the same for all nodes, and the log is kept for years.
        chain=(issued.leaf,),
        serial=issued.serial,
        not_after_ms=issued.not_after_ms,
        profile=verdict.profile,
        capabilities=verdict.capabilities,
        clamped=verdict.clamped,
        version=applicant.request.version,
        seen=portless(applicant.seen),
        replaces=verdict.replaces,
        boot_id=applicant.request.boot_id[:_BOOT_ID],
        limits=_limits(applicant.request.limits),
    )


def _limits(reported: Mapping[str, float]) -> dict[str, float]:
    """Return the limits that are recorded of those that a device reports."""
    return {name: value for name, value in list(reported.items())[:16] if len(name) <= 32}


def _decode(signed: bytes) -> Claims | None:
    """Return the claims in ``claims || signature``, verified or not; ``None`` when they cannot be decoded."""
    try:
        return Claims.from_tuple(_native.decode_claims(signed))
    except _native.NativeError:
        return None


def _wait(seen: str, retry_ms: int) -> Refused:
    seconds = str(-(-retry_ms // 1000))
    return Refused(Code.JOIN_THROTTLED, {"seen": portless(seen), "seconds": seconds}, retry_after_ms=retry_ms)
