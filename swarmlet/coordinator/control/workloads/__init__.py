"""Submits, stops, scales, shows and enters single workloads."""
