"""Budgets for counts that repeat where times do not: calls, system calls, modules."""
