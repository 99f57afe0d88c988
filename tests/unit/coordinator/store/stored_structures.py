"""Prints the structures that the version which runs this file stores in its database, as JSON.

The file runs with released versions too, so it imports nothing of the tests.
"""

import json

import msgspec
from msgspec import inspect

from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.model.rollout import Rollout

_INNER_TYPES = ("types", "item_types", "item_type", "key_type", "value_type")


def list_structures(*roots: object) -> dict[str, str]:
    """Return the form of each struct, field and enumerated value in some types, by the names of ``ADDED``.

    The fields of a struct keep their order.
    """
    found: dict[str, str] = {}

    def describe(kind: inspect.Type) -> str:
        match kind:
            case inspect.Metadata():
                return describe(kind.type)
            case inspect.StructType(cls=struct):
                if (name := struct.__name__) not in found:
                    found[name] = f"{kind.tag} {kind.array_like} {struct.__struct_config__.omit_defaults}"
                    for field in kind.fields:
                        default = "" if field.default is msgspec.NODEFAULT else f" = {field.default!r:.40}"
                        found[f"{name}.{field.encode_name}"] = (
                            describe(field.type) + default.split("(", maxsplit=1)[0]
                        )
                return name
            case inspect.EnumType(cls=values):
                found.update({f"{values.__name__}={one.value}": "" for one in values})
                return values.__name__
            case inspect.LiteralType():
                return repr(kind.values)
        parts = (getattr(kind, name, ()) for name in _INNER_TYPES)
        inner = (describe(one) for part in parts for one in (part if isinstance(part, tuple) else (part,)))
        return f"{type(kind).__name__}[{', '.join(inner)}]"

    for root in roots:
        describe(inspect.type_info(root))
    return found


STORED = (AnyCommand, Result, Rollout)

if __name__ == "__main__":
    print(json.dumps(list_structures(*STORED)))
