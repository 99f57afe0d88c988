"""A service as another proxy sees it, and the routes that its labels ask for. Values only."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.document import Value
from swarmlet.model.network_spec import Upstream

#: The priority of a guard that holds for all paths below its own.
ABOVE_ALL: Final = 1 << 63


class Container(NamedTuple):
    """A service with its variables filled in.

    Attributes:
        keys: Its keys that concern domains.
        labels: Its ``labels`` and ``deploy.labels``, by their names in small letters.
        env: Its variables.
        ports: The TCP ports in its ``expose`` and ``ports``; of a range both ends.
        proxy: The program that it runs, if that is a proxy which reads labels, or its companion.
    """

    keys: Mapping[str, Value]
    labels: Mapping[str, Value]
    env: Mapping[str, Value]
    ports: tuple[int, ...] = ()
    proxy: str = ""


class Route(NamedTuple):
    """The requests that a proxy passes to a service.

    Attributes:
        service: The service that gets them.
        where: The label or variable that asks for it.
        source: Its name in a warning, such as ``the router web``.
        host: Their host as it was written; ``None`` for any.
        path: Their path, or its beginning.
        exact: Whether ``path`` is the whole path.
        port: The port of the program as it was written; empty if the service has to show it.
        upstream: The protocol of the program.
        visitors: The networks that are let in; by default all.
        priority: The higher one wins where routes overlap.
        redirects: Whether it may serve only to send visitors to HTTPS.
        is_guarded: Whether something that domains lack may keep visitors out.
        problem: Why it cannot become a domain.
    """

    service: str
    where: Value
    source: str
    host: str | None = None
    path: str = "/"
    exact: bool = False
    port: str = ""
    upstream: Upstream = Upstream.HTTP
    visitors: tuple[str, ...] = ()
    priority: int = 0
    redirects: bool = False
    is_guarded: bool = False
    problem: str = ""

    def refused(self, problem: str) -> Route:
        """Return the route with a problem, unless it has one."""
        return self._replace(problem=self.problem or problem)

    def guarded(self, guard: str) -> Route:
        """Return the route behind something that no domain can keep."""
        return self._replace(
            is_guarded=True, problem=f"{guard} is not supported, and may be the route's only protection"
        )
