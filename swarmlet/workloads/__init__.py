"""Runs the assignments of this node as processes or containers, and stores them in a journal.

``lifecycle/machine.py``, ``lifecycle/reconcile.py`` and ``limits.py`` decide, ``reconciler.py`` carries out.
The agent talks to ``supervisor.py``, which loads all that with the first work.
The packages ``containers`` and ``processes`` are the two ways to run a workload. ``persistence`` stores what
outlives the agent.
"""
