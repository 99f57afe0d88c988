"""Buffers and reads the output of replicas."""
