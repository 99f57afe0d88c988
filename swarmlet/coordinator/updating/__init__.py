"""Updates of Swarmlet itself: of the agents by waves, and of this coordinator."""
