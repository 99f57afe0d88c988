"""The handlers of routes, by noun: each reads its request, and calls an operation of ``control/``."""
