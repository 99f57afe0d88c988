//! `Permit`, and the argument that lets a stream carry further connections.

use std::time::Duration;

use pyo3::prelude::*;

use crate::splice::Splicer;

/// Lets streams take further connections.
#[pyclass(module = "swarmlet._native", frozen)]
pub(crate) struct Permit {
    pub(crate) inner: swarmlet_link::Permit,
}

#[pymethods]
impl Permit {
    #[new]
    fn new(life_ms: u32) -> Self {
        let inner = swarmlet_link::Permit::new(Duration::from_millis(life_ms.into()));
        Self { inner }
    }

    fn revoke(&self) {
        self.inner.revoke();
    }

    #[getter]
    fn holds(&self) -> bool {
        self.inner.holds()
    }
}

#[derive(FromPyObject)]
pub(crate) enum Reuse<'py> {
    Replica(PyRef<'py, Permit>),
    Caller(PyRef<'py, Splicer>, String),
}

impl From<Reuse<'_>> for swarmlet_link::Reuse {
    fn from(reuse: Reuse<'_>) -> Self {
        match reuse {
            Reuse::Replica(permit) => Self::Replica(permit.inner.clone()),
            Reuse::Caller(splicer, target) => Self::Caller(splicer.inner.pool(), target),
        }
    }
}

/// Registers the class.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Permit>()
}
