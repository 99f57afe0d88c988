//! `TreeWalk` and `measure_tree`.

use std::ffi::{CString, OsString};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use pyo3::exceptions::{PyOSError, PyRecursionError};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyList, PyTuple};
use ring::digest::{Digest, SHA256, digest};
use swarmlet_host::tree::{self, Content, Fault, Found, Options, Walk};

use crate::error::NativeError;

/// The bits of a mode that say what kind of file it is, and the permission bits.
const KIND: u32 = 0o170_000;
const PERMISSIONS: u32 = 0o7777;

/// One walk through a directory tree.
#[pyclass(module = "swarmlet._native")]
struct TreeWalk {
    walk: Walk,
    digest_bytes: usize,
}

#[pymethods]
impl TreeWalk {
    #[new]
    #[pyo3(signature = (path, file, *, in_use, covered, skipped, small, digest_bytes))]
    fn new(
        path: &Bound<'_, PyBytes>,
        file: Option<&[u8]>,
        in_use: bool,
        covered: Vec<Vec<u8>>,
        skipped: Vec<Vec<u8>>,
        small: u32,
        digest_bytes: usize,
    ) -> PyResult<Self> {
        let (py, path) = (path.py(), CString::new(path.as_bytes())?);
        let file = file.map(CString::new).transpose()?;
        let options = Options {
            in_use,
            covered,
            skipped,
            small: small.into(),
        };
        let walk = py.detach(|| Walk::begin(&path, file, options));
        Ok(Self {
            walk: walk.map_err(raise)?,
            digest_bytes,
        })
    }

    fn read_page<'py>(&mut self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let hash = |found: Found| match &found.content {
            Content::Read(data) if !data.is_empty() => (Some(digest(&SHA256, data)), found),
            _ => (None, found),
        };
        let page = py.detach(|| Ok(Vec::from_iter(self.walk.read_page()?.into_iter().map(hash))));
        let list = PyList::empty(py);
        for (digest, found) in page.map_err(raise)? {
            let digest = digest.as_ref().map(Digest::as_ref);
            let start = digest.and_then(|digest| digest.get(..self.digest_bytes));
            list.append(convert(py, &found, start.unwrap_or_default())?)?;
        }
        Ok(list)
    }

    fn has_changed(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(py.detach(|| self.walk.has_changed())?)
    }

    fn close(&mut self) {
        self.walk.close();
    }
}

/// Returns an entry as the tuple `FoundTuple`.
fn convert<'py>(py: Python<'py>, found: &Found, digest: &[u8]) -> PyResult<Bound<'py, PyTuple>> {
    let bytes = |data: &[u8]| PyBytes::new(py, data).into_any();
    let (status, attributes) = (&found.status, PyDict::new(py));
    for (name, value) in &found.attributes {
        attributes.set_item(bytes(name), bytes(value))?;
    }
    let (mut kind, mut size, mut link) = (status.mode & KIND, 0, &[][..]);
    let mut content = py.None().into_bound(py);
    match &found.content {
        Content::Nothing => content = status.special_device.into_pyobject(py)?.into_any(),
        Content::Target(target) => link = target,
        Content::FirstName(first) => (kind, link) = (0, first),
        Content::Read(data) => (size, content) = (status.size, bytes(data)),
        Content::Open(file) => {
            let (seconds, nanoseconds) = status.changed;
            let opened = (file, status.device, status.inode, seconds, nanoseconds);
            (size, content) = (status.size, opened.into_pyobject(py)?.into_any());
        }
    }
    (
        bytes(&found.path),
        kind,
        status.mode & PERMISSIONS,
        status.uid,
        status.gid,
        status.modified.0,
        bytes(link),
        size,
        bytes(digest),
        status.modified.1,
        attributes,
        content,
    )
        .into_pyobject(py)
}

fn raise(fault: Fault) -> PyErr {
    let text = OsString::from_vec;
    match fault {
        Fault::Changed(path) => NativeError::new_err(("changed", text(path))),
        Fault::TooDeep => PyRecursionError::new_err("the directories are nested too deeply"),
        Fault::Unreadable(number, path) => {
            let words = io::Error::from_raw_os_error(number).to_string();
            let words = words.split(" (os error").next().unwrap_or_default();
            PyOSError::new_err((number, words.to_owned(), text(path)))
        }
    }
}

#[pyfunction]
fn measure_tree(py: Python<'_>, directory: PathBuf, most: usize) -> (u64, u64) {
    let size = py.detach(|| tree::measure(directory, most));
    (size.on_disk, size.content)
}

/// Registers the class and the function.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<TreeWalk>()?;
    module.add_function(wrap_pyfunction!(measure_tree, module)?)
}
