"""kubectl, Helm and Kubernetes manifests."""
