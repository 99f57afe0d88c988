"""The table of Compose keys agrees with the code that converts them."""

from swarmlet.manifests.compose.service import Service
from swarmlet.manifests.compose.service_keys import KEYS


def test_each_key_is_converted_in_one_way_and_each_method_has_its_key() -> None:
    assert [key for key in KEYS.values() if bool(key.to) + bool(key.method) + key.silent > 1] == []
    methods = {name for name in dir(Service) if name.startswith("_on_")}
    assert {key.method for key in KEYS.values() if key.method} == methods
