"""Reads the files of a deployment on this machine, and uploads what they name."""
