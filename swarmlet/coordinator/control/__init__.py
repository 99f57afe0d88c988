"""The operations of a cluster, one file for each noun; the admin API, kubectl and background loops call them.

An operation takes a ``Context`` and typed arguments, and knows nothing of HTTP. To add one, write it here,
give it a row with its role in ``api/routes.py``.
"""
