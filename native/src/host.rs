//! `Process`, `spawn` and the agent's other calls to its host.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyDict;
use swarmlet_host::{Ended, Ending, Request, Streams};

use crate::error::native;
use crate::keys::host_error;

/// The highest signal number of Linux.
const SIGNAL_MAX: i32 = 64;

/// A spawned workload process.
#[pyclass(module = "swarmlet._native", frozen)]
pub struct Process {
    inner: swarmlet_host::Process,
}

#[pymethods]
impl Process {
    #[getter]
    fn pid(&self) -> i32 {
        self.inner.pid()
    }

    #[getter]
    fn exit_fd(&self) -> i32 {
        self.inner.exit_fd()
    }

    #[getter]
    fn stdout_fd(&self) -> i32 {
        self.inner.stdout_fd()
    }

    #[getter]
    fn stderr_fd(&self) -> i32 {
        self.inner.stderr_fd()
    }

    #[getter]
    fn applied<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        dict(py, self.inner.applied())
    }

    #[getter]
    fn cgroup_id(&self, py: Python<'_>) -> Option<u64> {
        py.detach(|| self.inner.cgroup_id())
    }

    #[getter]
    fn out_of_memory(&self, py: Python<'_>) -> Option<bool> {
        py.detach(|| self.inner.out_of_memory())
    }

    #[getter]
    fn out_of_processes(&self, py: Python<'_>) -> Option<bool> {
        py.detach(|| self.inner.out_of_processes())
    }

    #[getter]
    fn places(&self) -> Vec<&'static str> {
        self.inner.places().to_vec()
    }

    fn poll(&self, py: Python<'_>) -> Option<(Option<i32>, Option<i32>)> {
        py.detach(|| self.inner.poll()).map(|ending| match ending {
            Ending::Known(Ended::Exited(code)) => (Some(code), None),
            Ending::Known(Ended::Signalled(signal)) => (None, Some(signal)),
            Ending::Lost => (None, None),
        })
    }

    fn signal(&self, py: Python<'_>, number: i32) -> PyResult<bool> {
        if !(1..=SIGNAL_MAX).contains(&number) {
            return Err(PyValueError::new_err(format!("{number} is no signal")));
        }
        Ok(py.detach(|| self.inner.signal(number)))
    }
}

/// The guard of this process.
#[pyclass(module = "swarmlet._native", frozen)]
pub struct Guard {
    inner: Mutex<Option<swarmlet_host::Guard>>,
    exit_fd: i32,
    inherited: u64,
}

#[pymethods]
impl Guard {
    #[new]
    fn new(py: Python<'_>, record: PathBuf, cgroup: PathBuf, node: &str) -> PyResult<Self> {
        let inner = py
            .detach(|| swarmlet_host::Guard::start(&record, &cgroup, node))
            .map_err(host_error)?;
        swarmlet_link::tenancy::share(inner.lapses_at());
        Ok(Self {
            exit_fd: inner.exit_fd(),
            inherited: inner.inherited(),
            inner: Mutex::new(Some(inner)),
        })
    }

    #[getter]
    fn exit_fd(&self) -> i32 {
        self.exit_fd
    }

    #[getter]
    fn inherited_ms(&self) -> u64 {
        self.inherited
    }

    #[pyo3(signature = (engine=None))]
    fn cover(&self, engine: Option<&str>) {
        if let Some(guard) = self.guard().as_ref() {
            guard.cover(engine);
        }
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| drop(self.guard().take()));
    }
}

impl Guard {
    fn guard(&self) -> MutexGuard<'_, Option<swarmlet_host::Guard>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[pyfunction]
#[pyo3(
    signature = (argv, env, directory, *, memory_bytes=None, cpu_cores=None, lent=(None, None), max_processes=256, max_files=524288,
        max_file_bytes=None, uid=None, gid=None, groups=Vec::new(), temporary=None, covers=Vec::new(), writable=Vec::new(), readable=Vec::new(), hidden=Vec::new(), names=Vec::new(), session_sockets=(false, false), cgroup=None, engines=Vec::new(), offline=false, leased=false, beside=None, streams=None, terminal=false),
    text_signature = "(argv, env, directory, *, memory_bytes=None, cpu_cores=None, lent=(None, None), max_processes=256, \
        max_files=524288, max_file_bytes=None, uid=None, gid=None, groups=(), temporary=None, covers=(), writable=(), readable=(), hidden=(), names=(), session_sockets=(False, False), cgroup=None, engines=(), offline=False, leased=False, beside=None, streams=None, terminal=False)"
)]
#[allow(clippy::too_many_arguments)] // keyword arguments of Python
fn spawn(
    py: Python<'_>,
    argv: Vec<OsString>,
    env: &Bound<'_, PyDict>,
    directory: PathBuf,
    memory_bytes: Option<u64>,
    cpu_cores: Option<f64>,
    lent: (Option<u64>, Option<f64>),
    max_processes: u64,
    max_files: u64,
    max_file_bytes: Option<u64>,
    uid: Option<u32>,
    gid: Option<u32>,
    groups: Vec<u32>,
    temporary: Option<PathBuf>,
    covers: Vec<(PathBuf, PathBuf)>,
    writable: Vec<PathBuf>,
    readable: Vec<PathBuf>,
    hidden: Vec<PathBuf>,
    names: Vec<PathBuf>,
    session_sockets: (bool, bool),
    cgroup: Option<PathBuf>,
    engines: Vec<PathBuf>,
    offline: bool,
    leased: bool,
    beside: Option<PyRef<'_, Process>>,
    streams: Option<[i32; 3]>,
    terminal: bool,
) -> PyResult<Process> {
    if cpu_cores.is_some_and(|cores| !cores.is_finite() || cores <= 0.0) {
        return Err(PyValueError::new_err("cpu_cores must be above 0"));
    }
    let env = env
        .iter()
        .map(|(name, value)| Ok((name.extract()?, value.extract()?)))
        .collect::<PyResult<_>>()?;
    let request = Request {
        argv,
        env,
        directory,
        memory_bytes,
        cpu_cores,
        lent,
        max_processes,
        max_files,
        max_file_bytes,
        uid,
        gid,
        groups,
        temporary,
        covers,
        writable,
        readable,
        hidden,
        names,
        session_sockets,
        cgroup,
        engines,
        offline,
        leased,
    };
    let streams = streams.map(|one| given(one, terminal)).transpose()?;
    if streams.is_some() && beside.is_none() {
        return Err(PyValueError::new_err("streams need a process beside"));
    }
    let beside = beside.as_deref().map(|process| &process.inner);
    let inner = py
        .detach(|| match beside {
            Some(process) => swarmlet_host::spawn_beside(&request, process, streams),
            None => swarmlet_host::spawn(&request),
        })
        .map_err(host_error)?;
    Ok(Process { inner })
}

/// Copies of descriptors that stay the caller's.
fn given([stdin, stdout, stderr]: [i32; 3], is_terminal: bool) -> PyResult<Streams> {
    let copy = |descriptor| {
        swarmlet_host::sys::copy(descriptor)
            .map_err(|cause| native("spawn-failed", cause.to_string()))
    };
    Ok(Streams {
        descriptors: [copy(stdin)?, copy(stdout)?, copy(stderr)?],
        is_terminal,
    })
}

#[pyfunction]
fn enforcement(py: Python<'_>) -> PyResult<Bound<'_, PyDict>> {
    let found = py.detach(swarmlet_host::enforcement);
    dict(py, &found)
}

#[pyfunction]
fn has_own_processes(py: Python<'_>) -> bool {
    py.detach(swarmlet_host::has_own_processes)
}

#[pyfunction]
fn is_workload(py: Python<'_>, peer_port: u16, own_port: u16) -> bool {
    py.detach(|| swarmlet_host::is_workload(peer_port, own_port))
}

#[pyfunction]
fn reap_orphans(py: Python<'_>) -> usize {
    py.detach(swarmlet_host::reap_orphans)
}

#[pyfunction]
fn sweep(py: Python<'_>, cgroup: PathBuf) -> usize {
    py.detach(|| swarmlet_host::sweep(&cgroup))
}

#[pyfunction]
fn leave_processors(py: Python<'_>, cores: Option<f64>) {
    py.detach(|| swarmlet_host::leave_processors(cores));
}

#[pyfunction]
fn remove_tree(py: Python<'_>, directory: PathBuf) -> bool {
    match py.detach(|| std::fs::remove_dir_all(directory)) {
        Err(cause) => cause.kind() == std::io::ErrorKind::NotFound,
        Ok(()) => true,
    }
}

#[pyfunction]
fn harden(py: Python<'_>) -> Vec<String> {
    py.detach(swarmlet_host::harden)
}

#[pyfunction]
fn clock_is_synchronised() -> bool {
    swarmlet_host::clock_is_synchronised()
}

#[pyfunction]
#[pyo3(signature = (uid, gid, groups, *, no_new_privileges, low_ports = false))]
fn become_user(
    uid: u32,
    gid: u32,
    groups: Vec<u32>,
    no_new_privileges: bool,
    low_ports: bool,
) -> PyResult<Vec<String>> {
    swarmlet_host::become_user(uid, gid, &groups, no_new_privileges, low_ports).map_err(host_error)
}

#[pyfunction]
fn build_info(py: Python<'_>) -> PyResult<Bound<'_, PyDict>> {
    dict(py, &swarmlet_host::build_info())
}

fn dict<'py, V>(py: Python<'py>, pairs: &[(&'static str, V)]) -> PyResult<Bound<'py, PyDict>>
where
    V: Clone + IntoPyObject<'py>,
{
    let out = PyDict::new(py);
    for (name, value) in pairs {
        out.set_item(name, value.clone())?;
    }
    Ok(out)
}

/// Registers the definitions of this file.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<Process>()?;
    module.add_class::<Guard>()?;
    module.add_function(wrap_pyfunction!(spawn, module)?)?;
    module.add_function(wrap_pyfunction!(enforcement, module)?)?;
    module.add_function(wrap_pyfunction!(has_own_processes, module)?)?;
    module.add_function(wrap_pyfunction!(is_workload, module)?)?;
    module.add_function(wrap_pyfunction!(reap_orphans, module)?)?;
    module.add_function(wrap_pyfunction!(sweep, module)?)?;
    module.add_function(wrap_pyfunction!(leave_processors, module)?)?;
    module.add_function(wrap_pyfunction!(remove_tree, module)?)?;
    module.add_function(wrap_pyfunction!(harden, module)?)?;
    module.add_function(wrap_pyfunction!(clock_is_synchronised, module)?)?;
    module.add_function(wrap_pyfunction!(become_user, module)?)?;
    module.add_function(wrap_pyfunction!(build_info, module)?)
}
