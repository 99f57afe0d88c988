//! Reads the extended attributes of a file (xattr(7)).

use std::os::fd::BorrowedFd;

use rustix::fs::{fgetxattr, flistxattr, lgetxattr, llistxattr};
use rustix::io::{Errno, Result};

/// The bytes of the longest value, and of the longest list of names.
const MOST_BYTES: usize = 65536;

/// Names with their values, sorted by the names.
pub type Attributes = Vec<(Vec<u8>, Vec<u8>)>;

/// An open file, or the path of one that must not be opened or followed.
#[derive(Clone, Copy)]
pub(super) enum Holder<'a> {
    Open(BorrowedFd<'a>),
    Path(&'a [u8]),
}

/// Returns the attributes of a file, except those whose names begin with one of `skipped`.
pub(super) fn read(holder: Holder<'_>, skipped: &[Vec<u8>]) -> Result<Attributes> {
    let listed = fetch(&|buffer| match holder {
        Holder::Open(file) => flistxattr(file, buffer),
        Holder::Path(path) => llistxattr(path, buffer),
    });
    let names = match listed {
        Err(Errno::NOTSUP) => Vec::new(),
        other => other?,
    };
    let mut found = Attributes::new();
    for name in names.split(|&byte| byte == 0) {
        if !name.is_empty() && !skipped.iter().any(|start| name.starts_with(start)) {
            let value = fetch(&|buffer| match holder {
                Holder::Open(file) => fgetxattr(file, name, buffer),
                Holder::Path(path) => lgetxattr(path, name, buffer),
            })?;
            let place = found.partition_point(|(other, _)| other.as_slice() < name);
            found.insert(place, (name.to_vec(), value));
        }
    }
    Ok(found)
}

/// Returns the bytes that a call writes. The first buffer is small, as the kernel allocates one of the same size.
fn fetch(call: &dyn Fn(&mut [u8]) -> Result<usize>) -> Result<Vec<u8>> {
    let filled = |buffer: &mut [u8]| {
        let count = call(buffer)?;
        Ok(buffer.get(..count).unwrap_or_default().to_vec())
    };
    match filled(&mut [0; 256]) {
        Err(Errno::RANGE) => filled(&mut vec![0; MOST_BYTES]),
        other => other,
    }
}
