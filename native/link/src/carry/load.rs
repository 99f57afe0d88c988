//! Carries one stream: reads a descriptor and sends the bytes, and writes received bytes to another.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IoSlice, Read, Write};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Instant;

use mio::event::Event as Readiness;
use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use rustix::io::Errno;
use swarmlet_core::frame::{Kind, HEADER};

use super::inbox::Inbox;
use super::window::Window;
use super::{Carriage, Key};
use crate::outbox::Outbox;
use crate::shared::Shared;
use crate::socket_end::{end_output, is_peer_broken, mark_broken, reset_on_close};

/// Bytes of one frame, which with its header fills one TLS record. Control messages pass between two frames.
const CHUNK: usize = 16 * 1024 - HEADER;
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
        self.is_ready = registry
            .register(&mut SourceFd(&descriptor), token, interest)
            .is_err();
    }
}

#[derive(Debug)]
struct Source {
    end: End,
    /// Bytes that were read and wait for room in the outbox; empty at the end of the source.
    held: Option<Box<[u8]>>,
    /// It may be one end of a pair whose other end another stream has.
    may_be_paired: bool,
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

impl Drop for Sink {
    fn drop(&mut self) {
        if self.is_partial {
            mark_broken(&self.end.file);
        }
    }
}

/// A stream with its descriptors.
#[derive(Debug)]
pub(super) struct Load {
    pub key: Key,
    pub sent: u64,
    pub received: u64,
    /// Whether the stream waits for its turn.
    pub is_queued: bool,
    /// Whether the stream is listed as waiting for room in its outbox.
    pub is_listed: bool,
    pub token: Token,
    pub window: Window,
    outbox: Arc<Outbox>,
    credit: u64,
    /// Bytes that the peer may send again, but has no credit for yet.
    owed: usize,
    /// Bytes of `owed` that the engine's thread accepts already.
    promised: usize,
    ends_with_source: bool,
    /// Whether a failure of its socket has still to end the stream.
    pub ends_with_error: bool,
    /// Whether the peer is silent; the stream then ends as soon as it awaits an answer.
    pub is_silent: bool,
    /// Whether bytes were sent since the last ones arrived.
    awaits_answer: bool,
    source: Option<Source>,
    sink: Option<Sink>,
}

impl Load {
    pub fn new(key: Key, outbox: Arc<Outbox>, carriage: Carriage) -> io::Result<Self> {
        let source = carriage.source.map(End::new).transpose()?;
        let sink = carriage.sink.map(End::new).transpose()?;
        let window = carriage.window as usize;
        let owed = if carriage.is_told || sink.is_none() {
            0
        } else {
            window
        };
        Ok(Self {
            key,
            sent: 0,
            received: 0,
            is_queued: false,
            is_listed: false,
            token: Token(0),
            window: Window::new(window, carriage.most_window as usize, Instant::now()),
            outbox,
            credit: carriage.credit.into(),
            owed,
            promised: owed,
            ends_with_source: carriage.ends_with_source,
            ends_with_error: carriage.ends_with_error,
            is_silent: false,
            awaits_answer: false,
            source: source.map(|end| Source {
                end,
                held: None,
                may_be_paired: carriage.ends_with_error,
            }),
            sink: sink.map(|end| Sink {
                is_partial: (!carriage.ends_with_source && reset_on_close(&end.file))
                    || carriage.ends_with_error,
                end,
                queue: VecDeque::new(),
                at: 0,
                is_last: false,
            }),
        })
    }

    /// Registers the source and the sink with one token.
    pub fn register(&mut self, registry: &Registry, token: Token) {
        self.token = token;
        match (&mut self.source, &mut self.sink) {
            (Some(source), Some(sink)) if Arc::ptr_eq(&source.end.file, &sink.end.file) => {
                let both = Interest::READABLE | Interest::WRITABLE;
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

    /// Notes what the poll reports of a descriptor.
    pub fn ready(&mut self, event: &Readiness) {
        if let Some(source) = &mut self.source {
            source.end.is_ready |=
                event.is_readable() || event.is_read_closed() || event.is_error();
        }
        if let Some(sink) = &mut self.sink {
            sink.end.is_ready |= event.is_writable() || event.is_write_closed() || event.is_error();
        }
    }

    pub fn grant(&mut self, count: u32) {
        self.credit = self.credit.saturating_add(count.into());
    }

    /// Queues received bytes for the sink; empty `data` is the end.
    pub fn take(&mut self, data: Box<[u8]>) {
        (self.awaits_answer, self.is_silent) = (false, false);
        if let Some(sink) = &mut self.sink {
            if data.is_empty() {
                (sink.is_last, sink.is_partial) = (true, false);
            } else {
                sink.queue.push_back(data);
            }
        }
    }

    /// Stops reading, and ends once all received bytes are written: the peer sends no more.
    pub fn finish(&mut self) {
        self.source = None;
        if let Some(sink) = &mut self.sink {
            sink.is_last = true;
        }
    }

    /// Returns whether data or credit waits for room in the outbox.
    pub fn is_blocked(&self) -> bool {
        self.promised > 0
            || self
                .source
                .as_ref()
                .is_some_and(|source| source.held.is_some())
    }

    pub fn is_over(&self) -> bool {
        self.source.is_none() && self.sink.is_none()
    }

    /// Reads and writes without blocking; returns true when more can be moved at once.
    pub fn step(
        &mut self,
        shared: &Shared,
        inbox: &Inbox,
        buffer: &mut [u8],
        spare: &mut usize,
    ) -> io::Result<bool> {
        let more_to_write = self.write(spare)?;
        self.settle(shared, inbox)?;
        let more_to_read = self.read(shared, buffer)?;
        if self.is_silent && self.awaits_answer {
            return Err(Errno::TIMEDOUT.into());
        }
        Ok(more_to_write || more_to_read)
    }

    fn read(&mut self, shared: &Shared, buffer: &mut [u8]) -> io::Result<bool> {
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
                    let frames = (self.outbox.room_for_data() / (HEADER + CHUNK)).max(1);
                    let credit = usize::try_from(self.credit).unwrap_or(usize::MAX);
                    let most = credit.min(frames * CHUNK).min(buffer.len());
                    match read_some(&source.end.file, buffer.get_mut(..most)) {
                        Ok(0) if source.may_be_paired && is_peer_broken(&source.end.file) => {
                            return Err(Errno::CONNRESET.into());
                        }
                        Ok(count) => buffer.get(..count).unwrap_or_default(),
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
                if !send(shared, self.key, &self.outbox, Kind::Data, frame)? {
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
                Ok(count) => {
                    self.owed += count + self.window.count(count, spare, Instant::now);
                    self.received += count as u64;
                }
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => {
                    sink.end.is_ready = false;
                }
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                Err(cause) => return Err(cause),
            }
        }
        Ok(turns == 0)
    }

    /// Grants the peer new credit for written bytes, once they are a quarter of the window.
    fn settle(&mut self, shared: &Shared, inbox: &Inbox) -> io::Result<()> {
        let is_last = self.sink.as_ref().is_none_or(|sink| sink.is_last);
        if is_last || self.owed < self.window.size.div_ceil(4) {
            return Ok(());
        }
        // The limit rises first: the peer may use the credit before this thread goes on.
        inbox.granted(self.key, self.owed - self.promised);
        self.promised = self.owed;
        let count = u32::try_from(self.owed).unwrap_or(u32::MAX);
        let payload = count.to_be_bytes();
        if send(shared, self.key, &self.outbox, Kind::Credit, &payload)? {
            (self.owed, self.promised) = (0, 0);
        }
        Ok(())
    }
}

fn send(
    shared: &Shared,
    key: Key,
    outbox: &Outbox,
    kind: Kind,
    payload: &[u8],
) -> io::Result<bool> {
    shared
        .send(key.0, outbox, kind, key.1, payload)
        .map_err(|_| Errno::PROTO.into())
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
