"""Mints, lists and revokes the tokens by which devices join."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup, paging
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.paging import RequestedPage
from swarmlet.coordinator.joining.admission_rules import Ceiling
from swarmlet.coordinator.joining.node_replacement import consequences, inheriting
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import (
    RevokeToken,
)
from swarmlet.coordinator.views.nodes import (
    claims_of,
    token_row,
    token_view,
)
from swarmlet.model.brief_views import TokenRow
from swarmlet.model.membership import RETURNED
from swarmlet.model.records import NodeRecord, TokenRecord
from swarmlet.model.requests import (
    MintRequest,
)
from swarmlet.model.views import (
    MintedView,
    TokenList,
    TokenView,
)


async def mint(context: Context, request: MintRequest) -> MintedView:
    """Sign and record a token, which may replace a node."""
    services = context.services
    if request.replace is UNSET:
        minted = await services.mint(request, context.actor, context.key)
        return replace(minted, notes=_about_agent(context, minted))
    node = await lookup.named_whole(context, request.replace)
    minted = await services.mint(
        inheriting(request, node, await _ceiling(context, node)), context.actor, context.key
    )
    notes = (*consequences(services.cluster, node), *_about_agent(context, minted))
    return replace(minted, replaces=node.name, notes=notes)


def _about_agent(context: Context, minted: MintedView) -> tuple[str, ...]:
    """Return a warning if a token's device would fetch an agent whose update is halted."""
    halts = () if minted.installer is None else tuple(map(str, context.services.node_updates.notes()))
    return tuple(f"the agent that the join command installs may be faulty: {halt}" for halt in halts)


async def _ceiling(context: Context, node: NodeRecord) -> Ceiling:
    """Return what a node's token allowed; a restored database may lack the token."""
    token = None if node.jti == RETURNED else await context.reader.read(queries.token, node.jti)
    return Ceiling((), ()) if token is None else Ceiling.of(claims_of(token))


async def revoke(context: Context, ref: str, *, cascade: bool) -> TokenView:
    """Revoke a token; with ``cascade`` also remove its nodes."""
    row = await lookup.token(context, ref)
    await context.writer.apply(
        RevokeToken(
            at_ms=context.now_ms(), actor=context.actor, key=context.key, jti=row.jti, cascade=cascade
        )
    )
    current = await context.reader.read(queries.token, row.jti)
    return show_token(context, current or row)


async def get(context: Context, ref: str) -> TokenView:
    """Return one token."""
    return show_token(context, await lookup.token(context, ref))


async def listing(context: Context, page: RequestedPage, *, brief: bool) -> Listing[TokenRecord]:
    """List the tokens, newest first."""
    rows = await context.reader.read(queries.tokens, after=page.after, limit=page.most, with_nodes=not brief)

    def show(part: Sequence[TokenRecord]) -> list[TokenRow] | list[TokenView]:
        now_ms = context.services.clock.wall_ms()
        if brief:
            return [token_row(row, claims_of(row), now_ms) for row in part]
        return [show_token(context, row) for row in part]

    return Listing(
        rows, show, lambda next_page: TokenList(items=(), next=next_page), paging.TOKENS.cursor, page.limit
    )


def show_token(context: Context, row: TokenRecord) -> TokenView:
    """Return a token's view."""
    services = context.services
    return token_view(row, claims_of(row), services.cluster.nodes, services.clock.wall_ms())
