"""Copies backups off site with restic, which runs as a workload."""
