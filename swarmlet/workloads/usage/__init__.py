"""Measures and limits the memory and the disk that replicas use."""
