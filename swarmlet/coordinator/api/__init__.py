"""The admin API: the table of routes, their handlers, and the two ports that serve them."""
