"""Converts objects of Kubernetes to workloads, for ``stratoswarm deploy`` and for kubectl. Pure."""
