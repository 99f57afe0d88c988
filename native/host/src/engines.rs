//! Finds container engines that a workload could reach: access to one is as good as root on this machine.
//!
//! A workload with a user of its own has none of our groups. A workload that runs as our user keeps them, because only
//! a privileged process can give groups up. Then it can use the engine's socket as we can.

use std::path::{Path, PathBuf};

use crate::sys;

/// The usual sockets of engines.
const USUAL: &[&str] = &[
    "/run/docker.sock",
    "/var/run/docker.sock",
    "/run/podman/podman.sock",
    "/run/containerd/containerd.sock",
    "/run/crio/crio.sock",
    "/var/lib/lxd/unix.socket",
    "/var/snap/lxd/common/lxd/unix.socket",
    "/var/lib/incus/unix.socket",
    "/run/libvirt/libvirt-sock",
];

/// Returns whether this process may connect to an engine, at one of the usual sockets or at `others`.
///
/// One of `others` also counts while it is missing: its engine may start after the workload.
pub(crate) fn within_reach(others: &[PathBuf]) -> bool {
    let ours = sys::effective_uid();
    let rootless = [
        PathBuf::from(format!("/run/user/{ours}/docker.sock")),
        PathBuf::from(format!("/run/user/{ours}/podman/podman.sock")),
    ];
    let usual = USUAL.iter().map(Path::new);
    let unusual = rootless.iter().chain(others).map(PathBuf::as_path);
    usual.chain(unusual).any(sys::may_write) || others.iter().any(|path| !path.exists())
}
