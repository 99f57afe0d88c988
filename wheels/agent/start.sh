#!/bin/sh
# The Swarmlet agent for a device's own Python. A zip archive with the agent and its dependencies follows this
# script, and its __main__.py installs them. Nothing here may read standard input, which carries the join token.
version=@VERSION@ machine=@MACHINE@ oldest=@OLDEST@ newest=@NEWEST@

problems='' packages=''
problem() { problems="${problems:+$problems; }$1"; }
# answers CODE: whether the Python in $python runs this code without an error.
answers() { "$python" -I -c "$1" </dev/null >/dev/null 2>&1; }

# For an update: the first word of the installed agent's command. That agent reports the last line of an error.
installed=${SWARMLET_INSTALLED%%'
'*}
case $installed in
'' | */bin/python3) ;;
*) # a node that needs no Python must not stop working when its owner removes Python
  echo 'this agent needs Python, and the node has the one that needs nothing: build its update with  make programs' >&2
  exit 1
  ;;
esac

# The system's own comes first: a service must not depend on the Python in somebody's home. An update may run
# without that user's PATH, so it also tries the Python of the installed agent.
find_python() {
  for python in /usr/bin/python3 python3 $(seq -f python3.%g "$newest" -1 "$oldest") ${installed:+"$installed"}; do
    answers "import sys; sys.exit(not (3, $oldest) <= sys.version_info[:2] <= (3, $newest))" && return
  done
  return 1
}

if ! find_python; then
  if found=$(python3 -V 2>&1 </dev/null); then
    problem "it has $found, and needs 3.$oldest to 3.$newest"
  else
    problem "it has no Python, and needs 3.$oldest to 3.$newest" && packages=python3
  fi
elif ! answers 'import asyncio, ssl, venv, zipfile, zlib'; then
  problem 'its Python lacks a part of the standard library' && packages=python3
elif ! answers "import os, sys; sys.exit(os.uname().machine != '$machine' or sys.maxsize < 2**32)"; then
  problem "its Python is not a 64-bit program for $machine"
fi
glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null)
case $glibc in
'') problem 'it has no glibc, and needs 2.28 or newer' && packages= ;;
'glibc 2.'[0-9] | 'glibc 2.1'[0-9] | 'glibc 2.2'[0-7]) problem "it has $glibc, and needs 2.28 or newer" && packages= ;;
esac

if [ -n "$problems" ] && [ -n "$installed" ]; then
  printf 'this agent cannot run on the device (%s): build one that needs nothing with  make programs\n' "$problems" >&2
  exit 1
elif [ -n "$problems" ]; then
  next="build the agent that needs nothing: in Swarmlet's source folder on the coordinator, run"
  next="$next  sudo make programs  and  sudo dist/programs/stratoswarm up --at-boot,  then make a new join command"
  [ -z "$packages" ] || next="sudo apt-get install $packages  and run the join command again; or $next"
  printf 'error: swarmlet %s cannot run on this device: %s\n' "$version" "$problems" >&2
  printf '  nothing was installed, and the token is not used up\n  next: %s\n' "$next" >&2
  exit 1
fi
exec "$python" -I -B "$0" "$@"
