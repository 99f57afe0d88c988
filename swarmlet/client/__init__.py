"""Uses a cluster from Python; the command line is built on it."""
