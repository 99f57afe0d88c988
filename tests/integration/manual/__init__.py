"""The examples of the manual, on real clusters."""
