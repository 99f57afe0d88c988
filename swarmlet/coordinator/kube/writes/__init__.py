"""Creates, replaces, patches and deletes objects of Kubernetes, with their workloads."""
