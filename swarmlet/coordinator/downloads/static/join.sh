#!/bin/sh
# Makes this device a node of a StratoSwarm cluster: downloads the cluster's agent, checks it, and lets it
# install itself and join. This file only defines functions, so a part of it does nothing. The line that
# "stratoswarm cluster create-join-token" prints adds the call, once the whole file has arrived:
#
#   join_cluster HOST:PORT TOKEN [OPTION of "swarmlet join"]...
#
# The token stays in this shell, and reaches the agent through a pipe.

join_cluster() {
  unset token # a variable of this name from the environment would be exported
  cluster=$1 token=$2
  shift 2
  choose_file
  choose_tools
  directory=
  trap '[ -z "$directory" ] || rm -rf "$directory"' EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  choose_directory
  file=$directory/swarmlet
  say "downloading swarmlet $version for $processor from $cluster ($((size / 1000)) kB)"
  download </dev/null
  check_file
  choose_user </dev/null
  printf '%s\n' "$token" | $as_root "$file" join --at-boot --token-file - --cluster "$cluster" "$@" && {
    rm -rf "$directory"
    sync 2>/dev/null # or a power cut right now would bring the download back
    exit 0
  }
  status=$?
  say "this device was not set up: swarmlet $version ended with exit code $status"
  exit "$status"
}

say() {
  printf '%s\n' "$1" >&2
}

# fail WHAT NEXT [EXIT_CODE]
fail() {
  printf 'error: %s\n  nothing was installed, and the token is not used up\n  next: %s\n' "$1" "$2" >&2
  exit "${3:-1}"
}

has() {
  command -v "$1" >/dev/null 2>&1
}

# Sets processor, version, size and sha256.
choose_file() {
  [ "$(uname -s)" = Linux ] || fail "the agent runs on Linux, and this is $(uname -s)" \
    "run the line in a virtual machine, or use a container: create-join-token --output docker"
  machine=$(uname -m)
  case $machine in
  x86_64) processor=x86_64 ;;
  aarch64 | arm64)
    processor=arm64
    # The 32-bit Raspberry Pi OS has a 64-bit kernel on newer boards.
    if is_32_bit && find_agent armv7; then processor=armv7; fi
    ;;
  armv7l | armv8l) processor=armv7 ;;
  armv6*) fail "there is no agent for ARMv6 (Raspberry Pi 1, Zero and Zero W)" \
    "use a device with ARMv7 or newer, such as a Raspberry Pi 2 or Zero 2 W" ;;
  *) fail "there is no agent for the processor $machine" "use a device with x86_64, arm64 or armv7" ;;
  esac
  find_agent "$processor" || fail "the cluster has no agent for this device's architecture, $processor" \
    "$(how_to_add_agent), then make a new join command"
}

how_to_add_agent() {
  downloads='@DOWNLOADS@'
  if [ -n "$downloads" ]; then
    echo "put swarmlet-$processor and its .sig from $downloads beside the coordinator's other agents"
  elif [ "$processor" = armv7 ]; then
    echo "in Swarmlet's source folder on the coordinator, run  sudo make programs  and" \
      " sudo dist/programs/stratoswarm up --at-boot"
  else
    echo "in Swarmlet's source folder on the coordinator, run  make install PROCESSORS=$processor"
  fi
}

# find_agent PROCESSOR: sets version, size and sha256, if the cluster has an agent for it.
find_agent() {
  case $1 in
  # @AGENTS@
  *) return 1 ;;
  esac
}

# Asks about the system's programs, and not about its kernel. The fifth byte of a 32-bit program is 1.
is_32_bit() {
  if has getconf; then
    [ "$(getconf LONG_BIT 2>/dev/null)" = 32 ]
  else
    od -An -j4 -N1 -tu1 /bin/sh 2>/dev/null | grep -q 1
  fi
}

choose_tools() {
  has curl || has wget || fail "this device has neither curl nor wget" "install one of them"
  has sha256sum || has openssl || fail "this device has neither sha256sum nor openssl to check the agent" \
    "install one of them"
}

# Sets directory to a new one that has room for the file and lets it run.
choose_directory() {
  refused=
  for place in ${TMPDIR:+"$TMPDIR"} /tmp /var/tmp ${HOME:+"$HOME"} /dev/shm /run; do
    if ! directory=$(mktemp -d "$place/swarmlet-join.XXXXXX" 2>/dev/null); then
      why="cannot be written"
    elif ! has_room; then
      why="is full"
    elif ! runs_programs 2>/dev/null; then
      why="is mounted noexec"
    else
      return
    fi
    [ -z "$directory" ] || rm -rf "$directory"
    refused="${refused:+$refused, }$place $why"
  done
  fail "there is no place for the agent's $((size / 1000)) kB: $refused" \
    "free some space, or name another directory before you run the line: export TMPDIR=DIRECTORY"
}

has_room() {
  free_kib=$(df -Pk "$directory" 2>/dev/null | { read -r _ && read -r _ _ _ free _ && echo "$free"; })
  case $free_kib in
  '' | *[!0-9]*) return 0 ;; # unknown: the download will tell
  *) [ "$free_kib" -gt $((size / 1024 + 64)) ] ;;
  esac
}

runs_programs() {
  echo '#!/bin/sh' >"$directory/probe" && chmod 700 "$directory/probe" && "$directory/probe"
}

# Fetches the file, and goes on where it stopped for as long as tries bring something.
download() {
  : >"$file"
  have=0 fruitless=0
  while :; do
    fetch_rest
    status=$? before=$have
    have=$(($(wc -c <"$file")))
    [ "$have" -lt "$size" ] || return 0
    case $status in
    22) fail "the cluster no longer hands out this agent" "run the line again" ;;
    23) fail "the agent cannot be written to $directory" "free some space, then run the line again" ;;
    90) fail "$cluster now has another key than the cluster" "find out who answers at that address" ;;
    esac
    [ "$have" -eq "$before" ] || fruitless=0
    fruitless=$((fruitless + 1))
    [ "$fruitless" -le 20 ] || fail "$cluster sends nothing more after $have of $size bytes" \
      "check the network and the coordinator, then run the line again" 3
    say "the download stopped at $((have * 100 / size)) %; it goes on in $fruitless s"
    sleep "$fruitless"
  done
}

# The agent connects without a proxy, and so does this. wget cannot tell who answers: check_file decides.
fetch_rest() (
  url=https://$cluster/swarmlet-$processor
  ulimit -f $((size / 512 + 1))
  if has curl; then
    if [ -t 2 ]; then progress=-#; else progress=-sS; fi
    exec curl -fgk "$progress" --pinnedpubkey '@PIN@' --noproxy '*' \
      --connect-timeout 30 --speed-limit 1 --speed-time 90 -C "$have" "$url" >>"$file"
  fi
  unset http_proxy https_proxy
  # Some builds of BusyBox have no time limit, and crash when they are given one.
  if wget --help 2>&1 | grep -q -e '-T'; then set -- -T 90; fi
  exec wget -qc -t 1 "$@" --no-check-certificate -O "$file" "$url"
)

check_file() {
  if has sha256sum; then found=$(sha256sum <"$file"); else found=$(openssl dgst -sha256 -r <"$file"); fi
  if [ "$have" -ne "$size" ] || [ "${found%% *}" != "$sha256" ]; then
    fail "the download is not the cluster's agent: it was altered on the way, or replaced meanwhile" \
      "run the line again"
  fi
  chmod 700 "$file"
}

# Sets as_root to the command that makes root; it is empty for root, and for a user who cannot become root.
choose_user() {
  as_root=
  [ "$(id -u)" -ne 0 ] || return 0
  for as_root in sudo doas; do
    has $as_root || continue
    $as_root -n true 2>/dev/null && return
    (: </dev/tty) 2>/dev/null || continue
    say "$as_root asks for your password to install the agent for the whole device"
    $as_root true && return
  done
  as_root=
  say "without root, the agent is installed for the user $(id -un) only"
}
