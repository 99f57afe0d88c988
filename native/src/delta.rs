//! `DeltaEncoder` and `DeltaDecoder`, which work on one block at a time without the GIL.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use pyo3::prelude::*;
use swarmlet_core::delta;
use swarmlet_host::sys::{self, Mapping};

use crate::error::native;

/// Describes new bytes by those of an old file.
#[pyclass(module = "swarmlet._native", frozen)]
struct DeltaEncoder {
    old: Mapping,
    index: delta::Index,
}

#[pymethods]
impl DeltaEncoder {
    #[new]
    fn new(py: Python<'_>, old: i32) -> io::Result<Self> {
        py.detach(|| {
            let old = Mapping::new(&sys::copy(old)?.into())?;
            let index = delta::Index::new(old.bytes());
            Ok(Self { old, index })
        })
    }

    #[pyo3(signature = (new, /))]
    fn encode(&self, py: Python<'_>, new: &[u8]) -> Vec<u8> {
        py.detach(|| delta::encode(&self.index, self.old.bytes(), new))
    }
}

/// Rebuilds new bytes from old files, which count as one. It reads them, since mapped pages count as memory.
#[pyclass(module = "swarmlet._native", frozen)]
struct DeltaDecoder {
    files: Vec<(File, u64)>,
}

#[pymethods]
impl DeltaDecoder {
    #[new]
    fn new(old: Vec<i32>) -> io::Result<Self> {
        let open = |descriptor| {
            let file = File::from(sys::copy(descriptor)?);
            file.metadata().map(|facts| (file, facts.len()))
        };
        let files = old.into_iter().map(open).collect::<io::Result<_>>()?;
        Ok(Self { files })
    }

    #[pyo3(signature = (block, /))]
    fn decode(&self, py: Python<'_>, block: &[u8]) -> PyResult<Vec<u8>> {
        py.detach(|| delta::decode(block, &mut |offset, buffer| self.read(offset, buffer)))
            .ok_or_else(|| native("delta-damaged", "a block does not fit the old bytes"))
    }
}

impl DeltaDecoder {
    fn read(&self, mut offset: u64, mut buffer: &mut [u8]) -> Option<()> {
        for (file, size) in &self.files {
            let left = usize::try_from(size.saturating_sub(offset)).unwrap_or(usize::MAX);
            let part = buffer.split_off_mut(..left.min(buffer.len()))?;
            file.read_exact_at(part, offset).ok()?;
            offset = offset.saturating_sub(*size);
        }
        buffer.is_empty().then_some(())
    }
}

/// Registers the classes and their limits.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("DELTA_BLOCK", delta::BLOCK)?;
    module.add("DELTA_MOST_BYTES", delta::MOST_BYTES)?;
    module.add_class::<DeltaEncoder>()?;
    module.add_class::<DeltaDecoder>()
}
