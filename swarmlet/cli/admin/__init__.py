"""The commands of ``stratoswarm`` that ask a coordinator."""
