"""Prepares the agent's device profile, user and data directory, and checks whether files last there."""
