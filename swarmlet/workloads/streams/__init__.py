"""Serves the streams that the coordinator opens to replicas and volumes."""
