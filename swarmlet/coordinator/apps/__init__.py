"""The records of apps and their instances, and the rules by which they change. Pure."""
