"""Accepts HTTP connections, authenticates their senders and writes answers. Knows no route."""
