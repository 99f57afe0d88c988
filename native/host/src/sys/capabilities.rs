//! A process' capabilities, as of [`super`].

use super::prctl;

/// `_LINUX_CAPABILITY_VERSION_3` of linux/capability.h.
const VERSION_3: u32 = 0x2008_0522;
/// `CAP_NET_BIND_SERVICE` of the same file: the right to listen below port 1024.
const LOW_PORTS: u32 = 10;

/// Lets this thread's right to low ports outlast a change of user and an empty bounding set; returns false if the
/// thread lacks that right. Call [`keep_only_low_ports`] after the change.
pub(crate) fn hold_low_ports() -> bool {
    let mut header: [u32; 2] = [VERSION_3, 0];
    let mut sets = [0_u32; 6];
    // SAFETY: header and data of version 3 are two and six words, which live for the calls.
    unsafe {
        libc::syscall(libc::SYS_capget, header.as_mut_ptr(), sets.as_mut_ptr());
        let [_, permitted, inheritable, ..] = &mut sets;
        *inheritable |= 1 << LOW_PORTS;
        *permitted & 1 << LOW_PORTS != 0
            && libc::syscall(libc::SYS_capset, header.as_ptr(), sets.as_ptr()) == 0
            && prctl(libc::PR_SET_KEEPCAPS, 1, 0) == 0
    }
}

/// Leaves this thread the right to low ports alone, also after an exec; returns false if the kernel refuses.
pub(crate) fn keep_only_low_ports() -> bool {
    let header: [u32; 2] = [VERSION_3, 0];
    let sets: [u32; 6] = [1 << LOW_PORTS, 1 << LOW_PORTS, 1 << LOW_PORTS, 0, 0, 0];
    let raise = libc::PR_CAP_AMBIENT_RAISE as libc::c_ulong;
    // SAFETY: as above. Without an ambient set (before Linux 4.3) the right ends at the next exec.
    unsafe {
        prctl(libc::PR_SET_KEEPCAPS, 0, 0);
        let is_kept = libc::syscall(libc::SYS_capset, header.as_ptr(), sets.as_ptr()) == 0;
        prctl(libc::PR_CAP_AMBIENT, raise, LOW_PORTS.into());
        is_kept
    }
}

/// Empties every set of this thread; below 0 when the kernel refuses, and `errno` says why.
///
/// Calls the kernel and nothing else, so it may be used in a child between fork and exec.
pub(crate) fn drop_capabilities() -> libc::c_int {
    let header: [u32; 2] = [VERSION_3, 0];
    let none = [0_u32; 6];
    // SAFETY: header and data of version 3 are two and six words, which live for the call. Kernels before 4.3 have
    // no ambient set, which is then empty.
    unsafe {
        prctl(
            libc::PR_CAP_AMBIENT,
            libc::PR_CAP_AMBIENT_CLEAR_ALL as libc::c_ulong,
            0,
        );
        libc::syscall(libc::SYS_capset, header.as_ptr(), none.as_ptr()) as libc::c_int
    }
}
