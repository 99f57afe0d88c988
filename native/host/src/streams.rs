//! The standard input, output and error of a command.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;

use crate::error::HostError;
use crate::spawn::{Request, at, own_user, user};
use crate::sys;

/// The standard input, output and error of a command.
#[derive(Debug)]
pub struct Streams {
    /// Pipes or a terminal, which are given to the command's user.
    pub descriptors: [OwnedFd; 3],
    /// Whether the streams are a terminal, which becomes that of the command's session.
    pub is_terminal: bool,
}

impl Streams {
    /// Makes an empty input and two pipes; returns our ends of the pipes, too.
    pub(crate) fn piped() -> Result<(Self, [OwnedFd; 2]), HostError> {
        let (stdout, stdout_child) = sys::pipe().map_err(at("making a pipe"))?;
        let (stderr, stderr_child) = sys::pipe().map_err(at("making a pipe"))?;
        for end in [&stdout, &stderr] {
            sys::set_nonblocking(end).map_err(at("making a pipe"))?;
        }
        let null = open_null().map_err(at("opening /dev/null"))?;
        let streams = Self {
            descriptors: [null, stdout_child, stderr_child],
            is_terminal: false,
        };
        Ok((streams, [stdout, stderr]))
    }

    /// Gives the streams to the command's user: a program that opens /dev/stdout opens the stream anew, and only its
    /// owner may.
    pub(crate) fn give<'a>(
        request: &Request,
        streams: impl IntoIterator<Item = &'a OwnedFd>,
    ) -> Result<(), HostError> {
        if let (true, Some((uid, gid))) = (own_user(request), user(request)) {
            for stream in streams {
                sys::give(stream, uid, gid).map_err(at("giving it its output"))?;
            }
        }
        Ok(())
    }
}

fn open_null() -> io::Result<OwnedFd> {
    sys::out_of_the_way(File::open("/dev/null")?.into())
}
