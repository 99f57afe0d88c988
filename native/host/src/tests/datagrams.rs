//! Batches of datagrams keep their bytes, their order and their senders.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};

use crate::sys::{BATCH, Datagram, receive_datagrams, send_datagrams};

fn datagram(length: usize, peer: SocketAddr) -> Datagram<40> {
    Datagram {
        bytes: [length as u8; 40],
        length,
        peer,
    }
}

#[test]
fn a_batch_arrives_in_order_and_long_datagrams_are_cut() {
    for host in ["127.0.0.1:0", "[::1]:0"] {
        // Not every machine has IPv6.
        let (Ok(from), Ok(to)) = (UdpSocket::bind(host), UdpSocket::bind(host)) else {
            continue;
        };
        let lengths = 0..BATCH + 4;
        let all: Vec<_> = lengths
            .map(|length| datagram(length, to.local_addr().unwrap()))
            .collect();
        assert_eq!(send_datagrams(&from, &all).unwrap(), BATCH);
        assert_eq!(send_datagrams(&from, &all[BATCH..]).unwrap(), 4);
        let (mut room, mut seen) = (Datagram::<10>::batch(), 0);
        while seen < all.len() {
            to.peek_from(&mut []).unwrap();
            let count = receive_datagrams(&to, &mut room).unwrap();
            for one in &room[..count] {
                assert_eq!(one.bytes[..one.length], all[seen].bytes[..seen.min(10)]);
                assert_eq!(one.peer, from.local_addr().unwrap());
                seen += 1;
            }
        }
        let empty = receive_datagrams(&to, &mut room).unwrap_err();
        assert_eq!(empty.kind(), ErrorKind::WouldBlock);
    }
}

#[test]
fn sending_stops_before_a_refused_datagram() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let good = datagram(1, socket.local_addr().unwrap());
    let of_another_family = datagram(1, "[::1]:9".parse().unwrap());
    let all = [good.clone(), of_another_family, good];
    assert_eq!(send_datagrams(&socket, &all).unwrap(), 1);
    assert!(send_datagrams(&socket, &all[1..]).is_err());
    assert_eq!(send_datagrams(&socket, &all[2..]).unwrap(), 1);
}
