"""A read that the reader of restricted users does not know is an internal error for them."""

from __future__ import annotations

import re
from pathlib import Path

from swarmlet import coordinator
from swarmlet.coordinator.control.access import scopes

#: Reads that no restricted user reaches: the route refuses them, or the operation checks for a scope first.
UNREACHED = {
    "dismissals.dismissals", "objects.has_any", "queries.audit_of_users", "queries.node", "queries.secrets",
    "queries.token", "queries.tokens", "receivers.notices", "receivers.receivers",
    "queries.last_secret_version",
}  # fmt: skip


def test_each_read_of_an_operation_is_answered_for_restricted_users_or_never_reached() -> None:
    source = "".join(file.read_text() for file in Path(coordinator.__file__).parent.rglob("*.py"))
    reads = {*re.findall(r"context\.reader\.read\(\s*(?!query, \*given)([\w.]+)", source)}
    answered = {f"{one.__module__.rpartition('.')[2]}.{one.__name__}" for one in scopes._EMPTY}
    assert reads - answered - {"backup_records.folders"} == UNREACHED
