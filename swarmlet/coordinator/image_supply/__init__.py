"""Gets images to nodes with the fewest bytes: makes deltas, and fetches images from registries for nodes."""
