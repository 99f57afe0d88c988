"""Runs the release's workflow on this machine, without the steps that publish."""
