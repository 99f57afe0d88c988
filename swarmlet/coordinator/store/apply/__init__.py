"""Applies commands to the database, deterministically over a connection and a command."""
