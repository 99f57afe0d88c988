"""A whole cluster on virtual time, used through its command line, and a model of what its app should do."""
