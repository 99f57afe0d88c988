"""Pickling keeps none of the program's objects alive."""

import weakref

from swarmlet.client.functions.pickler import Notes
from swarmlet.client.functions.pickling import arguments_of, function_of


class Stateless:
    def method(self) -> None: ...


def test_an_object_is_freed_once_its_call_is_pickled() -> None:
    value, notes = Stateless(), Notes()
    reference = weakref.ref(value)
    function, arguments = function_of(value.method, notes), arguments_of("a call", [value], {}, notes)
    del value
    assert reference() is None
    assert min(function.pickled.size, arguments.pickled().size) > 0
