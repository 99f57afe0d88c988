"""An agent on its machine: start, disks, clocks, connection and gossip."""
