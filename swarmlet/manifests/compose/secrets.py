"""From the secrets of a Compose file to those of the cluster. Pure.

A secret with a value, from a file or a variable, is kept in the cluster under a name of its application.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.values import items_of, parts_of, text_of, truth_of
from swarmlet.model.digest import sha256_hex
from swarmlet.model.names import is_node_name, to_node_name
from swarmlet.model.spec import CALLED

_INSIDE: Final = "/run/secrets/"


def kept_name(app: str, name: str) -> str:
    """Return the name in the cluster of a secret that belongs to an application, and to no other one."""
    joined = f"{app}.{name}"
    if is_node_name(app) and re.search(CALLED, joined):
        return joined
    digest = sha256_hex(f"{app}\0{name}".encode())[:12]
    return ".".join(filter(None, ((to_node_name(app) or "")[:24], (to_node_name(name) or "")[:24], digest)))


def keep_secrets(secrets: Mapping[str, Value], app: str) -> tuple[dict[str, Value], dict[str, Value]]:
    """Return the secrets at the top of a file as secrets of the cluster, and where their values come from.

    Args:
        secrets: By name; those with a ``file`` or an ``environment`` have their value here.
        app: The application.
    """
    external, sources = dict(secrets), dict[str, Value]()
    for name, secret in secrets.items():
        parts = parts_of(secret)
        if "file" in parts or "environment" in parts:
            kept = kept_name(app, name)
            sources[kept] = secret
            parts = {"external": secret._replace(content="true"), "name": secret._replace(content=kept)}
            external[name] = secret._replace(content=parts)
    return external, sources


def read_mode(value: Value | None) -> int:
    """Return the ``mode`` of a config or secret: octal in quotes or after a zero, and 444 by default."""
    text = text_of(value).removeprefix("0o")
    if value is None or not re.fullmatch(r"[0-9]{1,5}", text):
        return 0o444
    is_octal = (value.quoted or text_of(value).startswith("0")) and {*text}.isdisjoint("89")
    return int(text, 8 if is_octal else 10) & 0o777


def is_private_mode(value: Value | None) -> bool:
    """Return whether the ``mode`` of a config or secret keeps other users from reading it."""
    return not read_mode(value) & 0o004


def secrets_of(
    value: Value,
    top_secrets: Mapping[str, Value],
    faults: list[Fault],
    lose: Callable[[Value, Difference], None],
) -> dict[str, Value]:
    """Return the fields with the secrets that a service means.

    Args:
        value: Its ``secrets``: names, or maps with ``source`` and ``target``.
        top_secrets: The secrets at the top of the file, all of them in the cluster.
        faults: Gets what cannot be, with what to do instead.
        lose: Gets what has no effect.
    """
    secrets, files = dict[str, Value](), dict[str, Value]()
    for entry in items_of(value):
        parts = parts_of(entry)
        name = text_of(entry) or text_of(parts.get("source"))
        top = parts_of(top_secrets.get(name))
        if not truth_of(top.get("external")):
            lacks = (
                f"this secret is not defined; add it to the top-level secrets:  {name}:"
                f" {{file: ./{name}.txt}}"
            )
            faults.append(entry.fault(lacks))
            continue
        secret = text_of(top.get("name")) or name
        secrets[secret] = entry._replace(content=secret)
        files[text_of(parts.get("target")).removeprefix(_INSIDE) or name] = entry._replace(content=secret)
        for key in ("uid", "gid", "mode"):
            if key in parts:
                is_private = key == "mode" and is_private_mode(parts[key])
                lose(parts[key], Difference.SECRET_MODE if is_private else Difference.SECRET_OWNER)
    fields = {"secrets": value._replace(content=list(secrets.values()))}
    if any(file != secret.content for file, secret in files.items()):
        fields["secret_files"] = value._replace(content=files)
    return fields
