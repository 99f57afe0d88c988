"""Updates of the programs themselves: signed files in the data directory, their trial, and the way back."""
