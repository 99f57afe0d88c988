//! `TreeWalk`, `KnownFiles`, `TreeWriter` and `measure_tree`.

use std::ffi::{CString, OsString};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use pyo3::exceptions::{PyOSError, PyRecursionError};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyList, PyTuple};
use swarmlet_host::tree::{
    self, Content, Fault, Found, Known, Losses, Options, Walk, Wanted, Writer,
};

use crate::error::NativeError;

/// The bits of a mode that say what kind of file it is, and the permission bits.
const KIND: u32 = 0o170_000;
const PERMISSIONS: u32 = 0o7777;

/// The digests of small files that walks have read.
#[pyclass(module = "swarmlet._native")]
struct KnownFiles(Known);

#[pymethods]
impl KnownFiles {
    #[new]
    fn new(packed: &[u8]) -> Self {
        Self(Known::unpack(packed))
    }

    fn pack(&self) -> Vec<u8> {
        self.0.pack()
    }

    fn keep(&mut self, py: Python<'_>, digests: &[u8]) {
        py.detach(|| self.0.keep(digests));
    }
}

/// One walk through a directory tree.
#[pyclass(module = "swarmlet._native")]
struct TreeWalk(Walk);

#[pymethods]
impl TreeWalk {
    #[new]
    #[pyo3(signature = (path, file, *, in_use, covered, skipped, small, settled))]
    fn new(
        path: &Bound<'_, PyBytes>,
        file: Option<&[u8]>,
        in_use: bool,
        covered: Vec<Vec<u8>>,
        skipped: Vec<Vec<u8>>,
        small: u32,
        settled: i64,
    ) -> PyResult<Self> {
        let (py, path) = (path.py(), CString::new(path.as_bytes())?);
        let file = file.map(CString::new).transpose()?;
        let options = Options {
            in_use,
            covered,
            skipped,
            small: small.into(),
            settled,
        };
        py.detach(|| Walk::begin(&path, file, options))
            .map(Self)
            .map_err(raise)
    }

    fn read_page<'py>(
        &mut self,
        py: Python<'py>,
        mut known: Option<PyRefMut<'py, KnownFiles>>,
    ) -> PyResult<Bound<'py, PyList>> {
        let (known, list) = (known.as_mut().map(|known| &mut known.0), PyList::empty(py));
        for found in py.detach(|| self.0.read_page(known)).map_err(raise)? {
            list.append(convert(py, &found)?)?;
        }
        Ok(list)
    }

    fn has_changed(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(py.detach(|| self.0.has_changed())?)
    }

    fn close(&mut self) {
        self.0.close();
    }
}

/// Writes the files of one tree.
#[pyclass(module = "swarmlet._native", frozen)]
struct TreeWriter {
    root: Vec<u8>,
    writer: Writer,
}

#[pymethods]
impl TreeWriter {
    #[new]
    fn new(root: &[u8], user: Option<u32>) -> Self {
        Self {
            root: [root, b"/"].concat(),
            writer: Writer::new(user),
        }
    }

    fn write_files(
        &self,
        py: Python<'_>,
        files: Vec<(Bound<'_, PyAny>, Bound<'_, PyBytes>)>,
    ) -> PyResult<Vec<(usize, Vec<&'static str>)>> {
        let mut jobs = Vec::new();
        for (entry, data) in &files {
            jobs.push((self.read_entry(entry)?, data.as_bytes()));
        }
        let written = py.detach(|| {
            let mut lost = Vec::new();
            for (index, ((path, wanted), data)) in jobs.iter().enumerate() {
                let losses = self.writer.write_file(path, data, wanted);
                let losses = losses.map_err(|cause| (cause, path))?;
                if losses != Losses::default() {
                    lost.push((index, name_losses(&losses)));
                }
            }
            Ok(lost)
        });
        written.map_err(|(cause, path)| raise_os_error(&cause, path.as_bytes()))
    }

    fn describe(&self, entry: &Bound<'_, PyAny>) -> PyResult<Vec<&'static str>> {
        let (path, wanted) = self.read_entry(entry)?;
        match entry.py().detach(|| self.writer.describe(&path, &wanted)) {
            Ok(losses) => Ok(name_losses(&losses)),
            Err(cause) => Err(raise_os_error(&cause, path.as_bytes())),
        }
    }
}

impl TreeWriter {
    /// Returns the whole path of an `Entry`, and what its file should have.
    fn read_entry(&self, entry: &Bound<'_, PyAny>) -> PyResult<(CString, Wanted)> {
        let py = entry.py();
        let number = |name| entry.getattr(name)?.extract::<u32>();
        let (path, kind) = (
            entry.getattr(intern!(py, "path"))?,
            entry.getattr(intern!(py, "kind"))?,
        );
        let mut attributes = Vec::new();
        for (name, value) in entry.getattr(intern!(py, "attributes"))?.cast::<PyDict>()? {
            attributes.push((name.extract()?, value.extract()?));
        }
        let kind: &str = kind.extract()?;
        let wanted = Wanted {
            is_directory: kind == "5",
            is_link: kind == "2",
            mode: number(intern!(py, "mode"))?,
            owner: (number(intern!(py, "uid"))?, number(intern!(py, "gid"))?),
            modified: (
                entry.getattr(intern!(py, "mtime"))?.extract()?,
                number(intern!(py, "nanoseconds"))?,
            ),
            attributes,
        };
        Ok((
            CString::new([&self.root, path.extract::<&[u8]>()?].concat())?,
            wanted,
        ))
    }
}

fn name_losses(losses: &Losses) -> Vec<&'static str> {
    let all = [
        (losses.owner, "owner"),
        (losses.access_list, "access-list"),
        (losses.attributes, "attributes"),
        (losses.permissions, "permissions"),
        (losses.time, "time"),
    ];
    all.into_iter()
        .filter_map(|(is_lost, name)| is_lost.then_some(name))
        .collect()
}

/// Returns an entry as the tuple `FoundTuple`.
fn convert<'py>(py: Python<'py>, found: &Found) -> PyResult<Bound<'py, PyTuple>> {
    let bytes = |data: &[u8]| PyBytes::new(py, data).into_any();
    let (status, attributes) = (&found.status, PyDict::new(py));
    for (name, value) in &found.attributes {
        attributes.set_item(bytes(name), bytes(value))?;
    }
    let (mut kind, mut size, mut link) = (status.mode & KIND, 0, &[][..]);
    let (mut content, mut digest) = (py.None().into_bound(py), &[][..]);
    match &found.content {
        Content::Nothing => content = status.special_device.into_pyobject(py)?.into_any(),
        Content::Target(target) => link = target,
        Content::FirstName(first) => (kind, link) = (0, first),
        Content::Read(data, _) if data.is_empty() => content = bytes(data),
        Content::Read(data, own) => (size, content, digest) = (status.size, bytes(data), own),
        Content::Known(own) => (size, digest) = (status.size, own),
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
    match fault {
        Fault::Changed(path) => NativeError::new_err(("changed", OsString::from_vec(path))),
        Fault::TooDeep => PyRecursionError::new_err("the directories are nested too deeply"),
        Fault::Unreadable(number, path) => {
            raise_os_error(&io::Error::from_raw_os_error(number), &path)
        }
    }
}

/// Makes the `OSError` that Python raises for a failure at a path.
fn raise_os_error(cause: &io::Error, path: &[u8]) -> PyErr {
    let (number, words) = (cause.raw_os_error().unwrap_or_default(), cause.to_string());
    let words = words.split(" (os error").next().unwrap_or_default();
    PyOSError::new_err((number, words.to_owned(), OsString::from_vec(path.into())))
}

#[pyfunction]
fn measure_tree(py: Python<'_>, directory: PathBuf, most: usize) -> (u64, u64) {
    let size = py.detach(|| tree::measure(directory, most));
    (size.on_disk, size.content)
}

/// Registers the classes and the function.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<KnownFiles>()?;
    module.add_class::<TreeWalk>()?;
    module.add_class::<TreeWriter>()?;
    module.add_function(wrap_pyfunction!(measure_tree, module)?)
}
