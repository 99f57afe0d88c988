"""Decides what happens to each replica of this node. Pure."""
