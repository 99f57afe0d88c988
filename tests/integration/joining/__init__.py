"""Tokens, discovery, pairing, and what strangers can reach."""
