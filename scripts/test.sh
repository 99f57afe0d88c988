#!/usr/bin/env bash
# All Python tests, those with real programs first: they take longest, and wait more than they compute, so there are two
# workers a core and one more. They share the machine then, and one may miss a deadline: what failed is tried again by
# itself, and named. What fails twice fails, and is named with its reason in the last lines.
#
# Tests of containers take the engines of this machine. With ENGINES=debian they take those of scripts/engines.sh, or fail:
# all run on today's Docker and Podman, and a few again on those of Debian 12.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

# Each worker would compile every test anew: once is enough, and its results are kept.
unset PYTHONDONTWRITEBYTECODE
# Sets of texts keep their order from run to run, so that a seed alone decides a simulation.
export PYTHONHASHSEED=0
pytest() { .venv/bin/python -m pytest -q "$@"; }

# What differs between engines: the stores of images, and the life of a container.
on_old_engines=(tests/integration/{containers/test_{docker_workloads,own_engines,fetching,pulls},compose/test_adopting}.py)

# The runs that this one starts add to its file.
if [ -z "${FAILED_TWICE:-}" ]; then
  FAILED_TWICE=$(mktemp)
  export FAILED_TWICE
  trap '[ ! -s "$FAILED_TWICE" ] || { printf "\ntests: these failed twice\n"; cat "$FAILED_TWICE"; }; rm -f "$FAILED_TWICE"' EXIT
fi

case ${ENGINES:-} in
  '') ;;
  debian)
    export ENGINES=
    files=$(pytest --collect-only -m engine) || { echo "$files"; exit 2; }
    mapfile -t files < <(sed -n 's/::.*//p' <<<"$files" | awk '!seen[$0]++')
    mapfile -t images < <(docker image ls --format '{{.Repository}}:{{.Tag}}' 'stratoswarm/*:latest*' | sed 'i --image')
    code=0
    # Containers compute more than they wait: with more workers Podman takes 20 seconds to start one.
    few=$(($(nproc) + 1))
    WORKERS=$few scripts/engines.sh "${images[@]}" scripts/test.sh -m engine "${files[@]}" "$@" || code=1
    WORKERS=$few scripts/engines.sh --suite bookworm --classic scripts/test.sh -m engine "${on_old_engines[@]}" "$@" || code=1
    scripts/test.sh -m 'not engine' "$@" || code=1
    exit "$code"
    ;;
  *) echo "tests: ENGINES is debian or empty, not $ENGINES" >&2 && exit 2 ;;
esac

[ -d tests/__pycache__ ] || pytest --collect-only "$@" >/dev/null

pytest --cache-clear --numprocesses "${WORKERS:-$((2 * $(nproc) + 1))}" --dist loadfile --no-loadscope-reorder "$@"
code=$?
[ "$code" = 1 ] && [ -e .pytest_cache/v/cache/lastfailed ] || exit "$code"
printf '\ntests: what failed is tried again, one after the other\n'
COLUMNS=600 pytest --last-failed "$@" | awk '{ print; fflush() } /^(FAILED|ERROR) tests/ { print >>ENVIRON["FAILED_TWICE"] }'
