"""Swarmlet: join any device to a StratoSwarm cluster and run work on it.

ARCHITECTURE.md has the tree of this package, and three ways through it.
"""

__version__ = "0.5.0"
