//! A file in memory, as of [`super`].

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::ptr;

/// The bytes of a file, which the kernel reads on demand and drops when memory is short (mmap(2)).
pub struct Mapping {
    start: *mut libc::c_void,
    length: usize,
}

// SAFETY: the memory is only read, and belongs to this value until it is dropped.
unsafe impl Send for Mapping {}
// SAFETY: as above.
unsafe impl Sync for Mapping {}

impl Mapping {
    /// Maps a temporary file without a name, which its maker has finished: no other program can change that.
    ///
    /// # Errors
    /// The file is empty, or larger than the addresses of this process.
    pub fn new(file: &File) -> io::Result<Self> {
        let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        let (access, kind) = (libc::PROT_READ, libc::MAP_PRIVATE);
        // SAFETY: the kernel chooses addresses that nothing uses, or refuses.
        let start =
            unsafe { libc::mmap(ptr::null_mut(), length, access, kind, file.as_raw_fd(), 0) };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { start, length })
    }

    /// Returns the bytes.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: so many bytes are mapped for as long as `self` lives, and their file no longer changes.
        unsafe { std::slice::from_raw_parts(self.start.cast(), self.length) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this is the range of `new`, and nothing borrows it any more.
        unsafe { libc::munmap(self.start, self.length) };
    }
}
