"""Changes the user of commands about the agent: in the image all start as root, ``docker exec`` too.

Every command that reads or changes the agent's directory runs as the agent's user: root leaves no file
there that the agent could not replace, and the command sees the same files as the agent. ``join`` and
``run`` change the user in ``agent/host/startup.py``.
"""

from __future__ import annotations

import os

from swarmlet.config.node_settings import Config
from swarmlet.system.privilege import agent_credentials, callers_user, user_of


def settle(config: Config) -> None:
    """Change to the agent's user, if this process runs as root and ``SWARM_RUN_AS`` is set.

    Call this after reading a token file, which may belong to root.

    Raises:
        LocalError: ``SWL-312``: the user cannot be changed.
    """
    wanted = user_of(config.run_as)
    if wanted is None or os.geteuid() != 0:
        return
    from swarmlet.config.devices import groups  # noqa: PLC0415 - as above
    from swarmlet.config.drop_privileges import agents_user, become, engine_socket  # noqa: PLC0415 - rarely needed
    from swarmlet.hardware.engine import paths  # noqa: PLC0415 - as above

    user = callers_user(wanted, agents_user(config.data_dir))
    credentials = agent_credentials(user, engine_socket(paths(config.docker_host)), groups(config.devices))
    become(credentials, config.data_dir, for_good=False)
