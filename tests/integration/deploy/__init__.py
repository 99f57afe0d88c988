"""Deploy files, their uploads, and rolling updates."""
