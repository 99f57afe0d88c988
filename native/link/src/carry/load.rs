//! Carries one stream: reads a descriptor and sends the bytes, and writes received bytes to another.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IoSlice, Read, Write};
use std::os::fd::AsRawFd;
use std::sync::Arc;

use mio::event::Event as Readiness;
use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use rustix::io::Errno;
use swarmlet_core::frame::{HEADER, Kind};

use super::Carriage;
use super::credit::Grants;
use super::stream::{Channel, Input, Stream, Totals, Turn, Wait};
use crate::socket_end::{end_output, reset_on_close};

/// Bytes of one frame, which with its header fills one TLS record. Control messages pass between two frames.
pub(super) const CHUNK: usize = 16 * 1024 - HEADER;
/// The most bytes of one read, and the most frames of one write.
pub(super) const READ_BYTES: usize = 7 * CHUNK;
const WRITE_FRAMES: usize = 16;
/// Reads or writes before other streams have their turn.
const TURNS: usize = 4;

/// A descriptor that is read or written only while that does not block.
#[derive(Debug)]
struct End {
    file: Arc<File>,
    is_ready: bool,
}

impl End {
    fn new(file: Arc<File>) -> io::Result<Self> {
        rustix::io::ioctl_fionbio(&file, true)?;
        Ok(Self {
            file,
            is_ready: false,
        })
    }

    /// Registers the descriptor with the poll. The poll refuses files on a disk, which are always ready.
    fn register(&mut self, registry: &Registry, token: Token, interest: Interest) {
        let descriptor = self.file.as_raw_fd();
        self.is_ready |= registry
            .register(&mut SourceFd(&descriptor), token, interest)
            .is_err();
    }
}

#[derive(Debug)]
struct Source {
    end: End,
    /// Bytes that were read and wait for room in the outbox; empty at the end of the source.
    held: Option<Box<[u8]>>,
    /// Whether the poll reports more bytes after a short read. It reports an end only once, and nothing of a file.
    is_drained_by_short_read: bool,
}

impl Source {
    fn new(end: End, is_socket: bool) -> Self {
        Self {
            end,
            held: None,
            is_drained_by_short_read: is_socket,
        }
    }
}

#[derive(Debug)]
struct Sink {
    end: End,
    queue: VecDeque<Box<[u8]>>,
    /// Bytes of the queue's first item that are written.
    at: usize,
    /// The peer sends no more.
    is_last: bool,
    /// It is a connection whose reader gets a reset, since the peer's source has not ended.
    is_partial: bool,
}

impl Sink {
    fn new(end: End, is_partial: bool) -> Self {
        Self {
            end,
            queue: VecDeque::new(),
            at: 0,
            is_last: false,
            is_partial,
        }
    }

    /// Writes the first items of the queue with one call, and removes what was written.
    fn write(&mut self) -> io::Result<usize> {
        let mut parts = [IoSlice::new(&[]); WRITE_FRAMES];
        let mut skipped = self.at;
        for (part, item) in parts.iter_mut().zip(&self.queue) {
            *part = IoSlice::new(item.get(std::mem::take(&mut skipped)..).unwrap_or_default());
        }
        let count = match parts.get(..self.queue.len()).unwrap_or(&parts) {
            [part] => (&*self.end.file).write(part)?,
            parts => (&*self.end.file).write_vectored(parts)?,
        };
        self.at += count;
        while let Some(length) = self
            .queue
            .front()
            .map(|item| item.len())
            .filter(|length| *length <= self.at)
        {
            self.at -= length;
            self.queue.pop_front();
        }
        Ok(count)
    }
}

/// A stream with its descriptors.
#[derive(Debug)]
pub(super) struct Load {
    pub channel: Channel,
    sent: u64,
    credit: u64,
    grants: Grants,
    is_registered: bool,
    ends_with_source: bool,
    /// Whether a failure of its socket has still to end the stream.
    ends_with_error: bool,
    /// Whether the peer is silent; the stream then ends as soon as it awaits an answer.
    pub is_silent: bool,
    /// Whether bytes were sent since the last ones arrived.
    awaits_answer: bool,
    source: Option<Source>,
    sink: Option<Sink>,
}

impl Load {
    pub fn new(channel: Channel, carriage: Carriage, is_socket: bool) -> io::Result<Self> {
        let source = carriage.source.map(End::new).transpose()?;
        let sink = carriage.sink.map(End::new).transpose()?;
        Ok(Self {
            channel,
            sent: 0,
            credit: carriage.credit.into(),
            grants: Grants::new(carriage.window, carriage.most_window, carriage.is_told),
            is_registered: false,
            ends_with_source: carriage.ends_with_source,
            ends_with_error: carriage.ends_with_error,
            is_silent: false,
            awaits_answer: false,
            source: source.map(|end| Source::new(end, is_socket)),
            sink: sink.map(|end| {
                let resets = !carriage.ends_with_source && reset_on_close(&end.file);
                Sink::new(end, resets || carriage.ends_with_error)
            }),
        })
    }

    /// Carries another connection, whose socket does not block. The poll may know that socket from the last one.
    pub fn attach(&mut self, socket: Arc<File>, is_registered: bool) {
        let end = || End {
            file: Arc::clone(&socket),
            is_ready: true,
        };
        // The poll may have reported this connection's end already.
        self.source = Some(Source::new(end(), false));
        self.sink = Some(Sink::new(end(), reset_on_close(&socket)));
        (self.is_registered, self.awaits_answer) = (is_registered, false);
    }

    /// Registers the source and the sink with one token.
    fn register(&mut self, registry: &Registry, token: Token) {
        match (&mut self.source, &mut self.sink) {
            (Some(source), Some(sink)) if Arc::ptr_eq(&source.end.file, &sink.end.file) => {
                let both = Interest::READABLE | Interest::WRITABLE | Interest::PRIORITY;
                source.end.register(registry, token, both);
                sink.end.is_ready = source.end.is_ready;
            }
            (source, sink) => {
                if let Some(source) = source {
                    source.end.register(registry, token, Interest::READABLE);
                }
                if let Some(sink) = sink {
                    sink.end.register(registry, token, Interest::WRITABLE);
                }
            }
        }
    }

    /// Queues received bytes for the sink; empty `data` is the end.
    fn receive(&mut self, data: Box<[u8]>) {
        (self.awaits_answer, self.is_silent) = (false, false);
        if let Some(sink) = &mut self.sink {
            if data.is_empty() {
                (sink.is_last, sink.is_partial) = (true, false);
            } else {
                sink.queue.push_back(data);
            }
        }
    }

    /// Reads and sends; returns true when more can be read at once.
    fn read(&mut self, turn: &Turn<'_>, buffer: &mut [u8]) -> io::Result<bool> {
        for _ in 0..TURNS {
            let Some(source) = &mut self.source else {
                return Ok(false);
            };
            let held = source.held.take();
            let data = match &held {
                Some(held) => held,
                None if self.credit == 0 || !source.end.is_ready => return Ok(false),
                None => {
                    // What the outbox does not take is held, so a stream reads little more than fits.
                    let frames = (self.channel.outbox.room_for_data() / (HEADER + CHUNK)).max(1);
                    let credit = usize::try_from(self.credit).unwrap_or(usize::MAX);
                    let most = credit.min(frames * CHUNK).min(buffer.len());
                    match read_some(&source.end.file, buffer.get_mut(..most)) {
                        Ok(count) => {
                            source.end.is_ready = count == most || !source.is_drained_by_short_read;
                            buffer.get(..count).unwrap_or_default()
                        }
                        Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => {
                            source.end.is_ready = false;
                            return Ok(false);
                        }
                        Err(cause) => return Err(cause),
                    }
                }
            };
            self.awaits_answer |= !data.is_empty();
            if self.is_silent && self.awaits_answer {
                return Ok(false); // a request that was never sent cannot run twice
            }
            let mut rest = data;
            loop {
                let (frame, after) = rest.split_at_checked(CHUNK).unwrap_or((rest, &[]));
                if !self.channel.send(turn, Kind::Data, frame)? {
                    source.held = Some(rest.into());
                    return Ok(false);
                }
                self.credit = self.credit.saturating_sub(frame.len() as u64);
                self.sent += frame.len() as u64;
                rest = after;
                if rest.is_empty() {
                    break;
                }
            }
            if data.is_empty() {
                self.source = None;
                if self.ends_with_source {
                    self.sink = None;
                }
            }
        }
        Ok(true)
    }

    fn write(&mut self, spare: &mut usize) -> io::Result<bool> {
        let mut turns = TURNS;
        while let Some(sink) = &mut self.sink {
            if sink.queue.is_empty() {
                if sink.is_last {
                    // The other direction of a socket may go on; any other descriptor is closed.
                    if !sink.is_partial {
                        end_output(&sink.end.file);
                    }
                    self.sink = None;
                }
                break;
            }
            if turns == 0 || !sink.end.is_ready {
                break;
            }
            turns -= 1;
            match sink.write() {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => self.grants.count(count, spare),
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => {
                    sink.end.is_ready = false;
                }
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                Err(cause) => return Err(cause),
            }
        }
        Ok(turns == 0)
    }
}

impl Stream for Load {
    fn take(&mut self, input: Input) {
        match input {
            Input::Data(data) => self.receive(data),
            Input::Credit(count) => self.credit = self.credit.saturating_add(count.into()),
            Input::Silent(is_silent) => self.is_silent = is_silent,
            Input::Finish => {
                self.source = None;
                if let Some(sink) = &mut self.sink {
                    sink.is_last = true;
                }
            }
            Input::Signal(_) | Input::Caller(_) => {}
        }
    }

    fn note(&mut self, event: &Readiness) -> bool {
        if let Some(source) = &mut self.source {
            let has_end = event.is_read_closed() || event.is_error();
            source.end.is_ready |= event.is_readable() || has_end;
            // A read also stops short at urgent data.
            source.is_drained_by_short_read &= !has_end && !event.is_priority();
        }
        if let Some(sink) = &mut self.sink {
            sink.end.is_ready |= event.is_writable() || event.is_write_closed() || event.is_error();
        }
        event.is_error() && std::mem::take(&mut self.ends_with_error)
    }

    fn step(&mut self, turn: &mut Turn<'_>) -> io::Result<Wait> {
        if !std::mem::replace(&mut self.is_registered, true) {
            self.register(turn.registry, turn.token);
        }
        let more_to_write = self.write(turn.spare)?;
        let is_last = self.sink.as_ref().is_none_or(|sink| sink.is_last);
        let is_granted = is_last || self.grants.settle(&self.channel, turn)?;
        let buffer = std::mem::take(&mut turn.buffer);
        let more_to_read = self.read(turn, buffer);
        turn.buffer = buffer;
        let has_more = more_to_read? || more_to_write;
        Ok(match (&self.source, &self.sink) {
            (None, None) => Wait::Over,
            _ if self.is_silent && self.awaits_answer => return Err(Errno::TIMEDOUT.into()),
            _ if has_more => Wait::Turn,
            (Some(Source { held: Some(_), .. }), _) => Wait::Room,
            _ if !is_granted => Wait::Room,
            _ => Wait::Event,
        })
    }

    fn totals(&self) -> Totals {
        Totals {
            sent: self.sent,
            received: self.grants.passed,
            grown: self.grants.window.grown,
        }
    }
}

fn read_some(mut file: &File, buffer: Option<&mut [u8]>) -> io::Result<usize> {
    let buffer = buffer.unwrap_or_default();
    loop {
        return match file.read(buffer) {
            Err(cause) if cause.kind() == io::ErrorKind::Interrupted => continue,
            // The other end of a terminal was closed.
            Err(cause) if cause.raw_os_error() == Some(Errno::IO.raw_os_error()) => Ok(0),
            other => other,
        };
    }
}
