"""The operations of a cluster, which the admin API, kubectl and background loops call."""
