"""Where this build is published. The release workflow fills in both values (``scripts/release/stamp.py``).

In any other build they are empty, and no message may name a package or an image in a public registry:
whoever registered that name would get root on every device that follows the advice.
"""

from __future__ import annotations

from swarmlet import __version__

#: The URL of the folder with the files of this release.
DOWNLOADS = ""
#: The repository of the agent's image, without a tag.
REPOSITORY = ""
#: The name that ``make image`` gives the agent's image. No registry can answer for it.
LOCAL_IMAGE = "localhost/swarmlet:latest"


def is_published() -> bool:
    """Return whether this very version is on PyPI and in a container registry."""
    return bool(DOWNLOADS)


def image() -> str:
    """Return the name of the agent's image for this version."""
    return f"{REPOSITORY}:{__version__}" if is_published() else LOCAL_IMAGE


def requirement(extra: str = "") -> str:
    """Return what to give pip for this version; for an unpublished build that is the current directory."""
    extras = f"[{extra}]" if extra else ""
    return f"swarmlet{extras}=={__version__}" if is_published() else f".{extras}"
