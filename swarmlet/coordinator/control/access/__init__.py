"""Decides who may use which operation, and which names.

``roles.py`` compares a sender with the role in a row of ``api/routes.py`` or ``kube/routes.py``. For users of
a part of the cluster, ``name_checks.py`` checks the names in a request, and ``scopes.py`` hides all else.
"""
