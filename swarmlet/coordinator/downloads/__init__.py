"""Hands out the agent over HTTPS on the cluster's port, to devices that have nothing yet."""
