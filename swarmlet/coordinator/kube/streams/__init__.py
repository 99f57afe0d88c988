"""Streams between kubectl and replicas: output, commands and ports, by WebSocket or SPDY."""
