"""``create-join-token --card``: prepares a boot partition so that its device joins at the first boot."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

from swarmlet.cli.output import user_data
from swarmlet.errors import Code, SwarmletError, error

USER_DATA: Final = "user-data"
#: The user data as it was before the first merge.
ORIGINAL: Final = "user-data.before-swarmlet"
#: cloud-init reads user data only beside this file.
_META_DATA: Final = "meta-data"
_MOST_BYTES: Final = 1 << 20
_WRITE_CARD: Final = (
    "write Raspberry Pi OS (Debian 13 or newer) or Ubuntu Server with Raspberry Pi Imager, insert the card"
    " again, and name its boot partition, such as /media/$USER/bootfs"
)


class Card:
    """A boot partition with user data. Its methods raise ``SWL-339``, and then leave it unchanged."""

    def __init__(self, path: str) -> None:
        """Read the partition at ``path``, which may also name its user data."""
        given = Path(path).expanduser()
        self.folder = given.parent if given.name == USER_DATA else given
        try:
            (self.folder / _META_DATA).stat()
            with (self.folder / USER_DATA).open("rb") as file:
                self._data = file.read(_MOST_BYTES + 1)
            if len(self._data) > _MOST_BYTES:
                raise ValueError("it is larger than 1 MiB")  # noqa: TRY301 - like its other faults
            self.config = user_data.read_config(self._data)
        except (FileNotFoundError, NotADirectoryError):
            detail = f"it is not a boot partition with the files {USER_DATA} and {_META_DATA}"
            raise self._refuse(detail, _WRITE_CARD) from None
        except OSError as failure:
            raise self._refuse(f"it cannot be read ({failure.strerror})", "check its permissions") from None
        except ValueError as fault:
            hint = "correct that file, or add the commands of  --output cloud-init  to it yourself"
            raise self._refuse(f"the join cannot be added to {USER_DATA}: {fault}", hint) from None

    def write(self, text: str) -> None:
        """Replace the user data, and keep a copy of the owner's."""
        draft, original = self.folder / f"{USER_DATA}.new", self.folder / ORIGINAL
        is_first = user_data.find_token_id(self.config) is None and not original.exists()
        files = {draft: text.encode(), **({original: self._data} if is_first else {})}
        try:
            for path, content in files.items():
                with path.open("wb") as file:
                    file.write(content)
                    file.flush()
                    os.fsync(file.fileno())
            draft.replace(self.folder / USER_DATA)
        except OSError as failure:
            for path in files:
                with contextlib.suppress(OSError):
                    path.unlink()
            hint = "check that the card is not locked or full, and that you may write to it"
            raise self._refuse(f"it cannot be written ({failure.strerror})", hint) from None

    def _refuse(self, detail: str, hint: str) -> SwarmletError:
        return error(Code.CARD_UNUSABLE, path=str(self.folder), detail=detail, hint=hint)
