"""Gives each folder or file that services mount one spelling of its path. Pure.

A volume is named after its path, so the spelling under which an application has a volume already stays.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from swarmlet.manifests.compose.storage.mounts import Mount, Paths, normal_path
from swarmlet.manifests.document import Value
from swarmlet.manifests.files import PathKind
from swarmlet.manifests.values import parts_of, text_of
from swarmlet.model.volume_paths import name_of, unique_name


def bound_path(volume: Value) -> str:
    """Return the folder that ``driver_opts`` bind to a volume; empty if there is none."""
    options = parts_of(parts_of(volume).get("driver_opts"))
    is_bound = not {"bind", "rbind"}.isdisjoint(map(str.strip, text_of(options.get("o")).split(",")))
    device = text_of(options.get("device"))
    return normal_path(device) if is_bound and device else ""


def in_one_spelling(
    mounts: Mapping[str, Sequence[Mount]],
    volumes: Mapping[str, Value],
    paths: Paths,
    app: str,
    is_fixed: Callable[[str], bool],
) -> dict[str, list[Mount]]:
    """Return the mounts of each service, with the same source for all paths that lead to the same place.

    Paths for which ``is_fixed`` is true stay as they are written.
    """
    bound = {
        name: path
        for name, volume in volumes.items()
        if (path := bound_path(volume)) and not paths.has_volume(app, name_of(name))
    }
    as_paths = {
        name: [
            one._replace(source=bound[one.source], is_path=True) if one.source in bound else one
            for one in own
        ]
        for name, own in mounts.items()
    }
    places: dict[str, list[Mount]] = {}
    for mount in (
        mount for own in as_paths.values() for mount in own if mount.is_path and not is_fixed(mount.source)
    ):
        places.setdefault(paths.real(mount.source), []).append(mount)
    sources = {
        mount.source: _source(mount, alike, paths, app) for alike in places.values() for mount in alike
    }
    return {
        name: [mount._replace(source=sources.get(mount.source, mount.source)) for mount in own]
        for name, own in as_paths.items()
    }


def _source(mount: Mount, alike: Sequence[Mount], paths: Paths, app: str) -> str:
    """Return the spelling for a mount; ``alike`` has all mounts of the file that lead to its place."""
    written = [other.source for other in alike]
    lent = [one.source for one in alike if not one.is_beside and paths.lent(app, paths.whole(one.source))]
    if mount.source in lent:
        return mount.source
    known = [mount.source, *written, *paths.spellings(mount.source)]
    with_volume = [
        source
        for source in known
        if any(paths.has_volume(app, name(source)) for name in (name_of, unique_name))
    ]
    # A path from the root that is not here may mean a folder of another device.
    usable = written if paths.kind(mount.source) is PathKind.MISSING else (*written, *known)
    beside = [source for source in usable if not source.startswith(("/", "~"))]
    return (*with_volume, *lent, *beside, *written)[0]
