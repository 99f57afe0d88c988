"""The names of the trees and files in a backup, and beside it, and its origin. Values only."""

from __future__ import annotations

from typing import Final

import msgspec

#: The tree of a backup that says how its application is deployed, and the files in it.
APPLICATION: Final = "application"
DEPLOYMENT: Final = "deployment.json"
IMAGES: Final = "images.json"
IDENTITIES: Final = "identities.json"
DONE: Final = "done.json"
CONTENT: Final = "content"
#: The source of that tree; no node has this name.
COORDINATOR: Final = "the coordinator"
#: The source of the trees of a restore or a move.
VOLUMES: Final = "volumes"
#: In the tree of a daemon's volume, this and the name of its node stand for the number of the replica.
ON_NODE: Final = "on-"
#: The name of the backups that have the cluster's own backup as their only file; its tree, and that file.
CLUSTER, CLUSTER_TREE, CLUSTER_FILE = "swarmlet-cluster", "cluster", "cluster.tar"
#: The ending of the file that protects the backup of the same name.
KEEP: Final = ".keep"
#: The folder of each device of a fleet, in its data directory, for its last backup before a deployment.
BEFORE_DEPLOY: Final = "before-deploy"


class Origin(msgspec.Struct, frozen=True, omit_defaults=True):
    """The app of a backup, and the id of its cluster. The name of the file tells neither for certain.

    Backups of 0.4.0 have no origin. Those that are made ``before_deploy`` expire apart from the others.
    """

    app: str = ""
    cluster: str = ""
    before_deploy: bool = False

    def may_be(self, other: Origin) -> bool:
        """Return whether two origins can be of one app."""
        pairs = (self.app, other.app), (self.cluster, other.cluster)
        return all(one == two or not (one and two) for one, two in pairs)


NO_ORIGIN: Final = Origin()


def protection_warning(name: str) -> str:
    """Return the warning for a backup that was protected."""
    return (
        f"a volume has started empty or was omitted from a backup since {name} was created, so that backup"
        f" is never deleted automatically; remove {name}{KEEP} when you no longer need it"
    )
