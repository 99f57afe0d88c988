"""Manages the volumes, scratch directories and writable layers of containers."""
