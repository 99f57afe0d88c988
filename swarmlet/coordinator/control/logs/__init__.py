"""Streams the output of workloads and agents."""
