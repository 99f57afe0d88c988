#!/usr/bin/env bash
# boot.sh MACHINE NETNS SHARE: runs systemd from a lab machine's disk, in namespaces and control groups of its own.
set -euo pipefail
machine=$1 netns=$2 share=$3

if [ $$ != 1 ]; then
  findmnt -rnt cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS | grep '^/sys/fs/cgroup' >"$machine/cgroups"
  while IFS=: read -r _ controller path; do
    group=/sys/fs/cgroup/${controller#name=}
    [ -n "$controller" ] || [ ! -d "$group/unified" ] || group+=unified
    group+=$path/$netns
    mkdir -p "$group"
    [ "$controller" != cpuset ] || cp "$group"/../cpuset.{cpus,mems} "$group"
    echo $$ >"$group/cgroup.procs"
  done <<<"$(</proc/$$/cgroup)"
  echo $$ >"$machine/pid"
  exec flock --no-fork "$machine/power" nsenter "--net=/run/netns/$netns" \
    unshare --fork --kill-child --pid --mount --uts --ipc --cgroup "$0" "$@"
fi

mount -o loop,noinit_itable "$machine/disk" "$machine/root"
cd "$machine/root"
mount -t overlay -o "lowerdir=$machine/system/usr,upperdir=.usr/upper,workdir=.usr/work" usr usr
mount --bind "$share" share
mount -t proc proc proc
# The kernel lets an agent mount /proc for a workload only if one mount of it is whole and writable, as on a real machine.
install -d -m 700 .whole && mkdir -p .whole/proc && mount -t proc proc .whole/proc
for unit in swarmlet stratoswarm; do
  printf '[Service]\nReadWritePaths=/.whole/proc\n' | install -D -m 644 /dev/stdin "usr/lib/systemd/system/$unit.service.d/lab.conf"
done
mount --bind proc/sys proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,ro proc/sys
cat /proc/sys/kernel/random/uuid >"$machine/boot_id"
mount --bind "$machine/boot_id" proc/sys/kernel/random/boot_id
mount -t sysfs -o ro sys sys
mount -t tmpfs -o mode=755 cgroup sys/fs/cgroup
while read -r target type options; do
  mkdir -p ".$target"
  mount -t "$type" -o "$options" cgroup ".$target"
done <"$machine/cgroups"
mount -t tmpfs -o mode=755 dev dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 pts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
export PATH=/usr/sbin:/usr/bin
umount --lazy /mnt
mount --make-rshared /
# The argument lets systemd start on a kernel that uses cgroup v1.
exec env -i container=lab /usr/bin/setpriv --bounding-set -sys_time,-sys_module,-sys_rawio \
  /sbin/init SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 systemd.unified_cgroup_hierarchy=0
