//! `Sha256`, by `ring`, which uses the processor's instructions for it, and `Xxh128`, by `twox-hash`.

use pyo3::buffer::PyBuffer;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use ring::digest::{Context, SHA256, digest};
use twox_hash::XxHash3_128;

/// Fewer bytes are hashed sooner than the GIL is given away and taken back.
const DETACHED_BYTES: usize = 16 * 1024;

/// The SHA-256 of the bytes so far.
#[pyclass(module = "swarmlet._native")]
struct Sha256(Context);

#[pymethods]
impl Sha256 {
    #[new]
    fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    #[pyo3(signature = (data, /))]
    fn update(&mut self, py: Python<'_>, data: &Bound<'_, PyAny>) -> PyResult<()> {
        with_bytes(py, data, |bytes| self.0.update(bytes))
    }

    fn digest<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.clone().finish().as_ref())
    }

    fn hexdigest<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.digest(py).call_method0("hex")
    }
}

/// The XXH3 hash with 128 bits of the bytes so far. It finds damage, but no forgery.
#[pyclass(module = "swarmlet._native")]
struct Xxh128(XxHash3_128);

#[pymethods]
impl Xxh128 {
    #[new]
    fn new() -> Self {
        Self(XxHash3_128::new())
    }

    #[pyo3(signature = (data, /))]
    fn update(&mut self, py: Python<'_>, data: &Bound<'_, PyAny>) -> PyResult<()> {
        with_bytes(py, data, |bytes| self.0.write(bytes))
    }

    fn hexdigest(&self) -> String {
        format!("{:032x}", self.0.finish_128())
    }
}

#[pyfunction]
#[pyo3(signature = (data, /))]
fn hash_sha256<'py>(data: &Bound<'py, PyBytes>) -> Bound<'py, PyBytes> {
    let digest = run_hash(data.py(), data.as_bytes(), |bytes| digest(&SHA256, bytes));
    PyBytes::new(data.py(), digest.as_ref())
}

#[pyfunction]
#[pyo3(signature = (data, /))]
fn hash_xxh128<'py>(data: &Bound<'py, PyBytes>) -> Bound<'py, PyBytes> {
    let digest = run_hash(data.py(), data.as_bytes(), XxHash3_128::oneshot);
    PyBytes::new(data.py(), &digest.to_be_bytes())
}

/// Passes the bytes of a buffer to `hash`.
fn with_bytes(
    py: Python<'_>,
    data: &Bound<'_, PyAny>,
    hash: impl FnOnce(&[u8]) + Send,
) -> PyResult<()> {
    let copy; // another thread may change any other buffer meanwhile
    let bytes = if let Ok(bytes) = data.cast::<PyBytes>() {
        bytes.as_bytes()
    } else {
        copy = PyBuffer::<u8>::get(data)?.to_vec(py)?;
        &copy
    };
    run_hash(py, bytes, hash);
    Ok(())
}

/// Returns what `hash` makes of some bytes, without the GIL if there are many.
fn run_hash<T: Send>(py: Python<'_>, bytes: &[u8], hash: impl FnOnce(&[u8]) -> T + Send) -> T {
    if bytes.len() < DETACHED_BYTES {
        hash(bytes)
    } else {
        py.detach(|| hash(bytes))
    }
}

/// Registers the classes and functions.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(hash_sha256, module)?)?;
    module.add_function(wrap_pyfunction!(hash_xxh128, module)?)?;
    module.add_class::<Sha256>()?;
    module.add_class::<Xxh128>()
}
