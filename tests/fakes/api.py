"""The client's routes over a transport that a test replaces."""

from swarmlet.client.api import Api


class FakeApi(Api):
    """Has no coordinator: a subclass answers in ``get``, ``change``, ``stream`` or ``join``."""

    context = ""

    def __init__(self) -> None:
        pass
