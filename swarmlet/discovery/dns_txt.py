"""DNS: the TXT records of ``_stratoswarm.DOMAIN``, for the search domains or the given ones.

The node's only user of ``dnspython``, which is loaded only while discovering. Records are hints like any
announcement; unlike a neighbour's they may name hosts.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, NamedTuple, TypeVar

from swarmlet.discovery.methods import Tell
from swarmlet.discovery.sightings import DNS, Sighting
from swarmlet.model.announcement import DNS_LABEL, from_strings

T = TypeVar("T")

#: The most domains to ask; resolv.conf(5) once allowed as many.
MOST_DOMAINS: Final = 6
#: The most records of one domain that are read.
MOST_RECORDS: Final = 16
#: Seconds for the name servers of one domain.
LIFETIME_S: Final = 5.0


class Answer(NamedTuple):
    """The result for one domain: its records, or the reason why there are none."""

    records: tuple[tuple[bytes, ...], ...] = ()
    why: str = ""


#: Requests the records of a name; blocks.
Ask = Callable[[str], Answer]


class Dns:
    """Implements ``Way``.

    Args:
        domains: The domains to ask; ``None`` for the system's search domains.
        ask: Sends the requests; for tests.
    """

    name = DNS

    def __init__(self, domains: tuple[str, ...] | None, ask: Ask | None = None) -> None:
        self.trouble = ""
        self.idle = False
        self.ignored: Counter[str] = Counter()
        self._domains = domains
        self._ask = ask or _ask

    async def search(self, tell: Tell) -> None:
        """Ask each domain once."""
        domains = self._domains
        if domains is None:
            search_domains = await _detached(_search_domains)
            if isinstance(search_domains, str):
                self.trouble = search_domains
                return
            domains = search_domains
        if not domains:
            self.idle = True
            self.trouble = "the system has no DNS search domain; specify one with --domain"
            return
        names = [f"{DNS_LABEL}.{domain.strip('.')}" for domain in domains[:MOST_DOMAINS]]
        answers = await asyncio.gather(*(_detached(partial(self._ask, name)) for name in names))
        self.trouble = "; ".join(answer.why for answer in answers if answer.why)
        for name, answer in zip(names, answers, strict=True):
            self._take(name, answer.records, tell)

    def _take(self, name: str, records: Iterable[tuple[bytes, ...]], tell: Tell) -> None:
        for number, strings in enumerate(records):
            announcement = from_strings(strings) if number < MOST_RECORDS else None
            if announcement is None or not announcement.endpoints:
                self.ignored["a record without an address"] += 1
                continue
            for address in announcement.endpoints:
                tell(
                    Sighting(
                        address,
                        DNS,
                        f"{name} {number}",
                        announcement.key,
                        announcement.cluster_id,
                        announcement.cluster_name,
                    )
                )


def _search_domains() -> tuple[str, ...] | str:
    """Return the system's search domains, or the reason why they are unknown."""
    try:
        import dns.resolver  # noqa: PLC0415 - only here
    except ImportError:
        return "the package dnspython is not installed"
    try:
        system = dns.resolver.Resolver()
    except dns.exception.DNSException:
        return "no DNS server is configured (/etc/resolv.conf)"
    names = [*system.search, system.domain]
    texts = dict.fromkeys(name.to_text(omit_final_dot=True) for name in names if len(name.labels) > 1)
    return tuple(texts)


def _ask(name: str) -> Answer:
    """Ask the system's name servers for the TXT records of ``name``."""
    try:
        import dns.exception  # noqa: PLC0415 - only here
        import dns.resolver  # noqa: PLC0415 - only here
    except ImportError:
        return Answer(why="the package dnspython is not installed")
    try:
        system = dns.resolver.Resolver()
        system.lifetime = LIFETIME_S
        answer = system.resolve(name, "TXT", search=False)
        return Answer(tuple(tuple(record.strings) for record in list(answer)[: 2 * MOST_RECORDS]))
    except dns.resolver.NoResolverConfiguration:
        return Answer(why="no DNS server is configured (/etc/resolv.conf)")
    except (dns.resolver.NXDOMAIN, dns.resolver.NoAnswer):
        return Answer(why=f"{name} has no TXT record")
    except dns.exception.Timeout:
        return Answer(why=f"the DNS lookup of {name} timed out")
    except (dns.exception.DNSException, OSError, UnicodeError, ValueError) as fault:
        return Answer(why=f"the DNS lookup of {name} failed: {type(fault).__name__}")


async def _detached(work: Callable[[], T]) -> T:
    """Run a blocking function in a daemon thread: a hanging name server must not delay the program's end."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[T] = loop.create_future()

    def settle(result: T) -> None:
        if not future.done():
            future.set_result(result)

    def run() -> None:
        result = work()
        with contextlib.suppress(RuntimeError):  # the loop was closed meanwhile
            loop.call_soon_threadsafe(settle, result)

    threading.Thread(target=run, name="dns", daemon=True).start()
    return await future
