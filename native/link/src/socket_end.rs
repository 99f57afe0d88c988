//! Ends the connections whose bytes are copied, so that their peers never take a part for the whole.

use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::time::Duration;

use socket2::{SockAddr, SockRef};

/// Makes every close of a TCP socket a reset, also the kernel's for a killed program; returns false for other descriptors.
pub(crate) fn reset_on_close(descriptor: &impl AsFd) -> bool {
    let socket = SockRef::from(descriptor);
    socket.local_addr().is_ok_and(|own| !own.is_unix())
        && socket.set_linger(Some(Duration::ZERO)).is_ok()
}

/// Tells the peer of a socket that all bytes are written, and lets a close deliver them; ignores other descriptors.
pub(crate) fn end_output(descriptor: &impl AsFd) {
    let socket = SockRef::from(descriptor);
    let _: io::Result<()> = socket.set_linger(None);
    let _: io::Result<()> = socket.shutdown(Shutdown::Write);
}

/// Marks one end of a socket pair as broken off. A pair has no reset, so the end takes a name, which outlasts its close.
pub(crate) fn mark_broken(descriptor: &impl AsFd) {
    if let Ok(any_name) = SockAddr::unix("") {
        let _: io::Result<()> = SockRef::from(descriptor).bind(&any_name);
    }
}

/// Returns whether the other end of a socket pair has the mark of [`mark_broken`].
pub(crate) fn is_peer_broken(descriptor: &impl AsFd) -> bool {
    let peer = SockRef::from(descriptor).peer_addr();
    peer.is_ok_and(|name| name.as_abstract_namespace().is_some())
}
