"""Opens the coordinator's keys. A missing or damaged key, or one of another cluster, prevents the start."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from swarmlet._native import SigningKey
from swarmlet.coordinator.authority.bootstrap import authority_files, signing_key
from swarmlet.coordinator.authority.ca import Authority
from swarmlet.coordinator.authority.files import AuthorityFiles
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store.encryption_migration import holds_sealed
from swarmlet.errors import Code, error
from swarmlet.model import coordinator_paths
from swarmlet.model.records import ClusterRecord


class Keys(NamedTuple):
    """The keys that sign certificates and tokens, and that seal the stored secrets."""

    authority: Authority
    files: AuthorityFiles
    tokens: SigningKey
    data: DataKeys

    @classmethod
    def open(cls, directory: Path) -> Keys:
        """Read the keys of the cluster in ``directory``.

        Raises:
            SwarmletError: ``SWL-601`` when there is no cluster; a missing or damaged key is fatal.
        """
        if not (directory / coordinator_paths.DATABASE).exists():
            raise error(Code.CLUSTER_MISSING, path=str(directory))
        files = authority_files(directory)
        authority = files.open()
        path = directory / coordinator_paths.TOKEN_KEY
        if not path.exists():
            # A new key would sign tokens that no device could join with.
            raise error(Code.KEY_UNREADABLE, path=str(path), detail="the file does not exist")
        return cls(authority, files, signing_key(directory), cls._data_keys(files, directory))

    @staticmethod
    def _data_keys(files: AuthorityFiles, directory: Path) -> DataKeys:
        """Read the keys for encrypted values; create the first one for a database of an earlier version."""
        missing = not (directory / coordinator_paths.DATA_KEYS).exists()
        return files.data_keys(make=missing and not holds_sealed(directory / coordinator_paths.DATABASE))

    def check(self, cluster: ClusterRecord | None, directory: Path) -> None:
        """Refuse keys that do not belong to the database's cluster.

        Raises:
            SwarmletError: ``SWL-601`` if there is no cluster, ``SWL-611`` if a key is of another one.
        """
        if cluster is None:
            raise error(Code.CLUSTER_MISSING, path=str(directory))
        detail = "the file and the database belong to different clusters"
        if cluster.root != self.authority.root:
            raise error(Code.KEY_DAMAGED, path=str(directory / "ca"), detail=detail)
        if self.tokens.kid.hex() not in cluster.token_keys:
            raise error(Code.KEY_DAMAGED, path=str(directory / coordinator_paths.TOKEN_KEY), detail=detail)
