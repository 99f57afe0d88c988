"""Keeps the outputs of ended tasks, and sends them. Loaded on nodes that have any."""
