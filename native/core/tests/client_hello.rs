//! Sorts connections by their first bytes.

use swarmlet_core::client_hello::{Client, MOST_BYTES, sort};

const OURS: &[u8] = b"swarmlet/1";

fn long(body: &[u8]) -> Vec<u8> {
    let length = u16::try_from(body.len()).unwrap_or(u16::MAX);
    [&length.to_be_bytes(), body].concat()
}

/// Returns the record of a `ClientHello` with another extension, and with ALPN if `names` has any.
fn hello(names: &[u8]) -> Vec<u8> {
    let mut extensions = [&[0, 43][..], &long(&[2, 3, 4])].concat();
    if !names.is_empty() {
        extensions.extend([&[0, 16][..], &long(&long(names))].concat());
    }
    let fixed = [&[3, 3][..], &[7; 32], &[0], &long(&[0x13, 1]), &[1, 0]].concat();
    let body = [fixed, long(&extensions)].concat();
    [
        &[22, 3, 1][..],
        &long(&[&[1, 0][..], &long(&body)].concat()),
    ]
    .concat()
}

#[test]
fn only_a_hello_that_does_not_name_the_protocol_of_nodes_is_https() {
    assert_eq!(sort(&hello(b""), OURS), Client::Https);
    assert_eq!(sort(&hello(b"\x02h2\x08http/1.1"), OURS), Client::Https);
    assert_eq!(sort(&hello(b"\x0aswarmlet/1"), OURS), Client::Other);
    assert_eq!(sort(&hello(b"\x02h2\x0aswarmlet/1"), OURS), Client::Other);
    assert_eq!(sort(&hello(b"\x09h2"), OURS), Client::Other);
    assert_eq!(sort(b"GET / HTTP/1.1\r\n", OURS), Client::Other);
}

#[test]
fn nothing_is_decided_before_the_first_record_is_whole() {
    let whole = hello(b"\x08http/1.1");
    for length in 0..whole.len() {
        assert_eq!(sort(&whole[..length], OURS), Client::Unknown);
    }
}

#[test]
fn no_changed_byte_leaves_a_full_buffer_undecided() {
    let mut whole = hello(b"\x08http/1.1");
    let length = whole.len();
    whole.resize(MOST_BYTES, 0);
    for (at, byte) in (0..length).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
        let before = std::mem::replace(&mut whole[at], byte);
        assert_ne!(sort(&whole, OURS), Client::Unknown);
        whole[at] = before;
    }
}
