"""Reads and writes the streams of running replicas: logs, commands and copied files."""
