"""Program files that a test signs with a key of its own."""

from __future__ import annotations

import hashlib
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from msgspec.structs import replace

from swarmlet.model import releases
from swarmlet.model.releases import Release


class Signer:
    """The owner of a release key."""

    def __init__(self) -> None:
        self._private = Ed25519PrivateKey.generate()
        self.key = self._private.public_key().public_bytes_raw().hex()

    def describe(
        self, content: bytes, version: str, processor: str = "x86_64", program: str = "swarmlet"
    ) -> Release:
        """Return the signed description of a file's content."""
        digest = hashlib.sha256(content).hexdigest()
        release = Release(
            program=program, version=version, processor=processor, sha256=digest, size=len(content),
            key=self.key, signature="",
        )  # fmt: skip
        return replace(release, signature=self._private.sign(releases.signed_text(release).encode()).hex())

    def sign(self, path: Path, version: str, processor: str = "x86_64", program: str = "swarmlet") -> Release:
        """Write the description of a file beside it."""
        release = self.describe(path.read_bytes(), version, processor, program)
        path.with_name(f"{path.name}.sig").write_text(releases.text_of(release))
        return release

    def agent(self, directory: Path, content: bytes, version: str, processor: str = "x86_64") -> Release:
        """Write an agent's file and its description as a coordinator looks for them."""
        path = directory / f"swarmlet-{processor}"
        directory.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        path.chmod(0o755)
        return self.sign(path, version, processor)
