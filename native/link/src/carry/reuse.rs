//! The two ends of a stream that carries one connection after another to the same replica (ADR 48).
//!
//! Only a connection that both sides have closed in order leaves its stream for the next one. Any failure ends the stream.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::event::Event as Readiness;
use socket2::SockRef;
use swarmlet_core::frame::Kind;

use super::load::Load;
use super::permit::{Admission, Permit};
use super::pool::{Caller, Idle, Pool};
use super::stream::{Input, Signal, Stream, Totals, Turn, Wait};
use crate::socket_end::{dial, disconnect};

/// How long the caller's end waits for another connection. The replica's end waits twice as long.
const IDLE_TIME: Duration = Duration::from_secs(2);
/// How long a replica may take to accept a connection, before Python tries the others too.
const ACCEPT_TIME: Duration = Duration::from_secs(1);

/// Sends the waiting signals; returns false when the connection has no room for all.
fn send_all(signals: &mut VecDeque<Signal>, load: &Load, turn: &Turn<'_>) -> io::Result<bool> {
    while let Some(signal) = signals.front() {
        if !load.channel.send(turn, Kind::Reuse, &[*signal as u8])? {
            return Ok(false);
        }
        signals.pop_front();
    }
    Ok(true)
}

#[derive(Debug)]
enum CallerPhase {
    Busy,
    /// In the pool, until a deadline.
    Idle(Instant),
    /// Waiting for the replica to accept a connection, until a deadline.
    Asking(Caller, Instant),
    Over,
}

/// The end on the node of the caller.
#[derive(Debug)]
pub(super) struct CallerEnd {
    load: Load,
    pool: Pool,
    target: String,
    own: Idle,
    phase: CallerPhase,
    /// Whether the replica's end takes further connections.
    is_offered: bool,
    has_failed: bool,
    unsent: VecDeque<Signal>,
}

impl CallerEnd {
    pub fn new(load: Load, pool: Pool, target: String, own: Idle) -> Self {
        Self {
            load,
            pool,
            target,
            own,
            phase: CallerPhase::Busy,
            is_offered: false,
            has_failed: false,
            unsent: VecDeque::new(),
        }
    }

    /// Takes the next step between two connections.
    fn advance(&mut self) {
        let now = Instant::now();
        let is_usable = self.is_offered && !self.has_failed && !self.load.is_silent;
        match self.phase {
            CallerPhase::Busy if is_usable && self.pool.add(&self.target, self.own.clone()) => {
                self.phase = CallerPhase::Idle(now + IDLE_TIME);
            }
            CallerPhase::Idle(end) | CallerPhase::Asking(_, end) if is_usable && now < end => {}
            _ => {
                if matches!(self.phase, CallerPhase::Asking(..)) {
                    self.pool.clear(&self.target); // the other streams would fare no better
                }
                if std::mem::take(&mut self.is_offered) {
                    self.unsent.push_back(Signal::Last);
                }
                self.phase = CallerPhase::Over;
            }
        }
    }
}

impl Stream for CallerEnd {
    fn take(&mut self, input: Input) {
        match (input, &self.phase) {
            (Input::Signal(Signal::Offer), CallerPhase::Busy) => self.is_offered = true,
            (Input::Signal(Signal::Last), _) => self.is_offered = false,
            (Input::Caller(caller), CallerPhase::Idle(_)) if self.is_offered => {
                self.phase = CallerPhase::Asking(caller, Instant::now() + ACCEPT_TIME);
                self.unsent.push_back(Signal::Next);
            }
            (Input::Signal(Signal::Accepted), CallerPhase::Asking(..)) => {
                let asking = std::mem::replace(&mut self.phase, CallerPhase::Busy);
                if let CallerPhase::Asking(caller, _) = asking
                    && let Some(socket) = caller.keep()
                {
                    self.load.attach(Arc::new(socket.into()), false);
                }
            }
            (input, _) => {
                self.is_offered &= !matches!(input, Input::Finish);
                self.load.take(input);
            }
        }
    }

    fn note(&mut self, event: &Readiness) -> bool {
        let has_failed = self.load.note(event);
        self.has_failed |= has_failed;
        has_failed
    }

    fn step(&mut self, turn: &mut Turn<'_>) -> io::Result<Wait> {
        match self.load.step(turn)? {
            Wait::Over => self.advance(),
            wait => return Ok(wait),
        }
        let is_sent = send_all(&mut self.unsent, &self.load, turn)?;
        Ok(match self.phase {
            CallerPhase::Over if is_sent => Wait::Over,
            _ => Wait::Time,
        })
    }

    fn totals(&self) -> Totals {
        self.load.totals()
    }
}

impl Drop for CallerEnd {
    fn drop(&mut self) {
        self.pool.remove(&self.target, &self.own);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplicaPhase {
    /// The first connection, before the offer. A coordinator drops the frames that come before its first credit.
    New,
    Busy,
    /// Without a connection, until a deadline.
    Idle(Instant),
    /// Connecting to the replica, until a deadline.
    Dialing(Instant),
    /// The stream ends with its current connection.
    Ending,
}

/// The end on the node of the replica. It connects the same socket again, which may be of a container's network.
#[derive(Debug)]
pub(super) struct ReplicaEnd {
    load: Load,
    permit: Permit,
    /// That of the current connection; Python counts the first one.
    admission: Option<Admission>,
    socket: Arc<File>,
    address: SocketAddr,
    phase: ReplicaPhase,
    is_asked: bool,
    unsent: VecDeque<Signal>,
}

impl ReplicaEnd {
    pub fn new(load: Load, permit: Permit, socket: Arc<File>, address: SocketAddr) -> Self {
        Self {
            load,
            permit,
            admission: None,
            socket,
            address,
            phase: ReplicaPhase::New,
            is_asked: false,
            unsent: VecDeque::new(),
        }
    }

    /// Returns the next phase of a stream without a connection.
    fn advance(&mut self) -> ReplicaPhase {
        let now = Instant::now();
        match self.phase {
            ReplicaPhase::New | ReplicaPhase::Ending => ReplicaPhase::Ending,
            ReplicaPhase::Dialing(end) => self.dialing(end),
            _ if !self.permit.holds(now) => self.refuse(),
            _ if std::mem::take(&mut self.is_asked) => {
                self.admission = self.permit.admit(now);
                if self.admission.is_some()
                    && disconnect(&self.socket)
                    && dial(&self.socket, self.address)
                {
                    self.dialing(now + ACCEPT_TIME)
                } else {
                    self.refuse()
                }
            }
            ReplicaPhase::Busy => {
                self.admission = None;
                ReplicaPhase::Idle(now + 2 * IDLE_TIME)
            }
            ReplicaPhase::Idle(end) if now < end => self.phase,
            ReplicaPhase::Idle(_) => self.refuse(),
        }
    }

    fn dialing(&mut self, end: Instant) -> ReplicaPhase {
        let socket = SockRef::from(&self.socket);
        if socket.peer_addr().is_ok() {
            self.load.attach(Arc::clone(&self.socket), true);
            self.unsent.push_back(Signal::Accepted);
            ReplicaPhase::Busy
        } else if matches!(socket.take_error(), Ok(None)) && Instant::now() < end {
            ReplicaPhase::Dialing(end)
        } else {
            self.refuse()
        }
    }

    fn refuse(&mut self) -> ReplicaPhase {
        self.unsent.push_back(Signal::Last);
        ReplicaPhase::Ending
    }
}

impl Stream for ReplicaEnd {
    fn take(&mut self, input: Input) {
        match input {
            Input::Signal(Signal::Next) => self.is_asked = true,
            // This resets a connection that was accepted after its caller had given up.
            Input::Signal(Signal::Last) | Input::Finish => {
                self.phase = ReplicaPhase::Ending;
                self.load.take(Input::Finish);
            }
            Input::Credit(_) if self.phase == ReplicaPhase::New => {
                self.phase = ReplicaPhase::Busy;
                self.unsent.push_back(Signal::Offer);
                self.load.take(input);
            }
            _ => self.load.take(input),
        }
    }

    fn note(&mut self, event: &Readiness) -> bool {
        self.load.note(event)
    }

    fn step(&mut self, turn: &mut Turn<'_>) -> io::Result<Wait> {
        loop {
            if !send_all(&mut self.unsent, &self.load, turn)? {
                return Ok(Wait::Room);
            }
            let wait = self.load.step(turn)?;
            if wait == Wait::Over {
                self.phase = self.advance();
            } else if self.is_asked && self.phase == ReplicaPhase::Busy {
                self.phase = self.refuse(); // the replica is still reading the last connection
            }
            if self.unsent.is_empty() {
                let goes_on = wait == Wait::Over && self.phase != ReplicaPhase::Ending;
                return Ok(if goes_on { Wait::Time } else { wait });
            }
        }
    }

    fn totals(&self) -> Totals {
        self.load.totals()
    }
}
