"""Turns views into tables and texts, for the commands of ``stratoswarm``."""
