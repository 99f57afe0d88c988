"""Restores applications from their backups, and recovers those of a lost node."""
