"""Converts Compose files to deploy files, and lists what is not kept. Pure."""
