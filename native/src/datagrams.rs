//! The functions that pass datagrams between a stream and UDP sockets.

use std::io;
use std::net::{IpAddr, SocketAddr};

use pyo3::prelude::*;
use swarmlet_host::sys::copy;
use swarmlet_link::datagrams::{self, Gate, StandIns};

use crate::error::native;

#[pyfunction]
fn listen_datagrams(
    py: Python<'_>,
    stream: i32,
    socket: i32,
    admitted: Vec<(IpAddr, u8)>,
    private: Vec<(IpAddr, u8)>,
    relays: Vec<(IpAddr, u8)>,
) -> PyResult<()> {
    let gate = Gate {
        admitted,
        private,
        relays,
    };
    py.detach(|| datagrams::listen(copy(stream)?, copy(socket)?, gate))
        .map_err(failed)
}

#[pyfunction]
#[pyo3(signature = (stream, host, port, outside=None))]
fn connect_datagrams(
    py: Python<'_>,
    stream: i32,
    host: IpAddr,
    port: u16,
    outside: Option<(Vec<i32>, IpAddr, u16)>,
) -> PyResult<()> {
    py.detach(|| {
        let stand_ins = outside.map(|(sockets, host, port)| {
            let sockets = sockets.into_iter().map(copy).collect::<io::Result<_>>()?;
            io::Result::Ok(StandIns::new(sockets, SocketAddr::new(host, port)))
        });
        datagrams::connect(
            copy(stream)?,
            SocketAddr::new(host, port),
            stand_ins.transpose()?,
        )
    })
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
