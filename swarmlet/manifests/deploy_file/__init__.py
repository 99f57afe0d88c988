"""Converts deploy files to workloads. Pure."""
