"""Released versions and their stored data, beside the current one."""
