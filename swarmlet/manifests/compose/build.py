"""From ``build`` of a Compose file to the options of ``docker build``. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.document import Value
from swarmlet.manifests.values import items_of, pairs_of, parts_of, text_of, truth_of

#: Keys with one value, and keys with several, by the option for each.
_ONE: Final = {"network": "--network", "shm_size": "--shm-size", "target": "--target"}
_SEVERAL: Final = {"additional_contexts": "--build-context", "args": "--build-arg", "labels": "--label"}
#: Keys that change nothing here: caches, notes about the build, further names.
_SILENT: Final = frozenset({"cache_from", "cache_to", "provenance", "pull", "sbom", "tags"})


class Build(NamedTuple):
    """How an image is built.

    Attributes:
        where: The place in the Compose file.
        context: A folder, relative to the project's, or an address.
        options: Options of ``docker build``.
        dockerfile: A path, relative to the context.
        inline: The content of the Dockerfile, if the Compose file has it.
        platforms: The only platforms to build for; without them those of the nodes.
        image: The name that the service gives its image, if it has both ``build`` and ``image``.
    """

    where: Value
    context: str
    options: tuple[str, ...] = ()
    dockerfile: str = ""
    inline: str = ""
    platforms: tuple[str, ...] = ()
    image: str = ""

    @property
    def recipe(self) -> tuple[object, ...]:
        """What builds that give the same image have in common."""
        context = posixpath.normpath(self.context)
        return context, self.options, self.dockerfile or "Dockerfile", self.inline, self.platforms


def build_of(value: Value, variables: Mapping[str, str], lose: Callable[[Value], None]) -> Build:
    """Return how ``build`` of a service builds its image.

    Args:
        value: The context alone, or a map.
        variables: What an argument without a value has.
        lose: Gets what is not kept.
    """
    parts = dict(parts_of(value)) or {"context": value}
    taken = {
        name: parts.pop(name, None) for name in ("context", "dockerfile", "dockerfile_inline", "platforms")
    }
    options: list[str] = []
    for name, entry in parts.items():
        if name in _ONE:
            options += [_ONE[name], text_of(entry)]
        elif name in _SEVERAL:
            for key, item in pairs_of(entry):
                text = text_of(item) if item.content is not None else variables.get(key)
                options += [] if text is None else [_SEVERAL[name], f"{key}={text}"]
        elif name == "no_cache" and truth_of(entry):
            options.append("--no-cache")
        elif name not in _SILENT and not name.startswith("x-") and truth_of(entry) is not False:
            lose(entry)
    return Build(
        value,
        text_of(taken["context"]) or ".",
        tuple(options),
        text_of(taken["dockerfile"]),
        text_of(taken["dockerfile_inline"]),
        tuple(map(text_of, items_of(taken["platforms"]))),
    )
