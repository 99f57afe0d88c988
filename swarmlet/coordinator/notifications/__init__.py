"""Tells receivers of each problem once, and once more when it is over."""
