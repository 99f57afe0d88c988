//! Reads what the kernel knows about the delivery of a TCP connection.

use std::io;
use std::os::fd::RawFd;

use super::check;

/// Some fields of `struct tcp_info` (tcp(7)).
#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    /// The retransmission timeouts since the peer last acknowledged new data.
    pub timeouts: u8,
    /// The segments that wait for their acknowledgement.
    pub unacknowledged: u32,
    /// The smoothed round-trip time.
    pub rtt_us: u32,
    /// All segments with data that were sent.
    pub sent: u32,
    /// Those of them that were sent again.
    pub resent: u32,
}

/// Returns the state of a TCP socket.
///
/// # Errors
/// The descriptor is none of a TCP socket.
pub fn delivery(socket: RawFd) -> io::Result<Delivery> {
    // The layout is the same on all architectures, but the C libraries declare different parts of it.
    let mut info = [0_u32; 40];
    let mut length = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes to `info`, and both live for the call.
    check(unsafe {
        libc::getsockopt(
            socket,
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut length,
        )
    })?;
    Ok(Delivery {
        timeouts: info[0].to_ne_bytes()[2], // tcpi_retransmits
        unacknowledged: info[6],            // tcpi_unacked
        rtt_us: info[17],                   // tcpi_rtt
        resent: info[25],                   // tcpi_total_retrans
        sent: info[39],                     // tcpi_data_segs_out
    })
}
