"""Turns the cluster's records into the views that users see."""
