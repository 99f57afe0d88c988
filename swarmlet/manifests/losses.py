"""A warning about a place in a file, with its row in the table of warnings. Pure."""

from __future__ import annotations

from swarmlet.manifests.document import Fault
from swarmlet.model.warning_classes import Chosen, Row, WarningText


class Loss(Fault):
    """A notice about a value; ``--without`` accepts it by ``key``, or else by the key that has it."""

    row: Row
    key: str

    def move(self, path: str) -> Loss:
        """Return the same notice about another path."""
        return classify(self.row, Fault(self.line, path, self.text), self.key)

    def spell_out(self, name: str, separator: str, *, is_chosen: bool) -> WarningText:
        """Return the warning with its place in the file ``name``.

        Raises:
            SwarmletError: ``SWL-400``: its row needs an option, and the user has not chosen it.
        """
        text = f"{self.place(name)}{separator}{self.text}"
        return (
            self.row.note(text, is_chosen=is_chosen) if isinstance(self.row, Chosen) else self.row.note(text)
        )


def classify(row: Row, notice: Fault, key: str = "") -> Loss:
    """Return a notice with its row in the table of warnings."""
    loss = Loss(*notice)
    loss.row, loss.key = row, key
    return loss
