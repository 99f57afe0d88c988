"""The command line as people use it: ``up``, logins, the tutorial and error messages."""
