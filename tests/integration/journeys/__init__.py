"""Features in combination on real clusters, judged from outside. CONTRIBUTING.md explains them."""
