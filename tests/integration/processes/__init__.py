"""Workloads that are processes: their sandbox, output, files and health."""
