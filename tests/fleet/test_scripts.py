"""Scripts run on both nodes with the client's version of Python, and leave their outputs."""

from __future__ import annotations

from tests.fleet.fleet import NODES, Client, Fleet
from tests.integration.harness import eventually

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


def test_outputs_outlast_their_client_and_the_agent(fleet: Fleet, client: Client) -> None:
    client.write("train.py", "open('model.pt', 'w').write('weights')")
    client.output(
        "from swarmlet.client import Swarm\n"
        "Swarm().run(python='train.py', name='train', outputs=['model.pt'],"
        " constraints=['name==left']).wait()"
    )
    fleet.agents["left"].kill()
    fleet.start_agent("left")
    copy = ("cp", "train:model.pt", str(client.folder / "copy.pt"))
    eventually(lambda: fleet.stratoswarm(*copy).returncode == 0, "the node to be back", 60)
    client.output("from swarmlet.client import Swarm; Swarm().workload('train').download('model.pt')")
    assert {(client.folder / name).read_text() for name in ("model.pt", "copy.pt")} == {"weights"}
