#!/usr/bin/env bash
# A lab of Debian 13 machines with systemd, for trying Swarmlet by hand as a user would. It needs root. LAB names the lab.
#   lab.sh up                          creates the lab's internet
#   lab.sh add NAME [--behind ROUTER] [--small] [--disk 20G]
#                                      adds a machine with a public address, or behind a NAT router that is created on first use.
#                                      It has Docker, Compose, Python 3.13, git and tmux; with --small, none of these.
#   lab.sh ls                          lists the machines and their addresses
#   lab.sh sh NAME [COMMAND]           runs a shell command, or the script on stdin, as the user ana, who may use sudo
#   lab.sh off NAME / on NAME          cuts the power, which loses what is not on disk yet / starts the machine
#   lab.sh wipe NAME                   replaces the disk with a newly installed one, and starts the machine
#   lab.sh unplug NAME / plug NAME     drops all of the machine's traffic / stops doing so
#   lab.sh dns DOMAIN ADDRESS          points a domain at an address
#   lab.sh down                        removes the lab
#
# All machines share /share, which is /var/lib/swarmlet-lab/$LAB/share here. The lab's network leads nowhere. Its internet has
# a read-only mirror of Debian, PyPI and conda-forge, Pebble in place of Let's Encrypt, and one open registry as both docker.io
# and registry.example.com, with debian:13, Caddy and restic. The machines share this kernel, so they are no security boundary.
set -euo pipefail

fail() { printf 'lab: %s\n' "$1" >&2; exit 2; }
check_name() { [[ $1 =~ ^[a-z][a-z0-9-]{0,12}$ ]] || fail "'$1' is not a name of up to 13 lowercase letters, digits and dashes"; }

here=$(dirname "$(realpath "$0")")
cache=/var/cache/swarmlet-lab
check_name "${LAB:=lab}"
lab=/var/lib/swarmlet-lab/$LAB
public=192.88.99 # no longer in use on the internet, yet programs treat it as public

netns() { echo "lab.$LAB.$1"; }
next_number() { flock "$lab/count" sh -c 'echo >>"$0"; wc -l <"$0"' "$lab/count"; }

choose() {
  check_name "${1:-}"
  name=$1 machine=$lab/machines/$1
  [ -d "$machine" ] || fail "there is no machine $name"
}

add_switch() {
  ip netns add "$(netns "$1")"
  ip -n "$(netns "$1")" link add switch up type bridge
}

# connect NAME SWITCH ADDRESS
connect() {
  ip -n "$(netns "$2")" link add "v-$1" up master switch type veth \
    peer name eth0 address "02$(md5sum <<<"$1" | head -c 10 | sed 's/../:&/g')" netns "$(netns "$1")"
  printf '%s\n' 'link set lo up' 'link set eth0 up' "address add $3/24 dev eth0" "route add default via ${3%.*}.1" |
    ip -n "$(netns "$1")" -batch -
}

add_router() {
  local number
  number=$(next_number)
  add_switch "$1"
  connect "$1" world "$public.$number"
  ip -n "$(netns "$1")" address add "192.168.$number.1/24" dev switch
  ip netns exec "$(netns "$1")" sysctl -qw net.ipv4.ip_forward=1
  ip netns exec "$(netns "$1")" nft 'table ip nat { chain out { type nat hook postrouting priority 100; oif eth0 masquerade; }; }'
  echo "192.168.$number" >"$lab/routers/$1"
}

install_system() {
  local root=$machine/root
  rm -f "$machine/disk"
  mke2fs -qt ext4 -E lazy_journal_init=1 "$machine/disk" "$(<"$machine/size")" >/dev/null
  mount -o loop,noinit_itable "$machine/disk" "$root"
  tar -C "$machine/system" --exclude './usr/*' --exclude './var/lib/apt/lists/*' -c . | tar -C "$root" --numeric-owner -x
  mkdir -p "$root"/{share,.usr/upper,.usr/work}
  echo "$name" >"$root/etc/hostname"
  printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" >"$root/etc/hosts"
  echo "nameserver $public.1" >"$root/etc/resolv.conf"
  tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
  if [ -e "$lab/acme.crt" ]; then
    install -D -m 644 "$lab/acme.crt" "$root/.usr/upper/local/share/ca-certificates/acme.crt"
    cat "$lab/acme.crt" >>"$root/etc/ssl/certs/ca-certificates.crt"
  fi
  umount "$root"
}

# Prints the process ID of the machine's systemd, and fails if the machine is off.
init_of() { ! flock -n "$machine/power" true && pgrep --parent "$(<"$machine/pid")"; }

as_root() {
  local init
  init=$(init_of) || fail "$name is off"
  nsenter --target "$init" --all env -i PATH=/usr/sbin:/usr/bin "$@"
}

power_on() {
  ! init_of >/dev/null || return 0
  power_off
  ip netns add "$(netns "$name")"
  connect "$name" "$(<"$machine/switch")" "$(<"$machine/address")"
  setsid --fork "$here/boot.sh" "$machine" "$(netns "$name")" "$lab/share" </dev/null &>"$machine/log"
  for _ in {1..120}; do
    sleep 0.5
    ! (as_root systemctl is-active --quiet systemd-user-sessions) 2>/dev/null || return 0
  done
  fail "$name does not start: $(<"$machine/log")"
}

power_off() {
  local init
  ip -n "$(netns "$(<"$machine/switch")")" link delete "v-$name" 2>/dev/null || true
  if init=$(init_of); then
    # EXT4_IOC_SHUTDOWN without flushing the journal. Only a lab's disk has the folder .usr.
    python3 -c 'import fcntl, os, sys; fcntl.ioctl(os.open(sys.argv[1], 0), 0x8004587D, (2).to_bytes(4, sys.byteorder))' "/proc/$init/root/.usr"
    kill -KILL "$init"
    find /sys/fs/cgroup -path "*/$(netns "$name")/*" -name freezer.state -exec sh -c 'echo THAWED >"$0"' {} \; 2>/dev/null || true
    tail --pid "$(<"$machine/pid")" --sleep-interval 0.1 --follow /dev/null
  fi
  ip netns delete "$(netns "$name")" 2>/dev/null || true
  find /sys/fs/cgroup -depth -type d \( -name "$(netns "$name")" -o -path "*/$(netns "$name")/*" \) -delete 2>/dev/null || true
}

add() {
  local system=full switch=world size=20G subnet=$public
  check_name "${1:-}"
  name=$1 machine=$lab/machines/$1
  [ ! -e "$machine" ] && [ ! -e "/run/netns/$(netns "$name")" ] || fail "the name $name is taken"
  [ "$name" != internet ] || system=internet
  while shift && [ $# -gt 0 ]; do
    case $1 in
      --small) system=small ;;
      --behind) switch=${2:-} && shift ;;
      --disk) size=${2:-} && shift ;;
      *) fail "$1 is not an option" ;;
    esac
  done
  if [ "$switch" != world ]; then
    check_name "$switch"
    [ -e "$lab/routers/$switch" ] || add_router "$switch"
    subnet=$(<"$lab/routers/$switch")
  fi
  mkdir -p "$machine/root"
  ln -s "$cache/$system" "$machine/system"
  echo "$switch" >"$machine/switch"
  echo "$size" >"$machine/size"
  echo "$subnet.$(next_number)" >"$machine/address"
  install_system
  power_on
  echo "$name $(<"$machine/address")"
}

up() {
  [ ! -e "$lab" ] || fail "the lab $LAB exists already"
  mkdir -p "$cache"
  flock "$cache" "$here/build.sh" "$cache"
  mkdir -p "$lab"/{routers,share/.internet}
  chmod 1777 "$lab/share"
  setsid --fork python3 "$here/mirror.py" "$lab/share/.internet/mirror.sock" </dev/null &>"$lab/mirror.log"
  add_switch world
  add internet
  tar -C "$cache" -c tls images | as_root tar -C /srv -x
  as_root bash -s "$public.1" <"$here/internet.sh"
  as_root curl -fsS --retry 20 --retry-connrefused https://acme-v02.api.letsencrypt.org:15000/roots/0 >"$lab/acme.crt"
}

down() {
  local path
  shopt -s nullglob
  for path in "$lab"/machines/*; do choose "${path##*/}" && power_off; done
  for path in "/run/netns/$(netns '')"*; do ip netns delete "${path##*/}"; done
  rm -rf --one-file-system "$lab" # the mirror exits when its socket is gone
}

command=${1:-help}
shift || true
[[ $command = @(up|help|--help) ]] || [ -d "$lab" ] || fail "there is no lab $LAB; create it with  $0 up"
case $command in
  up | add | down) "$command" "$@" ;;
  ls)
    for machine in "$lab"/machines/*; do
      echo "${machine##*/} $(<"$machine/address") $(<"$machine/switch") $(init_of >/dev/null && echo on || echo off)"
    done
    ;;
  sh)
    choose "$@" && shift
    as_root systemd-run --quiet --pipe --wait --collect --expand-environment=no --uid ana --property KillMode=process \
      --property IgnoreSIGPIPE=no --property EnvironmentFile=/etc/environment --setenv LANG=C.UTF-8 --working-directory /home/ana \
      bash -lc "${*:-$(cat)}" </dev/null 2>&1 | cat
    ;;
  on | off) choose "$@" && "power_$command" ;;
  wipe) choose "$@" && power_off && install_system && power_on ;;
  unplug) choose "$@" && ip -n "$(netns "$(<"$machine/switch")")" link set "v-$name" nomaster ;;
  plug) choose "$@" && ip -n "$(netns "$(<"$machine/switch")")" link set "v-$name" master switch ;;
  dns)
    [[ "$*" =~ ^[a-z0-9][a-z0-9.-]*\ [0-9.]+$ ]] || fail 'dns needs a domain and an address'
    choose internet
    as_root sh -c "echo $2 $1 >/srv/names/$1 && systemctl kill --signal HUP dns"
    ;;
  *) sed -n '2,/^set /s/^# \?//p' "$0" ;;
esac
