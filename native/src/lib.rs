//! The Python module `swarmlet._native`: converts and registers, nothing else.
//!
//! `swarmlet/_native.pyi` describes every name. The GIL is released around work and system calls; a failure becomes one
//! exception type with a stable kind.
#![forbid(unsafe_code)]

mod datagrams;
mod delta;
mod digest;
mod engine;
mod error;
mod frames;
mod host;
mod identity;
mod keys;
mod mesh;
mod quorum;
mod reuse;
mod splice;
mod tokens;
mod tree;

use pyo3::prelude::*;

/// Registers every class, function and constant.
#[pymodule]
fn _native(module: &Bound<'_, PyModule>) -> PyResult<()> {
    error::register(module)?;
    digest::register(module)?;
    delta::register(module)?;
    keys::register(module)?;
    identity::register(module)?;
    tokens::register(module)?;
    frames::register(module)?;
    engine::register(module)?;
    datagrams::register(module)?;
    splice::register(module)?;
    reuse::register(module)?;
    host::register(module)?;
    tree::register(module)?;
    mesh::register(module)?;
    quorum::register(module)?;
    Ok(())
}
