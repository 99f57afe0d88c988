//! Lists a directory tree in the order of its names, and reads its small files on the way.
//!
//! Each name is opened in its open directory, and no link is followed, whatever the tree's owner does meanwhile.

use std::collections::{BTreeMap, BinaryHeap};
use std::ffi::{CStr, CString};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};

use rustix::fs::{self, AtFlags, Dir, FileType, Mode, OFlags, Stat};
use rustix::io::{self, Errno};

use super::attributes::{self, Attributes, Holder};
use super::known::{self, Digest, Known};

/// The most directories inside one another. Each of them is open meanwhile.
const MOST_DEPTH: usize = 320;
/// A page ends after so many entries, or so many bytes of content and attributes.
const PAGE_ENTRIES: usize = 256;
const PAGE_BYTES: usize = 256 * 1024;
/// No file system has smaller holes.
const LEAST_HOLE: usize = 512;
/// Failures for a file that was removed or replaced while its directory was read.
const REPLACED: [Errno; 6] = [
    Errno::NOENT,
    Errno::NOTDIR,
    Errno::LOOP,
    Errno::INVAL,
    Errno::NXIO,
    Errno::NODATA,
];

/// What a walk reads.
pub struct Options {
    /// Whether files may change meanwhile; they then come as they are found, or not at all.
    pub in_use: bool,
    /// The paths of directories whose content is left out.
    pub covered: Vec<Vec<u8>>,
    /// The beginnings of the names of attributes that are left out.
    pub skipped: Vec<Vec<u8>>,
    /// Files with fewer bytes are read.
    pub small: u64,
    /// The Unix second before which a small file has to have changed last to be remembered.
    pub settled: i64,
}

/// Why a walk has ended early, with the path in the tree.
#[derive(Debug)]
pub enum Fault {
    /// A file changed, although the tree is not in use.
    Changed(Vec<u8>),
    /// A file cannot be read; the number is that of errno(3).
    Unreadable(i32, Vec<u8>),
    /// The directories are nested too deeply.
    TooDeep,
}

/// The fields of stat(2), with the same types on all processors.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "stat(2) describes them")]
pub struct Status {
    pub device: u64,
    pub inode: u64,
    pub mode: u32,
    pub links: u64,
    pub uid: u32,
    pub gid: u32,
    pub special_device: u64,
    pub size: u64,
    pub modified: (i64, u32),
    pub changed: (i64, u32),
}

impl Status {
    #[allow(clippy::unnecessary_cast, reason = "the types differ by processor")]
    pub(super) fn new(stat: Stat) -> Self {
        Self {
            device: stat.st_dev as u64,
            inode: stat.st_ino as u64,
            mode: stat.st_mode as u32,
            links: stat.st_nlink as u64,
            uid: stat.st_uid,
            gid: stat.st_gid,
            special_device: stat.st_rdev as u64,
            size: stat.st_size as u64,
            modified: (stat.st_mtime as i64, stat.st_mtime_nsec as u32),
            changed: (stat.st_ctime as i64, stat.st_ctime_nsec as u32),
        }
    }

    fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    /// Returns whether an open file no longer has this size and these times.
    fn is_outdated(&self, file: &OwnedFd) -> io::Result<bool> {
        let now = Self::new(fs::fstat(file)?);
        Ok((now.size, now.modified, now.changed) != (self.size, self.modified, self.changed))
    }
}

/// What an entry holds.
pub enum Content {
    /// Nothing: it is a directory, a pipe, a socket or a device.
    Nothing,
    /// The target of a symbolic link.
    Target(Vec<u8>),
    /// The earlier path of a file that has several names.
    FirstName(Vec<u8>),
    /// All bytes of a small file without holes, with their digest.
    Read(Vec<u8>, Digest),
    /// The digest of such a file that was read before and has not changed.
    Known(Digest),
    /// The descriptor of any other file. It is the last of its page, and open until the next page is read.
    Open(RawFd),
}

/// An entry of a tree.
pub struct Found {
    /// Its path in the tree; empty for the tree's own directory.
    pub path: Vec<u8>,
    /// Its status.
    pub status: Status,
    /// Its extended attributes.
    pub attributes: Attributes,
    /// What it holds.
    pub content: Content,
}

/// An open directory with its path and the names that are left, the last one first.
struct Folder {
    handle: OwnedFd,
    prefix: Vec<u8>,
    /// Each name with whether the directory lists it as a regular file.
    names: Vec<(CString, bool)>,
}

/// One walk through a tree.
pub struct Walk {
    options: Options,
    folders: Vec<Folder>,
    first_names: BTreeMap<(u64, u64), Vec<u8>>,
    /// The first entry of the next page, if it was found already.
    first: Option<Found>,
    open: Option<(OwnedFd, Status)>,
}

impl Walk {
    /// Begins a walk through the directory `path`; with a `file`, through nothing but that name in it.
    pub fn begin(path: &CStr, file: Option<CString>, options: Options) -> Result<Self, Fault> {
        let mut walk = Self {
            options,
            folders: Vec::new(),
            first_names: BTreeMap::new(),
            first: None,
            open: None,
        };
        let entered = open(fs::CWD, path, OFlags::DIRECTORY).and_then(|handle| match file {
            None => walk.enter(handle, &[]).map(Some),
            Some(name) => {
                walk.folders.push(Folder {
                    handle,
                    prefix: Vec::new(),
                    names: vec![(name, false)],
                });
                Ok(None)
            }
        });
        walk.first = entered
            .map_err(|cause| Fault::Unreadable(cause.raw_os_error(), path.to_bytes().into()))?;
        Ok(walk)
    }

    /// Returns the next entries, each after its directory; none at the end.
    ///
    /// The files that are `known` are not read, and others are added.
    pub fn read_page(&mut self, mut known: Option<&mut Known>) -> Result<Vec<Found>, Fault> {
        self.open = None;
        let (mut page, mut bytes) = (Vec::from_iter(self.first.take()), 0);
        while page.len() < PAGE_ENTRIES && bytes < PAGE_BYTES && self.open.is_none() {
            if self.folders.len() > MOST_DEPTH {
                return Err(Fault::TooDeep);
            }
            let Some(folder) = self.folders.last_mut() else {
                break;
            };
            let Some((name, is_file)) = folder.names.pop() else {
                self.folders.pop();
                continue;
            };
            let path = [&folder.prefix, name.to_bytes()].concat();
            match self.examine(&name, is_file, &path, known.as_deref()) {
                Ok(found) => {
                    if let (Some(known), Content::Read(data, digest)) = (&mut known, &found.content)
                        && found.status.changed.0 < self.options.settled
                        && found.attributes.is_empty()
                        && !data.is_empty()
                    {
                        known.add(&found.status, *digest);
                    }
                    bytes += found.weight();
                    page.push(found);
                }
                Err(cause) if !REPLACED.contains(&cause) => {
                    return Err(Fault::Unreadable(cause.raw_os_error(), path));
                }
                Err(_) if self.options.in_use => {}
                Err(_) => return Err(Fault::Changed(path)),
            }
        }
        Ok(page)
    }

    /// Returns whether the file of [`Content::Open`] has changed since it was found, in a tree that is not in use.
    pub fn has_changed(&self) -> std::io::Result<bool> {
        match &self.open {
            Some((file, status)) if !self.options.in_use => Ok(status.is_outdated(file)?),
            _ => Ok(false),
        }
    }

    /// Closes all files and directories; the walk is at its end then.
    pub fn close(&mut self) {
        (self.folders, self.first, self.open) = (Vec::new(), None, None);
    }

    /// Returns the entry for a name in the innermost directory.
    fn examine(
        &mut self,
        name: &CStr,
        is_file: bool,
        path: &[u8],
        known: Option<&Known>,
    ) -> io::Result<Found> {
        let folder = self.folders.last().ok_or(Errno::BADF)?.handle.as_fd();
        let known = known.filter(|known| !known.is_empty());
        // The directory's word saves a call, unless something else is mounted there or has the name by now.
        if is_file
            && known.is_none()
            && let Ok((file, status)) = open_regular(folder, name)
        {
            return self.read_file(file, status, path);
        }
        let status = Status::new(fs::statat(folder, name, AtFlags::SYMLINK_NOFOLLOW)?);
        let content = match status.kind() {
            FileType::Directory => return self.enter(open(folder, name, OFlags::DIRECTORY)?, path),
            FileType::RegularFile => {
                if let Some(digest) = known.and_then(|known| known.find(&status)) {
                    let link = self.find_hard_link(status, path);
                    return Ok(link.unwrap_or_else(|| {
                        Found::new(path, status, Vec::new(), Content::Known(digest))
                    }));
                }
                let (file, status) = open_regular(folder, name)?;
                return self.read_file(file, status, path);
            }
            FileType::Symlink => Content::Target(fs::readlinkat(folder, name, [])?.into_bytes()),
            _ => Content::Nothing,
        };
        let mut place = format!("/proc/self/fd/{}/", folder.as_raw_fd()).into_bytes();
        place.extend(name.to_bytes());
        let attributes = attributes::read(Holder::Path(&place), &self.options.skipped)?;
        let link = self.find_hard_link(status, path);
        Ok(link.unwrap_or_else(|| Found::new(path, status, attributes, content)))
    }

    /// Returns the entry of a directory, and makes it the innermost one.
    fn enter(&mut self, handle: OwnedFd, path: &[u8]) -> io::Result<Found> {
        let status = Status::new(fs::fstat(&handle)?);
        let attributes = attributes::read(Holder::Open(handle.as_fd()), &self.options.skipped)?;
        if path.is_empty() || !self.options.covered.iter().any(|one| one == path) {
            let slash: &[u8] = if path.is_empty() { b"" } else { b"/" };
            self.folders.push(Folder {
                names: list_names(&handle)?,
                prefix: [path, slash].concat(),
                handle,
            });
        }
        Ok(Found::new(path, status, attributes, Content::Nothing))
    }

    fn read_file(&mut self, file: OwnedFd, status: Status, path: &[u8]) -> io::Result<Found> {
        if let Some(link) = self.find_hard_link(status, path) {
            return Ok(link);
        }
        let attributes = attributes::read(Holder::Open(file.as_fd()), &self.options.skipped)?;
        if status.size < self.options.small {
            let mut data = vec![0; status.size as usize];
            let count = io::retry_on_intr(|| io::pread(&file, data.as_mut_slice(), 0))?;
            if !self.options.in_use && status.is_outdated(&file)? {
                return Err(Errno::NOENT); // the file that was found is gone
            }
            let may_be_hole = |part: &[u8]| part.iter().all(|&byte| byte == 0);
            if count == data.len() && !data.chunks(LEAST_HOLE).any(may_be_hole) {
                let digest = known::hash(&data);
                return Ok(Found::new(
                    path,
                    status,
                    attributes,
                    Content::Read(data, digest),
                ));
            }
        }
        let content = Content::Open(file.as_raw_fd());
        self.open = Some((file, status));
        Ok(Found::new(path, status, attributes, content))
    }

    /// Returns a hard link if the file was found under another name before; else remembers this name.
    fn find_hard_link(&mut self, status: Status, path: &[u8]) -> Option<Found> {
        if status.links == 1 {
            return None;
        }
        let known = self.first_names.entry((status.device, status.inode));
        let first = known.or_insert_with(|| path.to_vec());
        (first != path)
            .then(|| Found::new(path, status, Vec::new(), Content::FirstName(first.clone())))
    }
}

impl Found {
    fn new(path: &[u8], status: Status, attributes: Attributes, content: Content) -> Self {
        Self {
            path: path.to_vec(),
            status,
            attributes,
            content,
        }
    }

    /// Returns the bytes of its content and attributes that are in memory.
    fn weight(&self) -> usize {
        let values: usize = self.attributes.iter().map(|(_, value)| value.len()).sum();
        match &self.content {
            Content::Read(data, _) => values + data.len(),
            _ => values,
        }
    }
}

/// Opens a name in a directory to read, unless it is a link. A pipe does not block.
fn open(folder: BorrowedFd<'_>, name: &CStr, more: OFlags) -> io::Result<OwnedFd> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC | more;
    io::retry_on_intr(|| fs::openat(folder, name, flags, Mode::empty()))
}

fn open_regular(folder: BorrowedFd<'_>, name: &CStr) -> io::Result<(OwnedFd, Status)> {
    let file = open(folder, name, OFlags::RDONLY)?;
    let status = Status::new(fs::fstat(&file)?);
    match status.kind() {
        FileType::RegularFile => Ok((file, status)),
        _ => Err(Errno::INVAL),
    }
}

/// Returns the names in a directory, the last one first.
fn list_names(folder: &OwnedFd) -> io::Result<Vec<(CString, bool)>> {
    let mut names = BinaryHeap::new(); // its sort takes less code than a slice's
    for entry in Dir::new(io::fcntl_dupfd_cloexec(folder, 0)?)? {
        let entry = entry?;
        if !matches!(entry.file_name().to_bytes(), b"." | b"..") {
            names.push((entry.file_name().into(), entry.file_type().is_file()));
        }
    }
    let mut names = names.into_sorted_vec();
    names.dedup_by(|one, other| one.0 == other.0); // a name may come twice while it is replaced
    names.reverse();
    Ok(names)
}
