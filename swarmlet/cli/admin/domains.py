"""``stratoswarm domains``: the domains of workloads, and the proxy that serves them with HTTPS."""

from __future__ import annotations

import argparse
from pathlib import Path

from swarmlet.cli.numbers import age
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.domains import turn_off, turn_on
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit, usage_error
from swarmlet.model.names import few
from swarmlet.model.proxy_options import ProxyOptions
from swarmlet.model.proxy_workload import IMAGE
from swarmlet.model.views import DomainList, DomainState, DomainView

_MOST_ROOT = 16_384


def add_ls(parser: Parser) -> None:
    """Add the options of ``domains ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_on(parser: Parser) -> None:
    """Add the options of ``domains on``."""
    add_common(parser)
    parser.add_argument(
        "node",
        nargs="?",
        help="the node to which your router forwards ports 80 and 443 (default: the node that was started "
        "by  up)",
    )
    parser.add_argument(
        "--email", metavar="ADDRESS", help="the contact email address for the certificate authority"
    )
    parser.add_argument(
        "--authority", metavar="URL", help="the URL of an ACME directory to use instead of Let's Encrypt"
    )
    parser.add_argument(
        "--authority-root", metavar="FILE", help="the CA certificate for verifying the ACME server"
    )
    parser.add_argument(
        "--behind",
        metavar="ADDRESSES",
        type=_networks,
        help="trust the headers of a tunnel, CDN or proxy at these addresses, separated by commas (or none)",
    )
    parser.add_argument(
        "--private",
        metavar="DOMAINS",
        type=_domains,
        help="serve these domains and their subdomains over plain HTTP, such as fritz.box (or none)",
    )
    parser.add_argument("--image", help=f"the Caddy image, version 2.11.2 or newer (default: {IMAGE})")
    parser.add_argument(
        "--program",
        metavar="PATH",
        help="run this Caddy program on the node instead of a container (default on nodes without a"
        " container engine: caddy)",
    )
    parser.add_argument(
        "--leave-volumes",
        action="store_true",
        help="move the proxy without its certificates, and request new ones",
    )
    parser.set_defaults(run=on)


def add_off(parser: Parser) -> None:
    """Add the options of ``domains off``."""
    add_common(parser)
    parser.set_defaults(run=off)


def add_root(parser: Parser) -> None:
    """Add the options of ``domains root``."""
    add_common(parser)
    parser.set_defaults(run=root)


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List the domains, each with its certificate and with what keeps it from being served."""
    listed, now_ms = api.domains.list(), SystemClock().wall_ms()
    domains = [*filter(None, [listed.dashboard]), *listed.items]

    def row(domain: DomainView, *, wide: bool) -> list[str]:
        left_ms = (domain.expires_ms or 0) - now_ms
        certificate = f"{domain.issuer}, {age(left_ms)} left" if left_ms > 0 else "-"
        networks = [", ".join(domain.networks) or "-"] * wide
        served = "(dashboard)" if domain is listed.dashboard else few(domain.workloads, 3)
        return [domain.url, served, domain.state, certificate, *networks, domain.why or "-"]

    def table(wide: bool) -> tuple[list[str], list[list[str]]]:
        headers = ["ADDRESS", "WORKLOAD", "STATE", "CERTIFICATE", *["REQUESTS COME FROM"] * wide, "WHY"]
        return headers, [row(domain, wide=wide) for domain in domains]

    render.emit(listed, args.output, table=table, names=lambda: [domain.url for domain in domains])
    if args.output in {"table", "wide"}:
        _tell(listed, render)
    return Exit.DONE


def on(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Start the proxy, or change or move it."""
    given = {name: getattr(args, name) for name in ProxyOptions._fields}
    if args.authority_root:
        given["authority_root"] = _certificate_in(args.authority_root)
    listed = turn_on(api, ProxyOptions(**given), render)
    render.out("domains are on")
    _tell(listed, render)
    if listed.items:
        render.say("next: stratoswarm domains  lists the domains and their certificates")
    return Exit.DONE


def off(_args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Stop the proxy."""
    render.out(
        "domains are off; the certificates are kept on the proxy's node"
        if turn_off(api)
        else "domains are off"
    )
    if name := api.cluster.get().dashboard:
        render.warn(f"the dashboard is not served at https://{name} until you turn domains on again")
    return Exit.DONE


def root(_args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Print the certificate of the proxy's own authority."""
    proxy = api.domains.list().proxy
    if proxy is None or not proxy.root:
        raise usage_error(
            "the proxy is not running, so there is no certificate authority", "stratoswarm domains on"
        )
    for line in proxy.root.splitlines():
        render.out(line)
    return Exit.DONE


def _tell(listed: DomainList, render: Renderer) -> None:
    proxy = listed.proxy
    if proxy is None:
        render.say("domains are off; next: stratoswarm domains on")
    elif proxy.state is DomainState.SERVED and not proxy.why:
        render.say(f"{proxy.node} serves the domains on ports 80 and 443 ({few(proxy.addresses, 3)})")
    else:
        render.warn(proxy.why)
    if proxy is not None and not listed.items:
        render.say("next: add  x-domain: shop.example.com  or  shop.local  to a service, and deploy it")


def _listed(text: str) -> tuple[str, ...]:
    return () if text == "none" else tuple(text.replace(",", " ").split())


def _networks(text: str) -> tuple[str, ...]:
    from swarmlet.model.admission import is_network  # noqa: PLC0415 - only for this option

    for word in _listed(text):
        if not is_network(word) or word.endswith("/0"):
            why = (
                "would let any visitor fake their IP address" if is_network(word) else "is not an IP address"
            )
            raise argparse.ArgumentTypeError(f"{word[:60]!r} {why}: write 192.168.1.5 or 173.245.48.0/20")
    return _listed(text)


def _domains(text: str) -> tuple[str, ...]:
    from swarmlet.manifests.domains import normal_name  # noqa: PLC0415 - only for this option

    try:
        return tuple(normal_name(word.lstrip("*.")) for word in _listed(text))
    except ValueError as fault:
        raise argparse.ArgumentTypeError(str(fault)) from None


def _certificate_in(path: str) -> str:
    try:
        with Path(path).open(errors="replace") as file:
            text = file.read(_MOST_ROOT + 1)
    except OSError as failure:
        raise usage_error(f"{path} cannot be read: {failure.strerror}", "--authority-root root.pem") from None
    if "BEGIN CERTIFICATE" not in text or "PRIVATE KEY" in text or len(text) > _MOST_ROOT:
        detail = f"{path} must contain only PEM certificates (at most 16 KiB), and no private key"
        raise usage_error(detail, "--authority-root root.pem")
    return text
