"""Make the last part of ``docs/guides/kubectl.md`` from the tables of the mapping."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.object_reader import Effect, Row

_HEAD = "## What each kind and field becomes\n"
_WORDS = {
    Effect.KEPT: "",
    Effect.WARNED: "ignored with a warning: ",
    Effect.REFUSED: "**refused**: ",
    Effect.SILENT: "accepted",
}


def page(text: str) -> str:
    """Return the page with the tables of today; the text before them is written by hand."""
    controllers = (pair for table in tables.CONTROLLERS.values() for pair in table.items())
    parts = {
        "kind": ((kind, known.row) for kind, known in tables.KINDS.items()),
        "`spec` of a workload": controllers,
        "`spec` of a pod": tables.POD.items(),
        "container": tables.CONTAINER.items(),
        "probe": tables.PROBE.items(),
        "entry of `volumeMounts`": tables.MOUNT.items(),
        "`securityContext`": tables.SECURITY.items(),
        "volume": (*tables.VOLUMES.items(), ("nfs", tables.OTHER_VOLUME), ("csi", tables.OTHER_VOLUME)),
        "`spec` of a Service": tables.SERVICE.items(),
        "`spec` of an Ingress": tables.INGRESS.items(),
        "`backend` of an Ingress": tables.INGRESS_BACKEND.items(),
    }
    lines = [
        "Made from `swarmlet/manifests/kubernetes/tables.py` by `make docs`, with the fields of a",
        "[deploy file](../reference/deploying.md#the-file). Other kinds, fields and volumes are refused.",
    ]
    for title, rows in parts.items():
        lines += ["", f"| {title} | here |", "|---|---|", *_lines(rows)]
    return text.partition(_HEAD)[0] + _HEAD + "\n".join(lines) + "\n"


def _lines(rows: Iterable[tuple[str, Row]]) -> Iterator[str]:
    """Yield one line for all names that are handled alike."""
    names: defaultdict[Row, dict[str, None]] = defaultdict(dict)
    for name, row in rows:
        names[row][f"`{name}`"] = None
    for row in sorted(names, key=lambda row: list(_WORDS).index(row.effect)):
        unless = f", unless {' or '.join(f'`{value}`' for value in row.holds)}" if row.holds else ""
        yield f"| {', '.join(names[row])}{unless} | {_WORDS[row.effect]}{' '.join(row.text.split())} |"
