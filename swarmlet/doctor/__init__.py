"""``swarmlet doctor``: finds common problems of a device, each with its solution.

``fact_collector.py`` collects ``facts.py``, ``checks.py`` judges them. The doctor needs no cluster, no state
and no engine, changes nothing, and raises nothing for missing parts: it reports them.
"""
