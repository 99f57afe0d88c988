"""Decides which volumes at the top of a Compose file are mounted from outside the app. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.keys import is_external
from swarmlet.manifests.compose.storage.mounts import Paths
from swarmlet.manifests.document import Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import parts_of, text_of
from swarmlet.model.names import few
from swarmlet.model.volume_paths import name_of
from swarmlet.model.warning_classes import Chosen, Harmless

#: Most volumes that one notice names.
_NAMED: Final = 5


class Consent(NamedTuple):
    """What the user has said: whether the app is ``privileged``, and the words of ``--without``."""

    privileged: bool = False
    without: Collection[str] = ()


def find_foreign(
    volumes: Mapping[str, Value], paths: Paths, app: str, consent: Consent, lost: list[Loss]
) -> dict[str, dict[str, str]]:
    """Return the fields of each volume that the engine mounts from elsewhere, by its key in the file.

    All others are volumes of the application; ``lost`` gets those of them that were meant otherwise.
    """
    foreign = {}
    for key, volume in volumes.items():
        parts, is_kept = parts_of(volume), paths.has_volume(app, name_of(key))
        options = {name: text_of(one) for name, one in parts_of(parts.get("driver_opts")).items()}
        source = options.get("device", "").rpartition("@")[2].lstrip(":")
        if is_external(volume):
            if is_kept or paths.adopts:
                continue
            if consent.privileged and "external" not in consent.without:
                name = parts.get("name") or parts_of(parts["external"]).get("name")
                foreign[key] = {"name": text_of(name) or key}
            else:
                lost.append(Difference.EXTERNAL_VOLUME.at(volume, key="external"))
        elif text_of(parts.get("driver")) not in {"", "local"}:
            lost.append(Difference.VOLUME_DRIVER.at(parts["driver"], key="driver"))
        elif options and not (source and (options.get("type") or is_kept)):
            lost.append(Difference.VOLUME_DRIVER.at(parts["driver_opts"], key="driver_opts"))
        elif options and consent.privileged and not (is_kept or "driver_opts" in consent.without):
            mount = {"type": options["type"], "device": options["device"], "options": options.get("o", "")}
            foreign[key] = {"name": f"{name_of(app)}_{name_of(key)}".lstrip("_"), **mount}
        elif options:
            row = Difference.HIDDEN_BY_SHARE if is_kept else Difference.SHARE
            lost.append(row.at(volume, source, key="driver_opts"))
    return foreign


def unshared(volumes: Iterable[Value], paths: Paths, app: str) -> Iterator[Loss]:
    """Yield one notice for the volumes whose fixed ``name`` another application may have too.

    The cluster does not know such names. One with the project's name in it is seldom meant for others.
    """
    own = (parts_of(volume) for volume in volumes if not is_external(volume))
    names = [parts["name"] for parts in own if "name" in parts]
    taken = paths.volumes_of_others(app) if names else set()
    meant = [
        name
        for name in names
        if (own_name := name_of(text_of(name))) in taken or (taken and _words(app) not in _words(own_name))
    ]
    if meant:
        ours = {name_of(text_of(name)) for name in meant}
        misses_data = any(name in taken and not paths.has_volume(app, name) for name in ours)
        yield classify(
            Chosen.WITHOUT if misses_data else Harmless.ADVICE,
            meant[0].fault(
                f"does not share {few([*map(text_of, meant)], _NAMED)} with other apps, because each app has "
                "separate volumes. To share files, combine the services into one Compose file with  include"
            ),
            "volumes",
        )


def _words(name: str) -> str:
    return re.sub(r"[._-]+", " ", f"-{name}-")
