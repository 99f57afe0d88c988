"""Reads files as a command line of ``stratoswarm deploy`` names them, and sends nothing."""

from collections.abc import Sequence

from swarmlet.cli.admin.workloads.deploy import add_deploy, options_of
from swarmlet.cli.parser import Parser
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.deploy import reader
from swarmlet.client.deploy.given_files import Given
from swarmlet.client.deploy.options import checked
from swarmlet.model.requests import DeployRequest


def requests_of(api: Api, words: Sequence[str]) -> Sequence[DeployRequest]:
    """Return the requests of a command line."""
    parser = Parser(prog="stratoswarm deploy")
    add_deploy(parser)
    args = parser.parse_args(words)
    return reader.read(
        api, Given(args.file), checked(options_of(args)), Renderer(color=False)
    ).bundle.requests
