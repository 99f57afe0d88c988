"""Makes the machine start the agent or the cluster at boot, and takes that away again."""
