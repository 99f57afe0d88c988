"""Backs up, restores and moves the volumes of applications (ADR 39)."""
