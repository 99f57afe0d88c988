"""Copies directory trees between machines, for backups, restores and moves of volumes (ADR 39).

Nodes, the coordinator and the command line share this code. All of it blocks, on a disk or a socket.
"""
