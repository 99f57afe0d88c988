"""What the coordinator has seen of the proxy of domains. Values only; nothing of it is stored."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from swarmlet.model.network_spec import Domain, Proxy


class Certificate(NamedTuple):
    """A certificate that the proxy shows, and the times between which it is valid."""

    issuer: str
    since_ms: int
    expires_ms: int

    def is_overdue(self, now_ms: int) -> bool:
        """Return whether a quarter of its time is left; Caddy renews it when a third is."""
        return 4 * (self.expires_ms - now_ms) < self.expires_ms - self.since_ms


@dataclass
class ProxyStatus:
    """The state of the proxy; the maps go by the names of domains.

    Attributes:
        trouble: Why it did not take its last configuration.
        loaded: The domains that it has.
        options: The options that it has.
        claimed: The hosts and paths of Ingresses, whether or not pods are behind them.
        dashboard: The domain of the dashboard that it has.
        dashboard_status: The HTTP status that a request for the dashboard got there; 0 before the first.
        root: The certificate of its own authority, as PEM.
        certificates: What visitors get.
        unusable: Why a certificate from a secret is of no use.
        failures: Why an authority has issued none.
        addresses: Where the names without a certificate lead.
    """

    trouble: str = ""
    loaded: frozenset[Domain] = frozenset()
    options: Proxy | None = None
    claimed: tuple[Domain, ...] = ()
    dashboard: str = ""
    dashboard_status: int = 0
    root: str = ""
    certificates: dict[str, Certificate] = field(default_factory=dict)
    unusable: dict[str, str] = field(default_factory=dict)
    failures: dict[str, str] = field(default_factory=dict)
    addresses: dict[str, tuple[str, ...]] = field(default_factory=dict)

    @property
    def names(self) -> set[str]:
        """The names that it has, with that of the dashboard."""
        return {self.dashboard, *(domain.name for domain in self.loaded)} - {""}
