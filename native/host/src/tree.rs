//! Reads, measures and writes the files below a directory, for copies of volumes.

mod attributes;
mod known;
mod size;
mod walk;
mod write;

pub use attributes::Attributes;
pub use known::{Digest, Known};
pub use size::{Size, measure};
pub use walk::{Content, Fault, Found, Options, Status, Walk};
pub use write::{Losses, Wanted, Writer};
