//! Plans which files a workload of the agent's own user finds, where Landlock cannot close the others.
//!
//! An empty file system covers each hidden directory. The paths in it that the workload may use are mounted into that
//! file system, and the links on the way to them are made again. This also hides the sockets in these directories.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::places::{self, Kept, Step};

/// The most links on the way to one file, as in the kernel.
const MOST_LINKS: usize = 40;

/// A hidden path, and what stays visible in it.
#[derive(Debug)]
pub(crate) struct Cover<'a> {
    pub(crate) path: &'a Path,
    pub(crate) steps: Vec<Step<'a>>,
    /// Links by their paths below the hidden one, each with its destination.
    pub(crate) links: Vec<(&'a Path, &'a Path)>,
}

/// Returns the covers for the `hidden` paths, except those within a path in `kept` or another hidden one. Pure.
pub(crate) fn plan_covers<'a>(
    hidden: &'a [PathBuf],
    kept: &'a [Kept],
    links: &'a BTreeMap<PathBuf, PathBuf>,
) -> Vec<Cover<'a>> {
    let is_covered = |path: &Path| {
        let mut around = hidden.iter().filter(|other| *other != path);
        around.any(|other| path.starts_with(other) && places::steps(other, kept).is_some())
    };
    let is_kept = |link: &Path| kept.iter().any(|one| link.starts_with(&one.path));
    let plan = |path: &'a PathBuf| {
        let links = links.iter().filter(|(link, _)| !is_kept(link));
        Some(Cover {
            path,
            steps: places::steps(path, kept)?,
            links: links
                .filter_map(|(link, to)| Some((link.strip_prefix(path).ok()?, to.as_path())))
                .collect(),
        })
    };
    let outermost = hidden.iter().filter(|path| !is_covered(path));
    outermost.filter_map(plan).collect()
}

/// Returns an absolute path without links, and adds the links on the way to `links`; `None` if it does not exist.
pub(crate) fn follow_links(path: &Path, links: &mut BTreeMap<PathBuf, PathBuf>) -> Option<PathBuf> {
    let names = |path: &Path| -> Vec<OsString> {
        let parts = path.components().filter(|part| *part != Component::CurDir);
        parts.rev().map(|part| part.as_os_str().into()).collect()
    };
    let (mut real, mut rest, mut followed) = (PathBuf::new(), names(path), 0);
    while let Some(name) = rest.pop() {
        if name == ".." {
            real.pop();
            continue;
        }
        real.push(&name);
        if name == "/" {
            continue;
        }
        match fs::read_link(&real) {
            Ok(_) if followed == MOST_LINKS => return None,
            Ok(destination) => {
                followed += 1;
                rest.extend(names(&destination));
                links.insert(real.clone(), destination);
                real.pop();
            }
            Err(cause) if cause.raw_os_error() == Some(libc::EINVAL) => {} // it is no link
            Err(_) => return None,
        }
    }
    real.is_absolute().then_some(real)
}
