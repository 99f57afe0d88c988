//! Counts the bytes below a directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// The bytes of a tree.
#[derive(Debug, Default)]
pub struct Size {
    /// What all entries take on the disk, in whole blocks.
    pub on_disk: u64,
    /// About what a copy has to read: the content of the files, without holes and further names.
    pub content: u64,
}

/// Returns the bytes below a directory, as far as it can be read. It follows no link, and begins no further
/// directory after `most` entries.
pub fn measure(directory: PathBuf, most: usize) -> Size {
    let (mut size, mut count, mut pending) = (Size::default(), 0_usize, vec![directory]);
    while let Some(folder) = pending.pop().filter(|_| count < most) {
        let entries = fs::read_dir(folder).into_iter().flatten();
        for entry in entries.map_while(Result::ok) {
            count = count.saturating_add(1);
            let Ok(status) = entry.metadata() else {
                continue;
            };
            let on_disk = status.blocks().saturating_mul(512);
            size.on_disk = size.on_disk.saturating_add(on_disk);
            if status.is_dir() {
                pending.push(entry.path());
            } else if status.is_file() {
                let share = on_disk.min(status.len()) / status.nlink().max(1);
                size.content = size.content.saturating_add(share);
            }
        }
    }
    size
}
