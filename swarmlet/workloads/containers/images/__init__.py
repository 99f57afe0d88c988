"""Fetches, inspects and derives the images of containers."""
