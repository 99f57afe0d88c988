"""Compares a deployment with the cluster, and applies the difference."""
