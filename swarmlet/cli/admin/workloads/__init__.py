"""The commands of ``stratoswarm`` that start, show, enter and change workloads."""
