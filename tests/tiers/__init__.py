"""Decides which tests each ``make`` target runs, and runs them. CONTRIBUTING.md describes the tiers."""
