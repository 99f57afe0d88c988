"""Service addresses and published ports on this node (ADR 43). Loaded when the node first needs them."""
