//! `Splicer`, and the program of the socket helper.

use pyo3::prelude::*;
use swarmlet_host::sys::copy;
use swarmlet_link::splice;

use crate::datagrams::failed;

/// Copies bytes between pairs of sockets.
#[pyclass(module = "swarmlet._native", frozen)]
struct Splicer {
    inner: splice::Splicer,
}

#[pymethods]
impl Splicer {
    #[new]
    fn new(py: Python<'_>) -> PyResult<Self> {
        let inner = py.detach(splice::Splicer::new).map_err(failed)?;
        Ok(Self { inner })
    }

    #[getter]
    fn event_fd(&self) -> i32 {
        self.inner.event_fd()
    }

    fn add(&self, py: Python<'_>, number: u16, one: i32, other: i32) -> PyResult<()> {
        py.detach(|| self.inner.add(number, [copy(one)?, copy(other)?]))
            .map_err(failed)
    }

    fn take_ended(&self, py: Python<'_>) -> Vec<usize> {
        py.detach(|| self.inner.take_ended())
    }
}

#[pyfunction]
fn socket_helper() -> &'static [u8] {
    include_bytes!(concat!(env!("OUT_DIR"), "/socket-helper"))
}

/// Registers the class and the function.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Splicer>()?;
    module.add_function(wrap_pyfunction!(socket_helper, module)?)
}
