"""Grants replicas devices, folders, graphics processors, secrets and volumes."""
