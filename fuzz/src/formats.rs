//! Frames, fixed layouts, control messages, certificates, tokens.

use swarmlet_core::claims::Claims;
use swarmlet_core::client_hello::{self, Client};
use swarmlet_core::datagrams::{MOST, Reader, write};
use swarmlet_core::delta;
use swarmlet_core::frame::{Decoder, FrameError, HEADER, MAX_PAYLOAD, encode};
use swarmlet_core::heartbeat_frames::{Heartbeat, HeartbeatAck, Lease, Reading};
use swarmlet_core::msgpack::{self, MsgpackError};
use swarmlet_core::pasted;
use swarmlet_core::token::{self, Seed, Token};
use swarmlet_core::x509::{Certificate, format_uid, parse_role, parse_uid};

/// Frames are the same however the bytes are split, each has one encoding, and nothing is held for a promise.
pub fn frames(data: &[u8]) {
    let Some((size, bytes)) = data.split_first() else {
        return;
    };
    let (whole, refused) = decode(bytes, usize::MAX);
    let (pieces, also_refused) = decode(bytes, usize::from(*size) + 1);
    assert_eq!((&whole, refused), (&pieces, also_refused));
    assert!(bytes.starts_with(&whole), "a frame has another encoding");
}

/// Datagrams in a stream are the same however the stream was cut, and written again they are the same bytes.
pub fn datagrams(data: &[u8]) {
    let (cut, stream) = data.split_first().unwrap_or((&0, &[]));
    let mut again = Vec::new();
    let mut take = |client, datagram: &[u8]| assert!(write(&mut again, client, datagram));
    let mut reader = Reader::default();
    for part in stream.chunks(usize::from(*cut) + 1) {
        reader.read(part, &mut take);
    }
    assert!(
        stream.starts_with(&again),
        "a datagram has another encoding"
    );
    assert!(
        stream.len() - again.len() < 6 + MOST,
        "a whole datagram waits"
    );
}

/// Returns the frames that came, encoded again.
fn decode(bytes: &[u8], size: usize) -> (Vec<u8>, Option<FrameError>) {
    let (mut decoder, mut again, mut arrived) = (Decoder::default(), Vec::new(), 0);
    for mut piece in bytes.chunks(size.min(bytes.len().max(1))) {
        arrived += piece.len();
        loop {
            match decoder.next(&mut piece) {
                Ok(Some(frame)) => {
                    encode(frame.kind, frame.stream, frame.payload, &mut again).unwrap();
                }
                Ok(None) => break,
                Err(cause) => return (again, Some(cause)),
            }
        }
        assert!(piece.is_empty(), "not all of the input was used");
        assert!(decoder.allocated() <= 2 * (HEADER + MAX_PAYLOAD).min(arrived.max(64)));
    }
    assert_eq!(decoder.is_at_boundary(), again.len() == bytes.len());
    (again, None)
}

/// A heartbeat, an acknowledgement and a lease each have one encoding.
pub fn fixed(data: &[u8]) {
    if let Some(read) = Heartbeat::decode(data) {
        assert_eq!(read.encode().as_slice(), data);
        assert_eq!(Reading::saturating(read.reading.fields()), read.reading);
    }
    if let Some(read) = HeartbeatAck::decode(data) {
        assert_eq!(read.encode().as_slice(), data);
    }
    if let Some(read) = Lease::decode(data) {
        assert_eq!(read.encode().as_slice(), data);
        assert_eq!(Lease::new(read.heartbeat_ms, read.lease_ms), Some(read));
    }
}

/// A connection is sorted by a bounded number of bytes, and more bytes change no decision.
pub fn hello(data: &[u8]) {
    let sort = |bytes| client_hello::sort(bytes, b"swarmlet/1");
    let (whole, half) = (sort(data), sort(&data[..data.len() / 2]));
    assert!(whole != Client::Unknown || data.len() < client_hello::MOST_BYTES);
    assert!(half == Client::Unknown || half == whole);
}

/// No block yields more than its limit, and a block of any new bytes yields exactly those.
pub fn delta(data: &[u8]) {
    let (old, new) = data.split_at(data.len() / 2);
    let mut read = |offset: u64, buffer: &mut [u8]| {
        let from = old.get(usize::try_from(offset).ok()?..)?;
        buffer.copy_from_slice(from.get(..buffer.len())?);
        Some(())
    };
    assert!(delta::decode(data, &mut read).is_none_or(|yielded| yielded.len() <= delta::BLOCK));
    let block = delta::encode(&delta::Index::new(old), old, new);
    assert_eq!(delta::decode(&block, &mut read).as_deref(), Some(new));
}

/// A control message ends where it ends: cut short it is none, and nothing may follow it.
pub fn control(data: &[u8]) {
    if msgpack::check(data).is_err() {
        return;
    }
    let longer = [data, &[0xc0]].concat();
    assert_eq!(msgpack::check(&longer), Err(MsgpackError::Trailing(1)));
    for cut in [0, data.len() / 2, data.len() - 1] {
        assert_eq!(msgpack::check(&data[..cut]), Err(MsgpackError::Truncated));
    }
}

/// Claims have one encoding.
pub fn claims(data: &[u8]) {
    if let Ok(read) = Claims::decode(data) {
        assert_eq!(read.encode().unwrap(), data);
        assert!(msgpack::check(data).is_ok());
    }
}

/// A token's text is read, or is not; one that is made of the same claims is always read.
///
/// The checksum keeps most texts away from what is behind it: the same bytes are read as signed claims too.
pub fn token(data: &[u8]) {
    if let Ok(read) = Token::parse(data) {
        assert_eq!(
            token::decode_signed(read.signed()).as_ref(),
            Ok(read.claims())
        );
        assert_eq!(pasted::find(data).unwrap().signed(), read.signed());
    }
    let _ = pasted::find(data);
    let Ok(claims) = token::decode_signed(data) else {
        return;
    };
    token::verify_claims(data, &claims.key);
    let seed = Seed::fill(|place| {
        place.fill(0x5a);
        Ok::<_, ()>(())
    })
    .unwrap();
    let bound = Claims {
        key: seed.public_key(),
        ..claims
    };
    let signed = token::sign_claims(&[1; 32], &bound.encode().unwrap());
    if let Ok(text) = seed.assemble(&signed) {
        let read = Token::parse(text.as_bytes()).unwrap();
        assert_eq!((read.signed(), read.claims()), (&signed[..], &bound));
    }
}

/// What a certificate says lies inside of it, and a role has one text.
pub fn certificate(data: &[u8]) {
    if let Some(uid) = std::str::from_utf8(data).ok().and_then(parse_uid) {
        assert_eq!(format_uid(&uid).as_bytes(), data);
    }
    let Ok(read) = Certificate::read(data) else {
        return;
    };
    let inside = |part: &[u8]| data.windows(part.len()).any(|window| window == part);
    assert!(inside(read.spki) && inside(read.serial));
    assert!(!read.serial.is_empty() && read.serial[0] != 0);
    assert!(
        read.uris()
            .all(|uri| uri.is_ascii() && (uri.is_empty() || inside(uri.as_bytes())))
    );
    assert!(read.ed25519_key().is_none_or(|key| inside(&key)));
    if let Some(role) = read.role() {
        assert!(read.uris().filter_map(parse_role).any(|said| said == role));
    }
}
