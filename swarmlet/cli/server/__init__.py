"""The commands of ``stratoswarm`` that act on this machine: they start, stop and restore its coordinator."""
