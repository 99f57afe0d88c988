"""Handles the members of the cluster: their connections, leases, assignments and reports."""
