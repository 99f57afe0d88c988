"""Compose files, with Docker Compose as the oracle."""
