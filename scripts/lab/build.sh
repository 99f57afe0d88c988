#!/usr/bin/env bash
# build.sh DIRECTORY: makes the systems of a lab's machines from Debian 13, and the images of its registry.
set -euo pipefail
cache=$1
here=$(dirname "$(realpath "$0")")
hosts=(pypi.org files.pythonhosted.org conda.anaconda.org registry-1.docker.io registry.example.com acme-v02.api.letsencrypt.org)

add_packages() {
  DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork --root "$draft" --mount-proc \
    apt-get install -qy --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
  rm -f "$draft"/var/cache/apt/archives/*.deb "$draft"/var/cache/apt/*.bin
}

# The lab's own certificate authority signs for its package mirror and its registry.
tls() {
  local new=(openssl req -x509 -days 800 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes) names
  printf -v names 'DNS:%s,' "${hosts[@]}"
  mkdir "$draft"
  "${new[@]}" -subj /CN=Lab -addext keyUsage=keyCertSign -keyout "$draft/ca.key" -out "$draft/ca.crt"
  "${new[@]}" -subj /CN=internet -CA "$draft/ca.crt" -CAkey "$draft/ca.key" -addext basicConstraints=CA:false \
    -addext "subjectAltName=${names%,}" -keyout "$draft/server.key" -out "$draft/server.crt"
  rm "$draft/ca.key"
}

base() {
  debootstrap --variant=minbase trixie "$draft"
  printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$draft/usr/sbin/policy-rc.d"
  install -D -m 644 "$cache/tls/ca.crt" "$draft/usr/local/share/ca-certificates/lab.crt"
  add_packages ca-certificates
}

small() {
  cp -a "$cache/base" "$draft"
  add_packages systemd systemd-sysv dbus libpam-systemd sudo curl procps iproute2 busybox jq sqlite3 tzdata openssh-server
  chroot "$draft" useradd --create-home --shell /bin/bash ana
  echo 'ana ALL=(ALL) NOPASSWD: ALL' >"$draft/etc/sudoers.d/ana"
  printf '%s=/etc/ssl/certs/ca-certificates.crt\n' SSL_CERT_FILE REQUESTS_CA_BUNDLE >"$draft/etc/environment"
  # These would change the kernel, which all machines share, or only cost time.
  chroot "$draft" systemctl mask systemd-{binfmt,sysctl,modules-load,pstore}.service proc-sys-fs-binfmt_misc.{auto,}mount \
    console-getty.service {apt-daily,apt-daily-upgrade,fstrim,dpkg-db-backup}.timer
}

full() {
  cp -a "$cache/small" "$draft"
  add_packages docker.io docker-cli docker-buildx docker-compose python3-venv python3-pip git tmux
  chroot "$draft" usermod --append --groups docker ana
}

internet() {
  cp -a "$cache/small" "$draft"
  add_packages nginx-light dnsmasq-base pebble docker-registry skopeo
}

# Stand-ins for the public images: a base for Dockerfiles, and the two that Swarmlet pulls.
images() {
  local root=$draft/root models=$here/../../swarmlet/model
  eval "$("$here/../caddy.sh" && "$here/../restic.sh")"
  mkdir -p "$root"/{bin,tmp}
  save_image "$cache/base" library/debian:13 --change 'CMD ["bash"]'
  cp "$CADDY" "$(command -v busybox)" "$root/bin"
  chroot "$root" /bin/busybox sh -c 'for tool in $(/bin/busybox --list); do [ -e /bin/$tool ] || /bin/busybox ln -s busybox /bin/$tool; done'
  (cd "$cache/base" && cp --parents --dereference lib64/ld-* etc/passwd etc/ssl/certs/ca-certificates.crt "$root")
  setcap cap_net_bind_service=+ep "$root/bin/caddy"
  save_image "$root" "$(grep -om 1 'library/caddy:[0-9.]*' "$models/proxy_workload.py")" \
    --change 'ENV XDG_DATA_HOME=/data XDG_CONFIG_HOME=/config' --change 'CMD ["caddy"]'
  rm -r "$root"
  cp -a "$cache/small" "$root" # for ssh
  cp "$RESTIC_TOOLS/restic" "$root/usr/bin"
  chroot "$root" /usr/bin/busybox --install -s /usr/local/bin
  save_image "$root" "$(grep -om 1 'restic/restic:[0-9.]*' "$models/offsite_workload.py")" --change 'ENTRYPOINT ["restic"]'
  rm -r "$root"
}

# save_image ROOT NAME OPTION...
save_image() {
  local tag=swarmlet-lab/image:$$ file=$draft/${2/:/+}
  mkdir -p "${file%/*}"
  tar -C "$1" --xattrs --exclude './var/lib/apt/lists/*' -c . |
    docker import --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' "${@:3}" - "$tag"
  docker save --output "$file" "$tag"
  docker rmi "$tag"
}

for part in tls base small full internet images; do
  [ ! -d "$cache/$part" ] || continue
  draft=$cache/$part.draft
  rm -rf --one-file-system "$draft"
  "$part" >&2
  mv "$draft" "$cache/$part"
done
