//! Tells HTTPS clients from nodes by the first bytes of a connection, so that both can use one port.

use crate::bytes::Reader;

/// The most bytes that [`sort`] needs. A `ClientHello` with post-quantum key shares has about half as many.
pub const MOST_BYTES: usize = 4096;

const HANDSHAKE: u8 = 22;
const CLIENT_HELLO: u8 = 1;
const RECORD_HEADER: usize = 5;
const ALPN_EXTENSION: u16 = 16;

/// Whose connection it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    /// The first record has not arrived in full.
    Unknown,
    /// A TLS client that does not ask for the protocol of nodes.
    Https,
    /// A node, or something that the TLS of nodes will refuse.
    Other,
}

/// Sorts a connection by the bytes that it has sent so far; nodes ask for the application protocol `alpn`.
pub fn sort(bytes: &[u8], alpn: &[u8]) -> Client {
    let mut record = Reader(bytes);
    if record.u8().is_some_and(|kind| kind != HANDSHAKE) {
        return Client::Other;
    }
    let Some(length) = record.u16().and_then(|_version| record.u16()) else {
        return Client::Unknown;
    };
    if usize::from(length) > MOST_BYTES - RECORD_HEADER {
        return Client::Other;
    }
    match record.take(length.into()).map(|hello| asks(hello, alpn)) {
        None => Client::Unknown,
        Some(Some(false)) => Client::Https,
        Some(_) => Client::Other,
    }
}

/// Returns whether a `ClientHello` names `alpn` (RFC 8446, section 4.1.2; RFC 7301); `None` if it is no whole one.
fn asks(record: &[u8], alpn: &[u8]) -> Option<bool> {
    let mut hello = Reader(record);
    if hello.u8()? != CLIENT_HELLO {
        return None;
    }
    let _length_version_random = hello.take(3 + 2 + 32)?;
    let _session = short(&mut hello)?;
    let _ciphers = long(&mut hello)?;
    let _compressions = short(&mut hello)?;
    let mut extensions = long(&mut hello)?;
    while !extensions.is_empty() {
        let (kind, mut body) = (extensions.u16()?, long(&mut extensions)?);
        if kind == ALPN_EXTENSION {
            let mut names = long(&mut body)?;
            while !names.is_empty() {
                if short(&mut names)?.0 == alpn {
                    return Some(true);
                }
            }
        }
    }
    Some(false)
}

/// Reads a vector whose length has one byte.
fn short<'a>(reader: &mut Reader<'a>) -> Option<Reader<'a>> {
    let length = reader.u8()?;
    reader.take(length.into()).map(Reader)
}

/// Reads a vector whose length has two bytes.
fn long<'a>(reader: &mut Reader<'a>) -> Option<Reader<'a>> {
    let length = reader.u16()?;
    reader.take(length.into()).map(Reader)
}
