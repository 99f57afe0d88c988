"""Workloads that are containers, their images, and the engines that run them."""
