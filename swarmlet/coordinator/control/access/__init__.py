"""Decides who may use which operation, and which names."""
