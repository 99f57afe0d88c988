"""What the cluster knows about the tag of an image, what it tells while it fetches, and the space for it."""

# Annotations stay values here, as in ``spec.py``.
from typing import Annotated, Final

import msgspec

from swarmlet.model.spec import limits

#: When a deployment asks the registry, in the words of Compose's ``pull_policy``.
PULL: Final = r"\A(always|never|daily|weekly|every_([0-9]{1,6}[wdhms]){1,5})\Z"

_Digest = Annotated[str, limits(pattern=r"\A([0-9a-f]{64})?\Z", takes="a SHA-256 in hex")]


class Pulled(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The image that a tag meant, and when the cluster asks again.

    Attributes:
        digest: SHA-256 of the image's manifest, hex; without it each node runs what it has under the tag.
        since_ms: Assignments from before this time go by the tag: their version got its digest while they
            ran, and an assignment never changes.
        checked_ms: When the registry was asked last.
        tried: The digest of the last update from this version; the cluster does not try it again by itself.
        trouble: Why the cluster's own last question had no answer.
        every: The times at which the cluster asks by itself, as cron has them.
        timezone: The time zone of these times.
        steps: The digests of the other images that its steps name, by their names.
        late_steps: Likewise, if its version got them while it ran.
        steps_since_ms: As ``since_ms``, for those.
    """

    digest: str = ""
    since_ms: int = 0
    checked_ms: int = 0
    tried: str = ""
    trouble: str = ""
    every: str = ""
    timezone: str = "UTC"
    steps: dict[str, str] = {}
    late_steps: dict[str, str] = {}
    steps_since_ms: int = 0

    @property
    def all_steps(self) -> dict[str, str]:
        """The digests by which new assignments name the images of steps."""
        return self.late_steps | self.steps

    def name_for(self, image: str) -> str:
        """Return the name of the image with this digest in the repository of ``image``."""
        from swarmlet.model.oci import untagged  # noqa: PLC0415 - agents without containers never need it

        return f"{untagged(image)}@sha256:{self.digest}"

    def holds_for(self, created_ms: int) -> bool:
        """Return whether an assignment from this time names its image by the digest."""
        return bool(self.digest) and created_ms >= self.since_ms


class Finding(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What the registry said about the image of one workload.

    Attributes:
        name: The workload.
        image: The name of its image, or of that of a step.
        digest: The image that this name means now.
        is_new: Whether the workload has another image so far, or none.
        before: The digest of the image that it runs by the name alone.
    """

    name: Annotated[str, limits(max_length=63)]
    image: Annotated[str, limits(max_length=512)]
    digest: _Digest
    is_new: bool = False
    before: _Digest = ""


#: Bytes that stay free for the journal, and for other programs of the device.
SPARE: Final = 64 * 1024 * 1024


def count_delta_space(old_image: int, old_layers: int, new_layers: int) -> int:
    """Return the bytes that applying deltas takes for a moment; all sizes are unpacked.

    The export of the old image takes up to 1.5 times its size, and the old layers are copied from it.
    """
    return old_layers + max(old_image * 3 // 2, 2 * new_layers, SPARE)
