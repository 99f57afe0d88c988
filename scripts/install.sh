#!/usr/bin/env bash
# install.sh [ARCHITECTURE...]: what `make install` runs. Installs stratoswarm and swarmlet from this checkout, without
# Docker, together with the agents that the coordinator hands out: one for this machine's architecture, and one for each
# that is named (x86_64, arm64) or was installed before. It builds as the calling user, and uses sudo only to install.
#
#   PREFIX                where bin/ and lib/swarmlet/ go (/usr/local)
#   PYTHON                the Python to use (/usr/bin/python3 if that will do, else python3)
#   SWARMLET_SIGNING_KEY  the key that signs the agents, as for `make programs`
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf 'install: %s\n' "$1"; }
fail() { printf 'install: %s\n  nothing was installed\n  next: %s\n' "$1" "$2" >&2; exit 2; }
has() { command -v "$1" >/dev/null; }

prefix=${PREFIX:-/usr/local}
prefix=$(realpath -ms "${prefix/#\~/$HOME}")
venv=$prefix/lib/swarmlet agents=$prefix/lib/swarmlet/share/swarmlet/agents
declare -A platforms=([x86_64]=manylinux_2_28_x86_64 [arm64]=manylinux_2_28_aarch64 [armv7]=manylinux_2_31_armv7l)
declare -A targets=([x86_64]=x86_64-unknown-linux-gnu [arm64]=aarch64-unknown-linux-gnu)

# Sets native, and wanted to the architectures that get an agent.
choose_architectures() {
  local name
  [ "$(uname -s)" = Linux ] && getconf GNU_LIBC_VERSION &>/dev/null ||
    fail 'this needs Linux with glibc' 'build the programs that need nothing, with Docker:  make programs'
  case $(uname -m)/$(getconf LONG_BIT) in
    x86_64/64) native=x86_64 ;;
    aarch64/64) native=arm64 ;;
    aarch64/32 | armv[78]l/32) native=armv7 ;;
    *) fail "Swarmlet does not run on $(uname -m)" 'use a machine with x86_64, arm64 or armv7' ;;
  esac
  for name in "$@"; do
    case $name in
      here | x86_64 | arm64) ;;
      armv7) fail 'PyPI lacks packages that an agent for armv7 needs' 'build the agent that needs no Python:  make programs' ;;
      *) fail "there is no agent for $name" 'make install PROCESSORS=arm64,  or x86_64, or both in quotes' ;;
    esac
  done
  wanted=()
  for name in x86_64 arm64; do
    if [[ " $native $* " = *" $name "* ]] || [ -e "$agents/swarmlet-$name" ]; then wanted+=("$name"); fi
  done
}

is_new_enough() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; }
has_venv() { "$1" -c 'import ensurepip, venv' 2>/dev/null; }

# These three add to missing, to packages for apt, and to other steps.
check_python() {
  # A service should not depend on a Python in somebody's home.
  if [ "${PYTHON:-python3}" = python3 ] && is_new_enough /usr/bin/python3 && has_venv /usr/bin/python3; then
    PYTHON=/usr/bin/python3
  fi
  export PYTHON=${PYTHON:-python3}
  if ! has "$PYTHON"; then
    missing+=('Python 3.11 or newer') packages+=(python3 python3-venv)
  elif ! is_new_enough "$PYTHON"; then
    missing+=("Python 3.11 or newer (this is $("$PYTHON" -V 2>&1))")
    steps+=('install a newer Python, and name it:  make install PYTHON=/path/to/python3')
  elif ! has_venv "$PYTHON"; then
    missing+=("Python's venv") packages+=(python3-venv)
  fi
}

check_rust() {
  local version minor sysroot name
  version=$(rustc --version 2>/dev/null | cut -d ' ' -f 2) || true
  minor=$(cut -d . -f 2 <<<"$version")
  if [ -z "$version" ] || ! has cargo || [ "$minor" -lt 100 ]; then
    missing+=("Rust 1.100 or newer${version:+ with cargo (this is $version)}")
    if [ -n "${SUDO_USER:-}" ]; then steps+=("if $SUDO_USER has Rust, run  make install  without sudo"); fi
    if has rustup; then
      steps+=('rustup update stable && rustup default stable')
    else
      steps+=('install Rust from https://rustup.rs')
    fi
    return
  fi
  sysroot=$(rustc --print sysroot)
  [ ! -f "$sysroot/lib/rustlib/src/rust/library/Cargo.lock" ] || return 0
  for name in "${wanted[@]}"; do
    [ ! -d "$sysroot/lib/rustlib/${targets[$name]}/lib" ] || continue
    missing+=("Rust's standard library for $name")
    if has rustup; then steps+=("rustup target add ${targets[$name]}"); else packages+=(rust-src); fi
  done
}

check_others() {
  local place=$venv
  has cc || { missing+=('a C compiler') && packages+=(gcc libc6-dev); }
  has openssl || { missing+=(openssl) && packages+=(openssl); }
  if [ "$native" = armv7 ] && ! has python3-config; then missing+=("Python's headers") && packages+=(python3-dev); fi
  until [ -e "$place" ]; do place=$(dirname "$place"); done
  as_root=()
  if [ -w "$place" ] && { [ ! -e "$prefix/bin" ] || [ -w "$prefix/bin" ]; }; then return; fi
  if has sudo; then as_root=(sudo); elif has doas; then as_root=(doas); else
    missing+=("sudo, to write to $prefix")
    steps+=('run it as root, or install for your user:  make install PREFIX=~/.local')
  fi
}

check_requirements() {
  local missing=() packages=() steps=() list next sudo='sudo '
  check_python && check_rust && check_others
  [ ${#missing[@]} -gt 0 ] || return 0
  [ "$(id -u)" != 0 ] || [ -n "${SUDO_USER:-}" ] || sudo=
  [ ${#packages[@]} = 0 ] || steps=("${sudo}apt-get install ${packages[*]}" "${steps[@]}")
  printf -v list '%s, ' "${missing[@]}"
  printf -v next '%s\n        ' "${steps[@]}"
  fail "this machine lacks ${list%, }" "${next%$'\n'*}"
}

# A service may run the one-file programs under these names, and they have their own way to update.
check_commands() {
  local command
  for command in "$prefix"/bin/{stratoswarm,swarmlet}; do
    [ ! -e "$command" ] || [[ $(readlink "$command") = "$venv"[/-]* ]] ||
      fail "$command is another installation of Swarmlet" \
        'update that one (docs/operate/upgrade.md), or remove it first:  sudo stratoswarm down --uninstall'
  done
}

wheel_of() { compgen -G "$PWD/wheels/swarmlet-*-${platforms[$1]}.whl"; }

# Fills $work with the wheels to install and the signed agents.
build() {
  local name public tools=$PWD/build/wheel-tools/bin key=${SWARMLET_SIGNING_KEY:-${XDG_CONFIG_HOME:-$HOME/.config}/swarmlet/signing-key.pem}
  public=$(image/sign.sh "$key")
  if grep -qsx 'key .*' "$agents"/*.sig && ! grep -qx "key $public" "$agents"/*.sig; then
    say "warning: $key did not sign the installed agents, so their nodes will refuse these as updates; SWARMLET_SIGNING_KEY names another key"
  fi
  say 'compiling the native extension, which takes a few minutes the first time'
  scripts/wheel.sh "${platforms[$native]}"
  for name in "${wanted[@]}"; do [ "$name" = "$native" ] || scripts/wheel.sh "${platforms[$name]}"; done
  mkdir "$work/agents"
  "$tools/pip" wheel --quiet --disable-pip-version-check --constraint requirements.lock --wheel-dir "$work/wheels" \
    "$(wheel_of "$native")[coordinator,client]" || fail "pip could not get Swarmlet's dependencies" "$retry"
  for name in "${wanted[@]}"; do
    "$tools/python" wheels/agent/pack.py "$(wheel_of "$name")" "$work/agents/swarmlet-$name" "$public" ||
      fail "the agent for $name could not be packed" "$retry"
    image/sign.sh "$key" "$work/agents/swarmlet-$name" swarmlet "$version" "$name"
  done
}

# Runs as root where that is needed, and without a network.
# shellcheck disable=SC2016
copy='set -eu; umask 022
python=$1 work=$2 prefix=$3 venv=$3/lib/swarmlet
"$python" -m venv --without-pip "$venv"
pip() { "$venv/bin/python" -I "$(echo "$work"/wheels/pip-*.whl)/pip" --isolated install --quiet --no-index \
  --disable-pip-version-check --no-cache-dir --root-user-action ignore --no-deps --force-reinstall "$@"; }
pip "$work"/wheels/*.whl
mkdir -p "$venv/share/swarmlet/agents" "$prefix/bin"
for file in "$work"/agents/*; do [ ! -e "$file" ] || install -m 644 "$file" "$venv/share/swarmlet/agents"; done
for name in stratoswarm swarmlet; do [ -e "$prefix/bin/$name" ] || ln -sfn "$venv/bin/$name" "$prefix/bin/$name"; done
sync'

report() {
  local sudo=${as_root:+${as_root[0]} } list=${wanted[*]}
  say "installed $("$venv/bin/stratoswarm" --version) and swarmlet in $prefix/bin"
  [ -z "$list" ] || say "the coordinator hands out an agent to ${list// / and } devices that have Python 3.11 or newer"
  [[ $list = *arm64* ]] || say 'for a 64-bit Raspberry Pi:  make install PROCESSORS=arm64'
  say 'for a 32-bit one, or a device without Python:  make programs'
  [[ :$PATH: = *":$prefix/bin:"* ]] || say "for the commands in this shell:  export PATH=\"$prefix/bin:\$PATH\""
  if [ -n "$is_update" ]; then
    say "next, if a cluster runs here:  ${sudo}stratoswarm down && ${sudo}stratoswarm up"
    say "then, to update its nodes:  ${sudo}stratoswarm nodes update"
  else
    say "next:  ${sudo}stratoswarm up --at-boot"
  fi
}

choose_architectures "$@"
check_requirements
check_commands
version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml | head -n 1)
retry='check the network and the messages above, then run  make install  again'
is_update=$([ ! -e "$venv/bin/stratoswarm" ] || echo yes)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
build
say "installing into $venv${as_root:+, with ${as_root[0]}}"
"${as_root[@]}" sh -c "$copy" install "$(command -v "$PYTHON")" "$work" "$prefix"
report
