"""Which failed downloads are repeated, and when."""

import pytest

from swarmlet.clock import SystemClock
from swarmlet.errors import Code, error
from swarmlet.workloads.containers.images.wasted_downloads import MORE_BYTES, PAUSE_S, Waste, WastedDownloads
from swarmlet.workloads.driver_protocol import NotYetError


def refuse(detail):
    return error(Code.IMAGE_NOT_FOUND, image="web", detail=detail)


def test_only_space_helps_an_image_that_does_not_fit():
    waste = Waste(refuse("write /x: no space left on device"), 0, (5, 5))
    assert not waste.may_pass(100 * PAUSE_S, (MORE_BYTES, 0))
    assert waste.may_pass(1, (0, 5 + MORE_BYTES))


def test_only_time_helps_an_image_that_arrives_damaged():
    waste = Waste(refuse("filesystem layer verification failed"), 0, (5,))
    assert not waste.may_pass(PAUSE_S - 1, (10 * MORE_BYTES,))
    assert waste.may_pass(PAUSE_S, (0,))


@pytest.mark.parametrize(("detail", "downloads"), [("connection reset", 3), ("failed to register layer", 1)])
async def test_a_download_that_the_line_broke_is_repeated(detail, downloads):
    wasted, begun = WastedDownloads(SystemClock()), []

    async def download():
        async with wasted.guard("web", ()):
            begun.append(True)
            raise NotYetError(refuse(detail))

    for _ in range(3):
        with pytest.raises(NotYetError, match=detail):
            await download()
    assert len(begun) == downloads
