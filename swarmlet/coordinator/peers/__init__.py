"""The protocol between the coordinators of one cluster, at the port for other machines."""
