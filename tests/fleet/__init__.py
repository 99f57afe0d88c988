"""Python on a fleet, as users have it: ``make proof ONLY=python``."""
