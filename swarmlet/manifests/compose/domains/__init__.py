"""Gives the services of a Compose file their domains, also from labels for other proxies. Pure."""
