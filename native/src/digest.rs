//! `Sha256`, by `ring`, which uses the processor's instructions for it.

use pyo3::buffer::PyBuffer;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use ring::digest::{Context, SHA256};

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
        let copy; // another thread may change any other buffer meanwhile
        let bytes = if let Ok(bytes) = data.cast::<PyBytes>() {
            bytes.as_bytes()
        } else {
            copy = PyBuffer::<u8>::get(data)?.to_vec(py)?;
            &copy
        };
        if bytes.len() < DETACHED_BYTES {
            self.0.update(bytes);
        } else {
            py.detach(|| self.0.update(bytes));
        }
        Ok(())
    }

    fn digest<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.clone().finish().as_ref())
    }

    fn hexdigest<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.digest(py).call_method0("hex")
    }
}

/// Registers the class.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Sha256>()
}
