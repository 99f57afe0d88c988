//! The engine's thread: waits for sockets, commands and timers, and handles one connection at a time.
//!
//! `accept` accepts connections, `inbound` reads from them, `outbound` opens, writes and closes them, `leases` keeps
//! leases, a porter carries streams of sockets. A connection leaves its slot while it is handled, so that its code may borrow the whole driver.

mod accept;
mod gossip;
mod inbound;
mod leases;
mod outbound;

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use mio::event::Event as Readiness;
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use std::os::fd::AsRawFd;
use swarmlet_core::Uid;
use swarmlet_core::lease::Millis;

use crate::carry::{FIRST_TOKEN, Porter};
use crate::clock::{Alarm, boot_ms};
use crate::conn::Conn;
use crate::ending::Ending;
use crate::event::Event;
use crate::gossip::Gossip;
use crate::keepers::Keepers;
use crate::limits::{PLAIN_BUFFER, READ_BUFFER, STOP_MS};
use crate::listener::Listener;
use crate::mailbox::Command;
use crate::shared::Shared;
use crate::timers::Timers;

/// Tokens of the poll: the wake-up, the alarm, gossip, listeners, from `CONNS` on the slots of connections, then streams.
pub(crate) const WAKE: Token = Token(0);
const ALARM: Token = Token(1);
const GOSSIP: Token = Token(2);
const LISTENERS: usize = 3;
pub(crate) const MAX_LISTENERS: usize = 1024;
const CONNS: usize = LISTENERS + MAX_LISTENERS;
/// The largest number of ready sockets that one round handles.
const READINESS: usize = 1024;
/// Rounds for which a backlog may delay the end of leases.
const MOST_BEHIND: u32 = 64;

/// Hashes the ids of connections. The engine counts them up itself, so no peer can choose them to collide.
#[derive(Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64((*byte).into()));
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = (self.0 ^ id).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn finish(&self) -> u64 {
        self.0 ^ self.0 >> 32
    }
}

/// State of the thread.
pub(crate) struct Driver {
    poll: Poll,
    shared: Arc<Shared>,
    alarm: Alarm,
    now: Millis,
    listeners: Vec<Listener>,
    slots: Vec<Option<Box<Conn>>>,
    free: Vec<usize>,
    by_id: HashMap<u64, usize, BuildHasherDefault<IdHasher>>,
    /// The connection of each admitted node (server).
    by_node: HashMap<Uid, u64>,
    /// The addresses whose last handshake stalled (client).
    stalled: HashSet<SocketAddr>,
    timers: Timers,
    keepers: Keepers,
    gossip: Option<Box<Gossip>>,
    /// Made for the first stream.
    porter: Option<Box<Porter>>,
    /// Connections with more to read than one turn allows.
    ready: VecDeque<u64>,
    /// Connections whose events wait for room in the event queue.
    waiting: VecDeque<u64>,
    /// Waiting events of connections that have ended.
    orphans: VecDeque<VecDeque<Event>>,
    /// The newest changes of nodes, while they wait for room in the event queue.
    late: leases::Late,
    /// Rounds in a row that left sockets unread.
    behind: u32,
    /// When this round began to ask for readiness: it reads all that arrived before. A pause may lie between that and `now`.
    polled_at: Millis,
    /// When the coordinator last looked for late heartbeats.
    searched_at: Millis,
    stop_at: Option<Millis>,
    read_buffer: Vec<u8>,
    plain_buffer: Vec<u8>,
}

impl Driver {
    pub fn new(poll: Poll, shared: Arc<Shared>) -> io::Result<Self> {
        let alarm = Alarm::new()?;
        let fd = alarm.fd().as_raw_fd();
        poll.registry()
            .register(&mut SourceFd(&fd), ALARM, Interest::READABLE)?;
        Ok(Self {
            poll,
            shared,
            alarm,
            now: boot_ms(),
            listeners: Vec::new(),
            slots: Vec::new(),
            free: Vec::new(),
            by_id: HashMap::default(),
            by_node: HashMap::new(),
            stalled: HashSet::new(),
            timers: Timers::default(),
            keepers: Keepers::default(),
            gossip: None,
            porter: None,
            ready: VecDeque::new(),
            waiting: VecDeque::new(),
            orphans: VecDeque::new(),
            late: leases::Late::default(),
            behind: 0,
            polled_at: 0,
            searched_at: 0,
            stop_at: None,
            read_buffer: vec![0; READ_BUFFER],
            plain_buffer: vec![0; PLAIN_BUFFER],
        })
    }

    /// Runs until the engine stops.
    pub fn run(&mut self) -> io::Result<()> {
        let mut readiness = Events::with_capacity(READINESS);
        loop {
            let has_words = self.shared.carriers.connections.has_words();
            let timeout = (has_words || !self.ready.is_empty() || self.gossip_waits())
                .then_some(std::time::Duration::ZERO)
                .or_else(|| self.porter.as_ref()?.timeout());
            self.polled_at = boot_ms();
            match self.poll.poll(&mut readiness, timeout) {
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => continue,
                other => other?,
            }
            self.now = boot_ms();
            self.note_backlog(readiness.iter().count());
            // Commands come first: a peer's answer to a command must not be handled before the command.
            self.commands();
            for event in &readiness {
                self.on_ready(event);
            }
            self.go_on();
            self.carry();
            self.gossip_turn();
            self.deliver();
            self.time_passed();
            if self.is_done() {
                return Ok(());
            }
            self.arm()?;
            self.shared.went_round();
        }
    }

    /// Notes whether more waits than one round reads: until that is read, no node counts as silent.
    fn note_backlog(&mut self, sockets: usize) {
        let is_behind = sockets >= READINESS || !self.ready.is_empty();
        self.behind = if is_behind { self.behind + 1 } else { 0 };
    }

    fn on_ready(&mut self, event: &Readiness) {
        match event.token() {
            WAKE => {}
            ALARM => self.alarm.acknowledge(),
            GOSSIP => self.gossip_came(),
            Token(token) if token < CONNS => {
                self.accept(token - LISTENERS);
            }
            Token(FIRST_TOKEN..) => {
                if let Some(porter) = &mut self.porter {
                    porter.note(event);
                }
            }
            Token(token) => {
                let slot = token - CONNS;
                let (reads, ends) = (
                    event.is_readable(),
                    event.is_read_closed() || event.is_error(),
                );
                self.turn_of_slot(slot, |driver, conn| {
                    conn.readable |= reads || ends;
                    conn.read_closed |= ends;
                    driver.advance(conn)
                });
            }
        }
    }

    fn commands(&mut self) {
        for command in self.shared.mailbox.take() {
            self.command(command);
        }
    }

    fn command(&mut self, command: Command) {
        match command {
            Command::Listen(listener) => self.listen(*listener),
            Command::SetTls(listener, tls) => self.set_tls(listener, &tls),
            Command::Connect(dial) => self.dial(*dial),
            Command::Written(id) => self.turn(id, |driver, conn| driver.write(conn)),
            Command::Close(id, reason) => self.turn(id, |driver, conn| {
                driver.close(
                    conn,
                    Ending {
                        reason: reason.into(),
                        detail: String::new(),
                    },
                );
                Ok(())
            }),
            Command::Admit(id, uid, lease) => self.admit(id, uid, lease),
            Command::Cut(serials, answer) => {
                // The answer is lost when the caller has stopped waiting; the connections are closed all the same.
                let _ = answer.try_send(self.cut(&serials));
            }
            Command::Leases => {}
            Command::FirstReading => self.keepers.hurry(self.now),
            Command::Gossip(command) => self.gossip_command(command),
        }
    }

    /// Gives another turn to connections with more to read than one turn allows.
    fn go_on(&mut self) {
        for _ in 0..self.ready.len() {
            let Some(id) = self.ready.pop_front() else {
                return;
            };
            self.turn(id, |driver, conn| {
                conn.queued = false;
                driver.advance(conn)
            });
        }
    }

    /// Gives the streams of sockets a round, and sends what they have read.
    fn carry(&mut self) {
        let inbox = &self.shared.carriers.connections;
        if self.porter.is_none() && inbox.has_words() {
            let porter = Porter::new(Arc::clone(&self.shared), Arc::clone(inbox));
            self.porter = Some(Box::new(porter));
        }
        if let Some(porter) = &mut self.porter {
            self.shared.mailbox.mute();
            if !porter.round(self.poll.registry()) {
                self.porter = None;
            }
            self.commands();
        }
    }

    fn time_passed(&mut self) {
        while let Some((at, slot, id)) = self.timers.pop(self.now) {
            let is_live = |conn: &Conn| conn.id == id && conn.timer == Some(at);
            if self
                .slots
                .get(slot)
                .and_then(Option::as_deref)
                .is_some_and(is_live)
            {
                self.turn_of_slot(slot, |driver, conn| {
                    conn.timer = None;
                    driver.overdue(conn)
                });
            }
        }
        self.process_due_leases();
        self.wake_listeners();
        self.stop_passed();
    }

    /// Closes every listener and connection once the engine is stopping.
    fn stop_passed(&mut self) {
        if self.stop_at.is_some() || !self.shared.mailbox.is_stopping() {
            return;
        }
        self.stop_at = Some(self.now + STOP_MS);
        self.listeners.clear();
        let ids: Vec<u64> = self.by_id.keys().copied().collect();
        for id in ids {
            self.turn(id, |driver, conn| {
                driver.close(conn, Ending::new("stopped", ""));
                Ok(())
            });
        }
    }

    fn is_done(&mut self) -> bool {
        let Some(stop_at) = self.stop_at else {
            return false;
        };
        if self.now < stop_at && !self.by_id.is_empty() {
            return false;
        }
        let ids: Vec<u64> = self.by_id.keys().copied().collect();
        for id in ids {
            self.turn(id, |driver, conn| {
                driver.tell_closed(conn, Ending::new("stopped", ""));
                driver.remove(conn);
                Ok(())
            });
        }
        for command in self.shared.mailbox.take() {
            if let Command::Connect(dial) = command {
                self.shared.outboxes().remove(&dial.conn);
                self.shared
                    .events
                    .push(outbound::closed(dial.conn, Ending::new("stopped", "")));
            }
        }
        // These events go in beyond the queue's limit: no room will follow, and no event may be lost.
        for event in std::mem::take(&mut self.orphans).into_iter().flatten() {
            self.shared.events.push(event);
        }
        true
    }

    fn arm(&mut self) -> io::Result<()> {
        let rests = self
            .listeners
            .iter()
            .filter_map(|listener| listener.rest_until);
        let leases = self.shared.leases().next_deadline();
        let times = [
            self.timers.next(),
            self.keepers.next_deadline(),
            self.gossip.as_ref().map(|gossip| gossip.deadline_ms()),
            self.next_search(),
            leases,
            self.stop_at,
        ];
        self.alarm
            .arm(times.into_iter().flatten().chain(rests).min())
    }

    /// Runs `act` on connection `id`, if that connection still exists.
    fn turn(&mut self, id: u64, act: impl FnOnce(&mut Self, &mut Conn) -> Result<(), Ending>) {
        if let Some(slot) = self.by_id.get(&id).copied() {
            self.turn_of_slot(slot, act);
        }
    }

    fn turn_of_slot(
        &mut self,
        slot: usize,
        act: impl FnOnce(&mut Self, &mut Conn) -> Result<(), Ending>,
    ) {
        let Some(mut conn) = self.slots.get_mut(slot).and_then(Option::take) else {
            return;
        };
        if let Err(ending) = act(self, &mut conn) {
            self.end(&mut conn, ending);
        }
        // A connection that was removed during its turn is gone from the index.
        if self.by_id.get(&conn.id) != Some(&slot) {
            self.free.push(slot);
            return;
        }
        self.schedule(&mut conn);
        if let Some(place) = self.slots.get_mut(slot) {
            *place = Some(conn);
        }
    }

    /// Sets the timer of a connection if it has none that fires early enough.
    fn schedule(&mut self, conn: &mut Conn) {
        // At least 1 ms ahead: a deadline that stays in the past would keep `time_passed` in its loop.
        let Some(at) = conn.deadline().map(|at| at.max(self.now + 1)) else {
            return;
        };
        if conn.timer.is_none_or(|set| set > at) {
            conn.timer = Some(at);
            self.timers.add(at, conn.slot, conn.id);
        }
    }

    /// Stores a connection in a free slot and registers its socket with the poll.
    fn insert(&mut self, make: impl FnOnce(usize) -> Conn) -> Result<(), (Box<Conn>, io::Error)> {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        let mut conn = Box::new(make(slot));
        let interest = Interest::READABLE | Interest::WRITABLE;
        let token = Token(CONNS + slot);
        if let Err(cause) = self
            .poll
            .registry()
            .register(&mut conn.socket, token, interest)
        {
            self.free.push(slot);
            return Err((conn, cause));
        }
        self.by_id.insert(conn.id, slot);
        self.shared
            .outboxes()
            .insert(conn.id, Arc::clone(&conn.outbox));
        self.shared.stats.connections.up();
        self.schedule(&mut conn);
        if let Some(place) = self.slots.get_mut(slot) {
            *place = Some(conn);
        }
        Ok(())
    }
}
