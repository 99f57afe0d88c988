"""Finds the nodes that fit a workload, with one judgement for all equal nodes. Pure."""
