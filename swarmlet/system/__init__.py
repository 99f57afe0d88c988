"""Reads and changes this machine: its files, users, ports and installation. Knows no settings."""
