"""Stores pushed images, and lets nodes fetch the images of workloads."""
