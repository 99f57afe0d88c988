//! `Splicer`, and the program of the socket helper.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::IntoRawFd;
use std::time::Duration;

use pyo3::prelude::*;
use swarmlet_host::sys::copy;
use swarmlet_link::splice;

use crate::datagrams::failed;

#[derive(FromPyObject)]
enum Target {
    Here(String, u16),
    Elsewhere(String),
}

/// Copies bytes between pairs of sockets.
#[pyclass(module = "swarmlet._native", frozen)]
pub(crate) struct Splicer {
    pub(crate) inner: splice::Splicer,
}

#[pymethods]
impl Splicer {
    #[new]
    #[pyo3(signature = (most_shortcut_pairs=0))]
    fn new(py: Python<'_>, most_shortcut_pairs: usize) -> PyResult<Self> {
        let inner = py
            .detach(|| splice::Splicer::new(most_shortcut_pairs))
            .map_err(failed)?;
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

    fn take_passed(&self, py: Python<'_>) -> Vec<(u32, i32, bool)> {
        let passed = py.detach(|| self.inner.take_passed()).into_iter();
        passed
            .map(|one| (one.key, one.client.into_raw_fd(), one.lacks_socket))
            .collect()
    }

    fn set_shortcut(
        &self,
        py: Python<'_>,
        key: u32,
        listener: i32,
        network: u32,
        callers: Vec<String>,
        targets: Vec<Target>,
    ) -> PyResult<()> {
        let callers = callers.iter().map(|one| one.parse());
        let targets = targets.into_iter().map(|target| match target {
            Target::Here(host, port) => host
                .parse()
                .map(|ip| splice::Target::Here(SocketAddrV4::new(ip, port))),
            Target::Elsewhere(name) => Ok(splice::Target::Elsewhere(name)),
        });
        let shortcut = splice::Shortcut {
            network,
            callers: callers.collect::<Result<_, _>>()?,
            targets: targets.collect::<Result<_, _>>()?,
        };
        py.detach(|| self.inner.set_shortcut(key, copy(listener)?, shortcut))
            .map_err(failed)
    }

    fn remove_shortcut(&self, py: Python<'_>, key: u32) {
        py.detach(|| self.inner.remove_shortcut(key));
    }

    fn add_spare(&self, py: Python<'_>, network: u32, socket: i32) -> PyResult<()> {
        py.detach(|| copy(socket).map(|own| self.inner.add_spare(network, own)))
            .map_err(failed)
    }

    fn has_recent(&self, py: Python<'_>, target: &str, age_ms: u64) -> PyResult<bool> {
        let target: Ipv4Addr = target.parse()?;
        Ok(py.detach(|| self.inner.has_recent(target, Duration::from_millis(age_ms))))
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
