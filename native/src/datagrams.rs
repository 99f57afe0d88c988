//! The functions that pass datagrams between a stream and UDP sockets.

use std::io;
use std::net::{IpAddr, SocketAddr};

use pyo3::prelude::*;
use swarmlet_host::sys::copy;
use swarmlet_link::datagrams;

use crate::error::native;

#[pyfunction]
fn listen_datagrams(py: Python<'_>, stream: i32, socket: i32) -> PyResult<()> {
    py.detach(|| datagrams::listen(copy(stream)?, copy(socket)?))
        .map_err(failed)
}

#[pyfunction]
fn connect_datagrams(py: Python<'_>, stream: i32, host: IpAddr, port: u16) -> PyResult<()> {
    py.detach(|| datagrams::connect(copy(stream)?, SocketAddr::new(host, port)))
        .map_err(failed)
}

pub(crate) fn failed(cause: io::Error) -> PyErr {
    native("carry-failed", cause.to_string())
}

/// Registers the functions.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(listen_datagrams, module)?)?;
    module.add_function(wrap_pyfunction!(connect_datagrams, module)?)
}
