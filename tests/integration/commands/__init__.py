"""The command line as people use it: ``up``, logins and error messages."""
