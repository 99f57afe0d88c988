//! `Permits`, and the argument that lets a stream carry further connections.

use std::time::Duration;

use pyo3::prelude::*;

use crate::splice::Splicer;

/// Lets streams take further connections.
#[pyclass(module = "swarmlet._native", frozen)]
pub(crate) struct Permit {
    pub(crate) inner: swarmlet_link::Permit,
}

/// Issues and revokes permits. Its methods only take a short lock, and so keep the GIL.
#[pyclass(module = "swarmlet._native", frozen)]
#[derive(Default)]
struct Permits {
    inner: swarmlet_link::Permits,
}

#[pymethods]
impl Permits {
    #[new]
    fn new() -> Self {
        Self::default()
    }

    fn issue(&self) -> Permit {
        let inner = self.inner.issue();
        Permit { inner }
    }

    fn revoke(&self) {
        self.inner.revoke();
    }

    fn has_recent(&self, age_ms: u64) -> bool {
        self.inner.has_recent(Duration::from_millis(age_ms))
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

/// Registers the classes.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Permits>()?;
    module.add_class::<Permit>()
}
