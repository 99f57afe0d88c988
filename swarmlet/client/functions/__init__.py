"""Runs the functions of a Python program on the nodes (``docs/guides/functions.md``)."""
