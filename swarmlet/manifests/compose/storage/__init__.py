"""Turns the mounts and volumes of a Compose file into volumes, files and folders."""
