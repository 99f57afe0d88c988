"""The base class that ``image/lean.py`` gives classes in place of ``typing.NamedTuple``.

``typing`` compiles a constructor and every annotation while a module loads, and makes all methods anew for
each class: an eighth of the time of an agent's start. Here the constructor was compiled with the module.
"""

from _collections import _tuplegetter


class Base(tuple):
    """A tuple whose subclass has annotations of its fields, and a ``__new__`` without their defaults."""

    __slots__ = ()

    def __init_subclass__(cls):
        if Base not in cls.__bases__:
            return
        own = vars(cls)
        cls._fields = cls.__match_args__ = tuple(cls.__annotations__)
        cls._field_defaults = {name: own[name] for name in cls._fields if name in own}
        cls.__new__.__defaults__ = tuple(cls._field_defaults.values())
        for index, name in enumerate(cls._fields):
            setattr(cls, name, _tuplegetter(index, None))

    @classmethod
    def _make(cls, values):
        made = tuple.__new__(cls, values)
        if len(made) != len(cls._fields):
            raise TypeError(f"{cls.__name__} has {len(cls._fields)} fields, not {len(made)}")
        return made

    def _replace(self, /, **changes):
        made = tuple.__new__(type(self), map(changes.pop, self._fields, self))
        if changes:
            raise TypeError(f"{type(self).__name__} has no field {', '.join(changes)}")
        return made

    __replace__ = _replace

    def _asdict(self):
        return dict(zip(self._fields, self, strict=True))

    def __repr__(self):
        fields = ", ".join(f"{name}={value!r}" for name, value in self._asdict().items())
        return f"{type(self).__name__}({fields})"

    def __getnewargs__(self):
        return tuple(self)
