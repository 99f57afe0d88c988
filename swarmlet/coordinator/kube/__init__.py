"""The API of Kubernetes as one more view of the cluster; imported with the first request for it."""
