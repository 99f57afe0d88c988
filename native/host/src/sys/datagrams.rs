//! Sends and receives many datagrams with one request, as of [`super`].
//!
//! The requests go to the kernel directly: on 64 bits, musl's `sendmmsg` makes one request for each datagram.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use socket2::{SockAddr, SockAddrStorage};

use super::check_long;

/// The most datagrams of one request.
pub const BATCH: usize = 16;

/// Room for a datagram of up to `N` bytes.
#[derive(Clone, Debug)]
pub struct Datagram<const N: usize> {
    /// The datagram, and unused bytes after it.
    pub bytes: [u8; N],
    /// The number of used bytes.
    pub length: usize,
    /// The receiver, or the sender.
    pub peer: SocketAddr,
}

impl<const N: usize> Datagram<N> {
    /// Makes room for a batch.
    pub fn batch() -> Box<[Self]> {
        let empty = Self {
            bytes: [0; N],
            length: 0,
            peer: SocketAddr::from(([0; 4], 0)),
        };
        vec![empty; BATCH].into()
    }
}

/// The descriptions of a batch for the kernel.
struct Headers {
    messages: [libc::mmsghdr; BATCH],
    texts: [libc::iovec; BATCH],
}

impl Headers {
    fn new() -> Self {
        // SAFETY: both hold numbers and raw pointers alone. The kernel reads musl's padding, which has to be zero.
        unsafe { std::mem::zeroed() }
    }

    /// Makes one request with each part's bytes and address; returns the number of datagrams that it moved.
    ///
    /// # Safety
    /// The parts' pointers must be valid, with their lengths, for what `request` does with them.
    unsafe fn request(
        &mut self,
        request: libc::c_long,
        socket: &impl AsRawFd,
        parts: impl Iterator<Item = (libc::iovec, *mut SockAddrStorage, libc::socklen_t)>,
    ) -> io::Result<usize> {
        let mut count: libc::c_uint = 0;
        let places = self.messages.iter_mut().zip(&mut self.texts);
        for ((message, text), (bytes, address, length)) in places.zip(parts) {
            *text = bytes;
            message.msg_hdr.msg_iov = text;
            message.msg_hdr.msg_iovlen = 1;
            message.msg_hdr.msg_name = address.cast();
            message.msg_hdr.msg_namelen = length;
            count += 1;
        }
        let (socket, messages) = (socket.as_raw_fd(), self.messages.as_mut_ptr());
        let no_timeout = std::ptr::null_mut::<libc::c_void>();
        // SAFETY: `count` messages are filled in; they point to `texts`, and to what the caller vouches for.
        let moved = unsafe {
            libc::syscall(
                request,
                socket,
                messages,
                count,
                libc::MSG_DONTWAIT,
                no_timeout,
            )
        };
        check_long(moved).map(|moved| moved as usize)
    }
}

/// Sends the first datagrams without waiting (sendmmsg(2)); returns how many, [`BATCH`] at most.
///
/// # Errors
/// The socket refused the first datagram.
pub fn send_datagrams<const N: usize>(
    socket: &impl AsRawFd,
    datagrams: &[Datagram<N>],
) -> io::Result<usize> {
    let addresses: [_; BATCH] =
        std::array::from_fn(|at| datagrams.get(at).map(|one| SockAddr::from(one.peer)));
    let parts = datagrams.iter().zip(addresses.iter().flatten());
    let parts = parts.map(|(datagram, address)| {
        let bytes = libc::iovec {
            iov_base: datagram.bytes.as_ptr().cast_mut().cast(),
            iov_len: datagram.length.min(N),
        };
        (bytes, address.as_ptr().cast_mut(), address.len())
    });
    // SAFETY: the kernel only reads the bytes and addresses, which live for the call.
    unsafe { Headers::new().request(libc::SYS_sendmmsg, socket, parts) }
}

/// Receives the datagrams that wait at a UDP socket into the first places of `room` (recvmmsg(2)); returns how many,
/// [`BATCH`] at most. A longer datagram is cut to `N` bytes.
///
/// # Errors
/// `WouldBlock` when no datagram waits, or an error that the socket kept.
pub fn receive_datagrams<const N: usize>(
    socket: &impl AsRawFd,
    room: &mut [Datagram<N>],
) -> io::Result<usize> {
    let mut addresses: [_; BATCH] = std::array::from_fn(|_| SockAddrStorage::zeroed());
    let parts = room.iter_mut().zip(&mut addresses).map(|(place, address)| {
        let bytes = libc::iovec {
            iov_base: place.bytes.as_mut_ptr().cast(),
            iov_len: N,
        };
        let length = address.size_of();
        (bytes, std::ptr::from_mut(address), length)
    });
    let mut headers = Headers::new();
    // SAFETY: the kernel writes the bytes and addresses within their lengths; nothing else uses them during the call.
    let count = unsafe { headers.request(libc::SYS_recvmmsg, socket, parts) }?;
    let filled = room.iter_mut().zip(addresses).zip(&headers.messages);
    for ((place, address), message) in filled.take(count) {
        // SAFETY: the kernel wrote an address of this length, or left the zeros, which are an address of no family.
        let sender = unsafe { SockAddr::new(address, message.msg_hdr.msg_namelen) };
        (place.length, place.peer) = match sender.as_socket() {
            Some(sender) => (N.min(message.msg_len as usize), sender),
            None => (0, place.peer),
        };
    }
    Ok(count)
}
