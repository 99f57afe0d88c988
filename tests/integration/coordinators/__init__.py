"""Several coordinators, and restores of the cluster."""
