"""Finds what is wrong in a cluster, and groups it by cause. Pure."""
