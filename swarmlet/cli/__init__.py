"""The two programs: ``swarmlet`` on the device, ``stratoswarm`` for the cluster."""

from swarmlet import imports as _imports

# The first would load all of ``inspect``, for what Python 3.11 has itself; few commands use the others.
with (
    _imports.without("typing_extensions"),
    _imports.deferred("msgspec.inspect", "msgspec.toml", "msgspec.yaml", "textwrap"),
):
    import msgspec as _msgspec  # noqa: F401
