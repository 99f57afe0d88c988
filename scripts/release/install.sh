#!/bin/sh
# Installs Swarmlet @VERSION@, and starts a cluster with this machine as its first node:
#
#   curl -fsSL @DOWNLOADS@/install.sh | sh
#   curl -fsSL @DOWNLOADS@/install.sh | sh -s -- --no-node   # any option of "stratoswarm up"
#   curl -fsSL @DOWNLOADS@/install.sh | sh -s -- --client    # only the command, for a cluster elsewhere
#
# Everything is inside one pair of braces, so a script that was cut off does nothing.
{
  version=@VERSION@ downloads=@DOWNLOADS@

  fail() {
    printf 'error: %s\n  nothing was installed\n  next: %s\n' "$1" "$2" >&2
    exit 1
  }

  has() { command -v "$1" >/dev/null 2>&1; }

  choose_architecture() {
    # For all users, or sudo would not find the command. Debian 12's pipx has no --global.
    pipx='sudo env PIPX_HOME=/opt/pipx PIPX_BIN_DIR=/usr/local/bin pipx'
    by_pip="sudo apt-get install pipx && $pipx install 'swarmlet[coordinator]==$version'"
    [ "$(uname -s)" = Linux ] || fail "this installer is for Linux, and this is $(uname -s)" \
      "pipx install swarmlet==$version  gives you the command, for a cluster on another machine"
    case $(uname -m) in
    x86_64) architecture=x86_64 ;;
    aarch64 | arm64) architecture=arm64 ;;
    armv7l | armv8l) fail "there is no one-file coordinator for 32-bit ARM" "$by_pip" ;;
    *) fail "Swarmlet does not run on $(uname -m)" "use a machine with x86_64, arm64 or armv7" ;;
    esac
  }

  # check_tools TOOL...: names everything that is missing at once.
  check_tools() {
    missing='' packages=''
    for tool in "$@"; do
      has "$tool" && continue
      missing="${missing:+$missing, }$tool"
      if [ "$tool" = sha256sum ]; then packages="$packages coreutils"; else packages="$packages $tool"; fi
    done
    [ -z "$missing" ] || fail "this machine lacks $missing" "sudo apt-get install$packages"
  }

  # download NAME: fetches a file of the release into $directory, and checks it.
  download() {
    case $1 in
    # @FILES@
    *) fail "this release has no $1" "see $downloads" ;;
    esac
    echo "downloading $1 ($((size / 1000000)) MB)" >&2
    curl -fsSL --retry 3 --connect-timeout 30 --speed-limit 1 --speed-time 90 --max-filesize "$size" \
      -o "$directory/$1" "$downloads/$1" </dev/null ||
      fail "$downloads/$1 could not be downloaded completely" "check the network, and run the command again"
    found=$(sha256sum <"$directory/$1")
    [ "${found%% *}" = "$sha256" ] ||
      fail "the download is not $1 of this release: it was cut off or altered" "run the command again"
  }

  install_client() {
    if [ "$(id -u)" = 0 ]; then folder=/usr/local/bin; else folder=$HOME/.local/bin; fi
    folder=${SWARMLET_BIN_DIR:-$folder}
    [ ! -L "$folder/stratoswarm" ] ||
      fail "$folder/stratoswarm belongs to a cluster on this machine" "to update that:  stratoswarm cluster update"
    check_tools curl sha256sum
    download "stratoswarm-$architecture"
    { mkdir -p "$folder" && install -m 755 "$directory/stratoswarm-$architecture" "$folder/stratoswarm"; } ||
      fail "$folder cannot be written" "name another folder:  export SWARMLET_BIN_DIR=FOLDER"
    echo "installed stratoswarm $version in $folder; next:  stratoswarm login INVITATION" >&2
    case :$PATH: in *:"$folder":*) ;; *) echo "for the command in this shell:  export PATH=\"$folder:\$PATH\"" >&2 ;; esac
  }

  install_cluster() {
    check_tools curl sha256sum tar gzip
    download "stratoswarm-$version-$architecture.tar.gz"
    tar -xzf "$directory"/*.tar.gz -C "$directory" ||
      fail "the archive cannot be unpacked in $directory" "free some space, or name another folder:  export TMPDIR=FOLDER"
    as_root=
    if [ "$(id -u)" != 0 ]; then
      if has sudo; then as_root=sudo; elif has doas; then as_root=doas; fi
    fi
    [ -x "$directory/stratoswarm-$version/stratoswarm" ] ||
      fail "programs cannot run from $directory" "name a folder that is not mounted noexec:  export TMPDIR=FOLDER"
    $as_root "$directory/stratoswarm-$version/stratoswarm" up --at-boot "$@" </dev/null
  }

  choose_architecture
  directory=$(mktemp -d) || fail "no temporary folder can be made" "export TMPDIR=FOLDER"
  trap 'rm -rf "$directory"' EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
  if [ "${1:-}" = --client ]; then install_client; else install_cluster "$@"; fi
  exit
}
