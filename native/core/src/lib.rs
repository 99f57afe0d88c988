//! Makes decisions and reads formats without I/O, clock or randomness: bytes and a time in, values out.
//!
//! Every parser here reads bytes that a stranger may have sent. It checks a length before it relies on it, never
//! panics, and refuses bytes that it would not write itself. `docs/develop/protocol.md` describes the bytes.
#![forbid(unsafe_code)]

mod base64;
mod bytes;
pub mod claims;
pub mod client_hello;
mod crc32;
pub mod datagrams;
pub mod delta;
pub mod deny;
mod escapes;
pub mod frame;
pub mod heartbeat_frames;
pub mod hpke;
pub mod keeper;
pub mod kept;
pub mod lease;
pub mod mesh;
pub mod msgpack;
pub mod pasted;
mod role;
pub mod signature;
pub mod token;
pub mod x509;

pub use crc32::crc32;

/// The 16 bytes of a node's UUID.
pub type Uid = [u8; 16];

/// A failure with a stable slug for programs and a sentence for people.
///
/// Neither ever holds a secret.
pub trait Failure: std::fmt::Display {
    /// The slug, such as `frame-flags`.
    fn kind(&self) -> &'static str;
}
