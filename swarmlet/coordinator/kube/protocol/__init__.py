"""The formats of the API of Kubernetes: paths, selectors, patches, protobuf and OpenAPI. Pure."""
