"""Runs and judges the health checks of replicas."""
