"""Scripts run on both nodes with the client's version of Python."""

from __future__ import annotations

from tests.fleet.fleet import NODES, Client

RUN = """
import sys
from swarmlet.client import Swarm

version = "%d.%d" % sys.version_info[:2]
swarm = Swarm()
for node in sorted(node.name for node in swarm.nodes()):
    job = swarm.run(python="job.py", python_version=version, requirements=["numpy"], constraints=[f"name=={node}"])
    print(job.output().split() == [version, "6"], job.view.assignments[0].node)
"""  # noqa: E501


def test_a_script_runs_on_both_nodes(each_client: Client) -> None:
    each_client.write(
        "job.py", "import sys, numpy; print('%d.%d' % sys.version_info[:2], numpy.arange(4).sum())"
    )
    assert each_client.output(RUN).splitlines() == [f"True {node}" for node in NODES]
