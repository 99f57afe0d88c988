#!/usr/bin/env bash
# All Python tests, those with real programs first: they take longest, and wait more than they compute, so there are two
# workers a core and one more. They share the machine then, and one may miss a deadline: what failed is tried again by
# itself, and named. What fails twice fails.
set -uo pipefail
cd "$(dirname "$0")/.."

# Each worker would compile every test anew: once is enough, and its results are kept.
unset PYTHONDONTWRITEBYTECODE
# Sets of texts keep their order from run to run, so that a seed alone decides a simulation.
export PYTHONHASHSEED=0
pytest() { .venv/bin/python -m pytest -q "$@"; }
[ -d tests/__pycache__ ] || pytest --collect-only "$@" >/dev/null

pytest --cache-clear --numprocesses "$((2 * $(nproc) + 1))" --dist loadfile --no-loadscope-reorder "$@"
code=$?
[ "$code" = 1 ] && [ -e .pytest_cache/v/cache/lastfailed ] || exit "$code"
printf '\ntests: what failed is tried again, one after the other\n'
pytest --last-failed "$@"
