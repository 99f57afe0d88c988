"""Keeps the proxy of domains configured, and watches its certificates. Loaded once a cluster has one."""
