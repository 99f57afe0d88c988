"""Turns the records of the cluster into objects of Kubernetes."""
