"""Decides how the replicas of a workload change to a new version."""
