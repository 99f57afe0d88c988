"""Finds the packages and own modules that a Python program needs, and sends them to the nodes."""
