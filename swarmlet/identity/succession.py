"""Decides whether a machine with an ephemeral token joins anew in place of using its identity. Pure.

The machines of a group may have one host name, machine id and fingerprint; only their boot ids always differ.
So an ephemeral identity lasts for one boot, unless the node has volumes. Any other identity gives way only on
hardware that is known to be another.
"""

from swarmlet.identity.store import Birth
from swarmlet.model.device_marks import same_marks
from swarmlet.model.ephemeral import is_ephemeral_jti


def why_anew(birth: Birth, now: Birth, *, was_removed: bool, has_volumes: bool) -> str:
    """Return why the identity that began with ``birth`` is not this machine's ``now``; else nothing."""
    is_same_boot = birth.boot_id == now.boot_id
    is_other = birth.fingerprint != now.fingerprint or same_marks(birth.marks, now.marks) is False
    if is_other and not is_same_boot:
        return "belongs to another machine"
    if not is_ephemeral_jti(birth.jti):
        return ""
    if was_removed:
        return "has left or was removed"
    if has_volumes:
        return ""
    if not is_same_boot:
        return "is from an earlier boot"
    return "" if birth.jti == now.jti else "was created with another token"
