"""States the limits of fields, and has the kinds of strings that many parts of a workload share."""

from functools import partial
from typing import Annotated, Any, Final

from msgspec import Meta


def limits(**rules: Any) -> partial[Meta]:
    """Return the limits of a field, which only requests have to keep: stored values outlive their limits.

    ``manifests/body.py`` checks them, and makes error messages and a table of the manual from them.

    Args:
        rules: The arguments of :class:`msgspec.Meta`; ``flag``, the option that sets the field; ``takes``,
            the accepted values in words, where the bounds alone say too little; ``private``, which keeps
            the value out of errors.
    """
    words = {name: rules.pop(name) for name in ("flag", "takes", "private") if name in rules}
    return partial(Meta, extra=words, **rules)


#: A whole workload has to fit into 58 KiB; a script or a chain of certificates may be nearly all of it.
_MOST_TEXT: Final = 56 * 1024

Text = Annotated[
    str,
    limits(
        max_length=_MOST_TEXT,
        takes=f"a string of at most {_MOST_TEXT} characters (put longer content into a file on the node)",
        private=True,
    ),
]
PathFromRoot = Annotated[
    str, limits(max_length=1024, pattern=r"\A/", takes="a path that begins with /, at most 1024 characters")
]
Variable = Annotated[str, limits(min_length=1, max_length=255)]
User = Annotated[
    str | None,
    limits(
        max_length=65,
        pattern=r"\A[A-Za-z0-9_][A-Za-z0-9_.-]{0,31}(:[A-Za-z0-9_][A-Za-z0-9_.-]{0,31})?\Z",
        takes="a user name or id from the image, or user and group such as 1000:1000",
    ),
]
