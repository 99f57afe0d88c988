"""The life of a fleet, in the world of ``app_life``."""
