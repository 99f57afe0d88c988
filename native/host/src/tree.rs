//! Goes through the files below a directory, for copies of volumes and for their sizes.

mod attributes;
mod size;
mod walk;

pub use attributes::Attributes;
pub use size::{Size, measure};
pub use walk::{Content, Fault, Found, Options, Status, Walk};
