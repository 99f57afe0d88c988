//! Datagrams of several clients in one stream: the client's number (u32), the length (u16), and the bytes.

/// The most bytes of a datagram, which its length can say.
pub const MOST: usize = u16::MAX as usize;

/// The bit that is set in the number of a client whose address is not known to be private.
pub const OUTSIDE: u32 = 1 << 31;

/// Appends a datagram to `out`; returns false, and appends nothing, when it is too long.
pub fn write(out: &mut Vec<u8>, client: u32, data: &[u8]) -> bool {
    let Ok(length) = u16::try_from(data.len()) else {
        return false;
    };
    out.extend_from_slice(&client.to_be_bytes());
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(data);
    true
}

/// Gathers the bytes of a stream until datagrams are whole.
#[derive(Debug, Default)]
pub struct Reader {
    bytes: Vec<u8>,
}

impl Reader {
    /// Passes each whole datagram to `take`, with its client; keeps the rest, which is less than one datagram.
    pub fn read(&mut self, data: &[u8], mut take: impl FnMut(u32, &[u8])) {
        self.bytes.extend_from_slice(data);
        let mut rest = self.bytes.as_slice();
        while let Some((client, datagram, after)) = first(rest) {
            take(client, datagram);
            rest = after;
        }
        let done = self.bytes.len() - rest.len();
        self.bytes.drain(..done);
    }
}

/// Returns the first datagram with its client, and the bytes after it; `None` while it is not whole.
fn first(bytes: &[u8]) -> Option<(u32, &[u8], &[u8])> {
    let (client, rest) = bytes.split_first_chunk::<4>()?;
    let (length, rest) = rest.split_first_chunk::<2>()?;
    let (datagram, after) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
    Some((u32::from_be_bytes(*client), datagram, after))
}
