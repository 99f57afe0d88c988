//! Ends the connections whose bytes are copied, so that their peers never take a part for the whole, and reuses their sockets.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::io::Errno;
use socket2::SockRef;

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

/// Prepares a TCP socket for another connection; returns false unless its last one is closed on both sides.
pub(crate) fn disconnect(descriptor: &impl AsFd) -> bool {
    let socket = SockRef::from(descriptor);
    // A socket that still has a peer may have bytes to deliver, which only a close does.
    socket.peer_addr().is_err()
        && rustix::net::connect_unspec(descriptor).is_ok()
        && matches!(socket.take_error(), Ok(None))
}

/// Begins to connect a socket that does not block; returns false if that fails at once.
pub(crate) fn dial(socket: &impl AsFd, target: SocketAddr) -> bool {
    matches!(
        rustix::net::connect(socket, &target),
        Ok(()) | Err(Errno::INPROGRESS)
    )
}
