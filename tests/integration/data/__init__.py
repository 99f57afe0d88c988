"""Volumes, and their backups, restores and moves."""
