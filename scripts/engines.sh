#!/usr/bin/env bash
# Runs a command on today's container engines, whatever this machine has. It needs root, apt and Debian's keyring.
#   scripts/engines.sh .venv/bin/python -m pytest -q tests/integration/containers/test_pulls.py
#   scripts/engines.sh bash                      a shell in which `docker` is Docker 28 or newer with the containerd image store
#   scripts/engines.sh --podman bash             Podman 5 at /run/podman/podman.sock, and no Docker
#   scripts/engines.sh --suite trixie --classic bash      what Debian 13 has: Docker 26 with the classic store, Podman 5.4
#   scripts/engines.sh --suite bookworm --classic bash    what Debian 12 has: Docker 20.10, Podman 4.3
#   scripts/engines.sh --image NAME COMMAND      first copies an image from the machine's Docker, if that has it
#
# The engines are unpacked from Debian's packages into /var/cache/swarmlet-engines (or ENGINES_CACHE); remove that to get newer ones.
# The command has processes, mounts, a /run and a network of its own, which leads nowhere. There the engine has its usual socket
# and starts empty, and it ends with the command. So runs do not meet each other or the machine's engine.
# `docker`, `docker-compose`, `dockerd` and `podman` on the command's PATH are the unpacked ones, also for tests that start an engine.
set -euo pipefail

fail() { printf 'engines: %s\n  next: %s\n' "$1" "$2" >&2; exit 2; }

cache=${ENGINES_CACHE:-/var/cache/swarmlet-engines}
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
packages=(docker.io docker-cli docker-buildx docker-compose containerd runc iptables nftables
  podman catatonit netavark aardvark-dns passt)

# Unpacks the packages of suite $1, and all that they depend on, into $2.
unpack() {
  local work=$2.draft package
  [ -r "$keyring" ] || fail "$keyring is missing" 'apt-get install debian-archive-keyring'
  rm -rf "$work"
  mkdir -p "$work"/{lists/partial,archives/partial,none,root}
  : >"$work/status"
  echo "deb [signed-by=$keyring] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} $1 main" >"$work/sources.list"
  # Of the machine's settings only those for fetching are taken, such as its proxy: its hooks would change the machine.
  (umask 077 && apt-config dump Acquire | grep -v '^Acquire::IndexTargets' >"$work/apt.conf")
  cat >>"$work/apt.conf" <<END
Dir::Etc { Parts "$work/none"; SourceList "$work/sources.list"; SourceParts "$work/none"; PreferencesParts "$work/none"; };
Dir::State "$work"; Dir::State::status "$work/status"; Dir::Cache "$work";
Acquire::Retries "3"; APT::Install-Recommends "false"; APT::Sandbox::User "root";
END
  printf 'engines: fetching the packages of Debian %s\n' "$1" >&2
  { APT_CONFIG=$work/apt.conf apt-get -qq update --error-on=any &&
    APT_CONFIG=$work/apt.conf apt-get -qq install --download-only "${packages[@]}"; } >&2 ||
    fail "the packages of Debian $1 cannot be fetched" 'try again, or name another mirror in DEBIAN_MIRROR'
  for package in "$work"/archives/*.deb; do dpkg-deb -x "$package" "$work/root"; done
  touch "$work/root/usr/lib/swarmlet-engines"
  mv "$work/root" "$2"
  rm -rf "$work"
}

# Gives this namespace a /run, an address with a default route, and empty directories where engines keep their data.
furnish() {
  local directory
  mount --make-rshared / # with the engines' namespace alone, which must see what the command mounts
  mkdir "$run/cgroup"
  mount --rbind /sys/fs/cgroup "$run/cgroup"
  mount --make-rprivate "$run/cgroup"
  mount -t sysfs sysfs /sys # or it lists the machine's interfaces
  mount --rbind "$run/cgroup" /sys/fs/cgroup
  umount --recursive "$run/cgroup"
  mount -t tmpfs -o mode=755 run /run
  mkdir -m 1777 /run/lock
  echo 'nameserver 127.0.0.1' >"$run/resolv.conf" # refuses at once
  directory=$(realpath -m /etc/resolv.conf)
  [ -e "$directory" ] || install -D /dev/null "$directory"
  mount --bind "$run/resolv.conf" "$directory"
  ip link set lo up
  ip link add eth0 type veth peer name nowhere
  ip link set nowhere up
  ip link set eth0 up
  ip address add 192.0.2.2/24 dev eth0
  ip route add default via 192.0.2.1
  for directory in /var/lib/{docker,containerd,containers} /etc/{docker,containers}; do
    mkdir -p "$directory" "$run$directory"
    mount --bind "$run$directory" "$directory"
  done
}

# Puts the programs on PATH. They need their own libraries, so they run in a namespace whose /usr has the packages laid over it.
# ENGINES_USR names that /usr, for a test that starts an engine in a namespace of its own.
install_programs() {
  local program
  export ENGINES_USR=/run/engines/usr
  mkdir -p "$ENGINES_USR" /run/engines/{bin,client}
  mount -t overlay -o "lowerdir=$root/usr:/usr" engines "$ENGINES_USR"
  unshare --mount --propagation slave sh -c "mount --bind $ENGINES_USR /usr; touch /run/engines/ready; exec sleep infinity" &
  until [ -e /run/engines/ready ]; do kill -0 $!; sleep 0.02; done
  for program in usr/bin/docker usr/bin/docker-compose usr/sbin/dockerd usr/bin/podman; do
    cat >"/run/engines/bin/${program##*/}" <<END
#!/bin/sh
[ ! -e /usr/lib/swarmlet-engines ] || exec /$program "\$@"
exec nsenter --target $! --mount env --chdir "\$PWD" /$program "\$@"
END
  done
  chmod 755 /run/engines/bin/*
  export PATH=/run/engines/bin:$PATH DOCKER_CONFIG=/run/engines/client
  unset DOCKER_HOST DOCKER_CONTEXT CONTAINER_HOST
  cp -a "$root/etc/containers/." /etc/containers
  # Podman's defaults want systemd, cgroup v2, and limits that not every machine may give.
  cat >/etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
runtime = "runc"
END
}

# Starts the engine, and fails unless it is what was asked for. TEST_ENGINE tells the tests what they must find.
start_engine() {
  local socket=/run/docker.sock store='' version least
  if [ "$engine" = podman ]; then
    socket=/run/podman/podman.sock
    mkdir /run/podman
    setsid podman system service --time 0 "unix://$socket" &>"$run/log" </dev/null &
  else
    echo "{\"features\": {\"containerd-snapshotter\": $containerd}}" >"$run/daemon.json"
    setsid dockerd --config-file "$run/daemon.json" &>"$run/log" </dev/null &
  fi
  client=(docker --host "unix://$socket")
  until version=$("${client[@]}" version --format '{{.Server.Version}}' 2>/dev/null); do
    { kill -0 $! 2>/dev/null && [ "$SECONDS" -lt 120 ]; } || fail "$engine does not start: $(tail -n 20 "$run/log")" "remove $root and try again"
    sleep 0.1
  done
  [[ $("${client[@]}" info --format '{{.DriverStatus}}') != *io.containerd.snapshotter* ]] || store=' with the containerd image store'
  if [ "$engine" = podman ]; then least=5; elif [ "$containerd" = true ]; then least=28; else least=0; fi
  [ "${version%%.*}" -ge "$least" ] || fail "Debian $suite has $engine $version, not $least or newer" 'add --classic, or leave --suite out'
  [ "$least" != 28 ] || [ -n "$store" ] || fail "docker $version does not use the containerd image store" "remove $root and try again"
  [ "$least" != 28 ] || [[ $(podman --version) != *' version '[0-4].* ]] || fail "Debian $suite has no Podman 5" 'leave --suite out'
  printf 'engines: %s %s%s\n' "$engine" "$version" "$store" >&2
  export TEST_ENGINE="$engine $version"
}

# With cgroup v1 a frozen process cannot die, so a paused container of a killed engine would keep this script from ending.
thaw() {
  local group
  { cat /proc/[0-9]*/cgroup 2>/dev/null || true; } | sed -n 's|^[0-9]*:freezer:\(/..*\)|\1|p' | sort -u | while read -r group; do
    echo THAWED 2>/dev/null >"/sys/fs/cgroup/freezer$group/freezer.state" || true
  done
}

# Runs the command, as the first process of the namespaces.
inside() {
  local code=0 image
  furnish
  install_programs
  start_engine
  for image in "$run"/image-*.tar; do
    [ ! -e "$image" ] || "${client[@]}" load --quiet --input "$image" >&2
  done
  "$@" || code=$?
  # The kernel would end the containers too, but leave their control groups.
  "${client[@]}" ps --quiet 2>/dev/null | timeout 60 xargs -r "${client[@]}" rm --force &>/dev/null || true
  thaw
  exit "$code"
}

words=("$@")
engine=docker suite=sid containerd=true images=()
while [ $# -gt 0 ]; do
  case $1 in
    --podman) engine=podman ;;
    --classic) containerd=false ;;
    --suite) suite=${2:?--suite needs the name of a Debian} && shift ;;
    --image) images+=("${2:?--image needs the name of an image}") && shift ;;
    -*) fail "$1 is no option" "head -n 12 $0" ;;
    *) break ;;
  esac
  shift
done
[ $# -gt 0 ] || fail 'no command was given' "$0 bash"
[ "$(id -u)" = 0 ] || fail 'an engine needs root' "sudo $0 ${words[*]}"
# There the client is part of docker.io, and has no buildx.
[ "$suite" != bookworm ] || packages=(docker.io "${packages[@]:3}")
root=$cache/$suite-$(cksum <<<"${packages[*]}" | cut -d ' ' -f 1)
if [ $$ = 1 ] && [ -n "${ENGINES_RUN:-}" ]; then
  run=$ENGINES_RUN
  inside "$@"
fi

mkdir -p "$cache"
(
  flock 9
  [ -d "$root" ] || unpack "$suite" "$root"
) 9>"$cache/$suite.lock"
run=$(mktemp -d "$cache/run-XXXXXX")
chmod 755 "$run"
trap 'rm -rf --one-file-system "$run"' EXIT
for number in "${!images[@]}"; do
  ! docker image inspect "${images[number]}" &>/dev/null || docker save --output "$run/image-$number.tar" "${images[number]}"
done
ENGINES_RUN=$run setpriv --pdeathsig KILL unshare --pid --fork --kill-child --mount-proc --net "$BASH" "$0" "${words[@]}"
