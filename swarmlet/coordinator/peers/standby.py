"""Answers other machines with the address of the leader while another coordinator leads."""

from __future__ import annotations

from collections.abc import Callable

from aiohttp import web
from aiohttp.typedefs import Handler

from swarmlet.coordinator.http import answers
from swarmlet.errors import Code, error
from swarmlet.model.coordinator_paths import KUBERNETES
from swarmlet.model.coordinators import CoordinatorRecord


def standby(
    add: Callable[[web.Application], None], leader: Callable[[], CoordinatorRecord | None], kubectl: Handler
) -> web.Application:
    """Return an application that sends clients to the leader, except for the routes that ``add`` adds.

    ``kubectl`` answers the requests of kubectl, which cannot be sent elsewhere.
    """
    app = web.Application()
    add(app)
    app.router.add_route("*", KUBERNETES + "/{rest:.*}", kubectl)

    async def elsewhere(_request: web.Request) -> web.Response:
        record = leader()
        failure = (
            error(Code.NO_LEADER)
            if record is None
            else error(Code.NOT_THE_LEADER, leader=record.name, api=record.api)
        )
        answer = web.Response(
            status=answers.status_of(failure), body=answers.body_of(failure), content_type="application/json"
        )
        answer.force_close()  # no other application answers on this connection, even once this one leads
        return answer

    app.router.add_route("*", "/{rest:.*}", elsewhere)
    return app
