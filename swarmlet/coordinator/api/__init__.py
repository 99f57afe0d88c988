"""The admin API: the table of routes and their roles, their handlers, and the ports that serve them."""
