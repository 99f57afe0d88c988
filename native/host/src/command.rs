//! Converts a command and its environment for the kernel.

use std::ffi::{CString, OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::error::{HostError, Kind};

/// The search path for a command without a slash, when its environment has no `PATH`.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Returns the paths to try for the command, in order: the command itself if it has a slash, else one in each directory
/// of `PATH`.
pub(crate) fn candidates(
    argv: &[OsString],
    env: &[(OsString, OsString)],
) -> Result<Vec<CString>, HostError> {
    let command = match argv.first() {
        Some(command) if !command.is_empty() => Path::new(command),
        _ => {
            return Err(HostError::new(
                Kind::CommandNotFound,
                "no command was given",
            ));
        }
    };
    if command.as_os_str().as_bytes().contains(&b'/') {
        return texts(std::iter::once(command.as_os_str()));
    }
    let path = env.iter().find(|(name, _)| name == "PATH");
    let path = path.map_or(OsStr::new(DEFAULT_PATH), |(_, value)| value.as_os_str());
    let paths: Vec<PathBuf> = path
        .as_bytes()
        .split(|byte| *byte == b':')
        // An empty name would mean the working directory, which holds a workload's data.
        .filter(|directory| !directory.is_empty())
        .map(|directory| Path::new(OsStr::from_bytes(directory)).join(command))
        .collect();
    texts(paths.iter().map(|path| path.as_os_str()))
}

/// Converts words for the kernel.
pub(crate) fn texts<'a>(words: impl Iterator<Item = &'a OsStr>) -> Result<Vec<CString>, HostError> {
    words
        .map(|word| {
            CString::new(word.as_bytes())
                .map_err(|_| HostError::new(Kind::SpawnFailed, "an argument contains a zero byte"))
        })
        .collect()
}

/// Converts an environment for the kernel.
pub(crate) fn environment(variables: &[(OsString, OsString)]) -> Result<Vec<CString>, HostError> {
    variables
        .iter()
        .map(|(name, value)| {
            if name.is_empty() || name.as_bytes().contains(&b'=') {
                return Err(HostError::new(
                    Kind::SpawnFailed,
                    "the name of a variable is empty or contains =",
                ));
            }
            CString::new([name.as_bytes(), b"=", value.as_bytes()].concat())
                .map_err(|_| HostError::new(Kind::SpawnFailed, "a variable contains a zero byte"))
        })
        .collect()
}
