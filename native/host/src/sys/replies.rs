//! Answers a datagram from the address that it was sent to, as of [`super`] (`IP_PKTINFO` in ip(7), RFC 3542).
//!
//! The kernel would choose the source by its routes, and a client ignores an answer from another address.

use std::io;
use std::mem::{offset_of, size_of, zeroed};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;

use socket2::{SockAddr, SockAddrStorage};

use super::check_long;

/// The control message in which the kernel names the destination of a datagram, and takes the source of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(C)]
struct PacketInfo {
    /// The kernel's `cmsghdr`; its length is 0 where the socket has not asked for the message.
    length: usize,
    level: libc::c_int,
    kind: libc::c_int,
    /// An `in_pktinfo`, whose first word is the interface, or an `in6_pktinfo`, whose fifth is.
    words: [u32; 6],
}

/// The sender of a datagram, and the address of this machine that it asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Sender {
    address: SocketAddr,
    asked: PacketInfo,
}

impl Sender {
    /// Returns the peer at `address`, to which this machine sends from `source`.
    pub fn new(address: SocketAddr, source: Ipv4Addr) -> Self {
        let asked = PacketInfo {
            length: offset_of!(PacketInfo, words) + size_of::<libc::in_pktinfo>(),
            level: libc::IPPROTO_IP,
            kind: libc::IP_PKTINFO,
            words: [0, u32::from_ne_bytes(source.octets()), 0, 0, 0, 0],
        };
        Self { address, asked }
    }

    /// Returns the sender's address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the destination of the datagram, if a socket of IPv4 with `IP_PKTINFO` received it.
    pub fn destination(&self) -> Option<Ipv4Addr> {
        let [_, _, destination, ..] = self.asked.words;
        (self.asked.kind == libc::IP_PKTINFO).then(|| destination.to_ne_bytes().into())
    }
}

fn header(
    text: &mut libc::iovec,
    address: *mut SockAddrStorage,
    length: libc::socklen_t,
) -> libc::msghdr {
    // SAFETY: it holds numbers and raw pointers alone.
    let mut message: libc::msghdr = unsafe { zeroed() };
    (message.msg_iov, message.msg_iovlen) = (text, 1);
    (message.msg_name, message.msg_namelen) = (address.cast(), length);
    message
}

/// Receives a datagram at a socket that has `IP_PKTINFO` or `IPV6_RECVPKTINFO` set, or only one address.
///
/// # Errors
/// As recvmsg(2).
pub fn receive_from(socket: &impl AsRawFd, buffer: &mut [u8]) -> io::Result<(usize, Sender)> {
    let mut address = SockAddrStorage::zeroed();
    let mut asked = PacketInfo {
        length: 0,
        level: 0,
        kind: 0,
        words: [0; 6],
    };
    let mut text = libc::iovec {
        iov_base: buffer.as_mut_ptr().cast(),
        iov_len: buffer.len(),
    };
    let room = address.size_of();
    let mut message = header(&mut text, &mut address, room);
    message.msg_control = (&raw mut asked).cast();
    message.msg_controllen = size_of::<PacketInfo>() as _;
    // SAFETY: the kernel writes the buffer, the address and the control message within their lengths.
    let count = check_long(unsafe { libc::recvmsg(socket.as_raw_fd(), &mut message, 0) } as _)?;
    // SAFETY: the kernel wrote an address of this length, or left the zeros, which are an address of no family.
    let address = unsafe { SockAddr::new(address, message.msg_namelen) }.as_socket();
    let address = address.ok_or(io::ErrorKind::InvalidData)?;
    // The routes choose the interface of the answer.
    let [of_ipv4, _, _, _, of_ipv6, _] = &mut asked.words;
    *(if asked.level == libc::IPPROTO_IP {
        of_ipv4
    } else {
        of_ipv6
    }) = 0;
    Ok((count as usize, Sender { address, asked }))
}

/// Sends a datagram from the address that `to` asked; from any other if that is none to send from, as a broadcast.
///
/// # Errors
/// As sendmsg(2).
pub fn reply(socket: &impl AsRawFd, data: &[u8], to: &Sender) -> io::Result<()> {
    match send_from(socket, data, to) {
        Err(cause) if cause.kind() != io::ErrorKind::WouldBlock => {
            let asked = PacketInfo {
                length: 0,
                ..to.asked
            };
            send_from(socket, data, &Sender { asked, ..*to })
        }
        sent => sent,
    }
}

/// Sends a datagram from the address that `to` asked, and from no other.
///
/// # Errors
/// As sendmsg(2).
pub fn send_from(socket: &impl AsRawFd, data: &[u8], to: &Sender) -> io::Result<()> {
    let address = SockAddr::from(to.address);
    let mut text = libc::iovec {
        iov_base: data.as_ptr().cast_mut().cast(),
        iov_len: data.len(),
    };
    let mut message = header(&mut text, address.as_ptr().cast_mut(), address.len());
    message.msg_control = (&raw const to.asked).cast_mut().cast();
    message.msg_controllen = to.asked.length.min(size_of::<PacketInfo>()) as _;
    // SAFETY: the kernel only reads the data, the address and the control message, which live for the call.
    check_long(unsafe { libc::sendmsg(socket.as_raw_fd(), &message, 0) } as _).map(drop)
}
