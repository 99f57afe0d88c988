//! The membership of one node: its parts, and the handling of packets.

use std::net::SocketAddr;

use super::config::Config;
use super::detect::{Probe, Relay};
use super::health::{Clock, Health, Limit, MS};
use super::log::Log;
use super::member::Member;
use super::queue::{Item, Queue};
use super::rng::Rng;
use super::statement::{MAX_EVENT, MAX_META, Record, SignedCredential, UserEvent, Word};
use super::sync::Sync;
use super::table::{Slot, Table};
use super::wire::{Message, Payload};
use super::{Event, Now, Peer, State, Stats, Why, World};

/// The slot of this node itself.
pub(super) const ME: Slot = 0;
/// Time between refutations, and how many may follow at once.
const REFUTE: (u64, u64) = (1_000 * MS, 3);
/// Time for which statements of a member are ignored after it forwarded a forged one.
const MUTED: u64 = 10_000 * MS;
/// The most messages that are handled in one packet. More than 60 pings would fit, but no node sends them.
const MAX_MESSAGES: usize = 64;

/// This node, as it introduces itself to others.
#[derive(Clone, Copy, Debug)]
pub struct Me<'a> {
    /// Its credential with the coordinator's signature.
    pub credential: &'a [u8],
    /// Drawn at random at the start of the process.
    pub boot: [u8; 8],
    /// The address at which it listens.
    pub addr: SocketAddr,
    /// [`super::NO_UDP`] or 0.
    pub flags: u8,
    /// Its description of itself, at most [`MAX_META`] bytes.
    pub meta: &'a [u8],
}

/// The times of one call.
#[derive(Clone, Copy, Default)]
pub(super) struct Moment {
    /// Running time, for timers.
    pub run: u64,
    /// The caller's boot clock, for views and for round trips.
    pub mono: u64,
    pub cluster: u64,
}

/// The times at which work is due, in running time; `u64::MAX` is never.
pub(super) struct Timers {
    pub probe: u64,
    pub gossip: u64,
    /// The duration between the next round of gossip and the one after it.
    pub pause: u64,
    pub reconnect: u64,
    pub join: u64,
    pub sync: u64,
    pub refute: u64,
}

/// SWIM with Lifeguard for one node.
pub struct Membership {
    pub(super) config: Config,
    pub(super) table: Table,
    pub(super) news: Queue,
    pub(super) events: Queue,
    pub(super) log: Log,
    pub(super) health: Health,
    pub(super) clock: Clock,
    pub(super) at: Moment,
    pub(super) started: u64,
    pub(super) timers: Timers,
    pub(super) probe: Option<Probe>,
    /// Probes that were answered lately; see [`Membership::alarm`].
    pub(super) calm: u8,
    pub(super) checks: Limit,
    /// The number of the last probe by this node while UDP did not reach it.
    pub(super) knocked: Option<u32>,
    pub(super) relays: Vec<Relay>,
    pub(super) deadlines: super::suspect::Deadlines,
    pub(super) sync: Sync,
    pub(super) rng: Rng,
    pub(super) rate: Limit,
    pub(super) refutes: Limit,
    pub(super) event_number: u64,
    pub(super) stats: Stats,
    pub(super) expelled: bool,
    pub(super) out: Payload,
}

/// The answer that one packet requires.
pub(super) struct Talk {
    pub slot: Slot,
    pub peer: Peer,
    ack: Option<u32>,
    reveal: bool,
    hash: Option<u64>,
}

impl Membership {
    /// Makes the membership of a node that knows only itself.
    ///
    /// # Errors
    /// The name of the field of the configuration that is out of its bounds, or `credential` or `meta`.
    pub fn new(
        config: Config,
        me: &Me<'_>,
        seed: u64,
        now: Now,
        world: &mut dyn World,
    ) -> Result<Self, &'static str> {
        config.check()?;
        let credential = SignedCredential::parse(me.credential).ok_or("credential")?;
        if me.meta.len() > MAX_META {
            return Err("meta");
        }
        let mut made = Self::empty(config, Rng::new(seed), now);
        let mut myself = Member::new(credential, me.addr);
        myself.state = State::Alive;
        myself.since = now.mono_us;
        made.table.insert(myself);
        made.advance(now);
        let told = (me.addr, me.flags, me.meta);
        made.publish(now.cluster_ms, me.boot, false, told, world);
        Ok(made)
    }

    /// Makes a membership without any member, not even this node.
    fn empty(config: Config, mut rng: Rng, now: Now) -> Self {
        Self {
            table: Table::new(rng.next()),
            news: Queue::new(config.max_members as usize + 256),
            events: Queue::new(256),
            log: Log::default(),
            health: Health::default(),
            clock: Clock::default(),
            at: Moment::default(),
            started: now.mono_us,
            timers: Timers::first(now, &config, &mut rng),
            probe: None,
            calm: 0,
            checks: Limit::default(),
            knocked: None,
            relays: Vec::with_capacity(super::detect::MAX_RELAYS),
            deadlines: super::suspect::Deadlines::default(),
            sync: Sync::default(),
            rate: Limit::default(),
            refutes: Limit::default(),
            event_number: now.cluster_ms,
            stats: Stats::default(),
            expelled: false,
            out: Payload::default(),
            config,
            rng,
        }
    }

    /// Handles the messages of one packet from `from`. Returns when [`Membership::tick`] is due, in boot-clock time.
    ///
    /// The sender is authenticated and `from.addr` is where the packet came from; the answer goes there.
    pub fn receive(&mut self, from: Peer, payload: &[u8], now: Now, world: &mut dyn World) -> u64 {
        self.advance(now);
        self.stats.received += 1;
        let slot = self.table.find(&from.uid).filter(|slot| *slot != ME);
        let Some(slot) = slot.filter(|_| !self.expelled) else {
            self.stats.strangers += 1;
            return self.deadline();
        };
        let mut talk = Talk {
            slot,
            peer: from,
            ack: None,
            reveal: false,
            hash: None,
        };
        let mut rest = payload;
        let is_muted = self.is_muted(slot);
        for _ in 0..MAX_MESSAGES {
            if rest.is_empty() {
                break;
            }
            if let Some(after) = self.after_known(rest).filter(|_| !is_muted) {
                self.stats.stale += 1;
                rest = after;
                continue;
            }
            let Some(message) = Message::take(&mut rest) else {
                self.stats.malformed += 1;
                break;
            };
            if !self.hear(message, &mut talk, world) {
                break;
            }
        }
        self.answer(&talk, world);
        self.deadline()
    }

    /// Handles one message; returns false when the rest of the packet must be ignored.
    fn hear(&mut self, message: Message<'_>, talk: &mut Talk, world: &mut dyn World) -> bool {
        match message {
            Message::Ping(nonce, hash) => {
                talk.ack = Some(nonce);
                talk.hash = Some(hash);
            }
            Message::Ack(nonce, hash) => {
                talk.hash = Some(hash);
                self.acked(nonce, talk.peer, world);
            }
            Message::PingReq(nonce, target) => self.help(nonce, target, talk.peer, world),
            Message::Nack(nonce) => self.nacked(nonce, talk.peer.uid),
            Message::Doubt(incarnation) => {
                talk.reveal = true;
                self.doubted(incarnation, world);
            }
            Message::Unknown(_) => self.stats.unknown += 1,
            statement => return self.listen(statement, talk.slot, world),
        }
        true
    }

    /// Handles a statement that a member forwarded. If it is forged, returns false and ignores the member's statements
    /// for a while.
    fn listen(&mut self, statement: Message<'_>, slot: Slot, world: &mut dyn World) -> bool {
        let run = self.at.run;
        if self.is_muted(slot) {
            return false;
        }
        let sound = self.take(statement, true, world);
        if let Some(member) = self.table.get_mut(slot).filter(|_| !sound) {
            member.muted_until = run + MUTED;
        }
        sound && !self.expelled
    }

    fn is_muted(&self, slot: Slot) -> bool {
        let member = self.table.get(slot);
        member.is_some_and(|member| member.muted_until > self.at.run)
    }

    fn answer(&mut self, talk: &Talk, world: &mut dyn World) {
        if let Some(hash) = talk.hash {
            self.compare(hash);
        }
        if self.expelled || (talk.ack.is_none() && !talk.reveal) {
            return;
        }
        self.out.clear();
        if let Some(nonce) = talk.ack {
            let hash = self.view_hash();
            Message::Ack(nonce, hash).put(&mut self.out);
        }
        self.put_doubt(talk.slot);
        if talk.reveal {
            self.put_record(ME);
        }
        self.piggyback();
        self.send(talk.peer, world);
    }

    /// Announces that this node leaves. The owner must go on ticking for about a second, so that all members receive
    /// that. A node that comes back needs another `Membership`.
    pub fn leave(&mut self, now: Now, world: &mut dyn World) -> u64 {
        self.advance(now);
        self.update_record(true, None, world);
        self.timers.gossip = self.at.run;
        self.tick(now, world)
    }

    /// Announces another address, flags or description of this node.
    ///
    /// Returns false, and changes nothing, when `meta` is too long.
    pub fn update(
        &mut self,
        addr: SocketAddr,
        flags: u8,
        meta: &[u8],
        now: Now,
        world: &mut dyn World,
    ) -> bool {
        self.advance(now);
        let told = meta.len() <= MAX_META;
        let told = told && self.update_record(false, Some((addr, flags, meta)), world);
        if !self.talks() {
            // From now on only the coordinator sends news to this node, and only on request.
            self.timers.sync = self.at.run;
        }
        told
    }

    /// Sends an event to every member once.
    ///
    /// Returns its number, or `None` when the payload is longer than [`MAX_EVENT`].
    pub fn broadcast(&mut self, payload: &[u8], now: Now, world: &mut dyn World) -> Option<u64> {
        self.advance(now);
        if payload.len() > MAX_EVENT || self.expelled {
            return None;
        }
        self.event_number += 1;
        let event = UserEvent {
            origin: self.uid(),
            number: self.event_number,
            at_ms: self.at.cluster,
            payload,
        };
        let whole = event.sign(world)?;
        if let Some(me) = self.table.get_mut(ME) {
            me.take_event(event.number);
        }
        self.log.keep(&event, &whole);
        self.tell(Item::Event(event.origin, event.number), false);
        Some(event.number)
    }

    /// Applies a statement from a trusted place, such as a verdict that the coordinator just signed, and forwards it.
    pub fn announce(&mut self, message: &[u8], now: Now, world: &mut dyn World) -> bool {
        self.advance(now);
        let mut rest = message;
        match Message::take(&mut rest) {
            Some(statement) if rest.is_empty() => self.take(statement, true, world),
            _ => false,
        }
    }

    /// Updates the time.
    pub(super) fn advance(&mut self, now: Now) {
        let (run, stalled) = self.clock.advance(now.mono_us, self.config.stall_ms);
        self.at = Moment {
            run,
            mono: now.mono_us,
            cluster: now.cluster_ms,
        };
        if stalled {
            self.stats.stalls += 1;
            self.woke();
        }
    }

    /// Refutes a suspicion of this node with its next incarnation, unless that was done already.
    pub(super) fn doubted(&mut self, incarnation: u64, world: &mut dyn World) {
        let current = self.me().map_or(0, |me| me.incarnation);
        let (period, burst) = REFUTE;
        if incarnation != current {
            return;
        }
        if !self.refutes.allow(self.at.run, period, burst) {
            self.timers.refute = self.timers.refute.min(self.at.run + period);
            return;
        }
        self.refute(world);
    }

    /// Announces that this node is alive, in its next incarnation.
    pub(super) fn refute(&mut self, world: &mut dyn World) {
        self.timers.refute = u64::MAX;
        self.health.worse(1, &self.config);
        self.stats.refuted += 1;
        self.update_record(false, None, world);
    }

    /// Publishes the next record of this node; without `told`, address, flags and description stay as they were.
    pub(super) fn update_record(
        &mut self,
        left: bool,
        told: Option<(SocketAddr, u8, &[u8])>,
        world: &mut dyn World,
    ) -> bool {
        let Some(me) = self.me() else {
            return false;
        };
        let (whole, next, boot) = (me.record, me.incarnation.saturating_add(1), me.boot);
        let Some(record) = Record::parse(whole.as_slice()) else {
            return false;
        };
        let told = told.unwrap_or((record.addr, record.flags, record.meta));
        self.publish(next, boot, left || record.left, told, world)
    }

    /// Signs a record of this node, installs and announces it.
    pub(super) fn publish(
        &mut self,
        incarnation: u64,
        boot: [u8; 8],
        left: bool,
        (addr, flags, meta): (SocketAddr, u8, &[u8]),
        world: &mut dyn World,
    ) -> bool {
        let record = Record {
            uid: self.uid(),
            incarnation,
            boot,
            left,
            flags,
            addr,
            meta,
        };
        let Some(whole) = record.sign(world) else {
            return false;
        };
        let state = if left { State::Left } else { State::Alive };
        self.install(ME, &record, whole.as_slice());
        self.turn(ME, state, Why::Itself);
        let version = self.me().map_or(0, |me| me.version);
        self.tell(Item::Record(ME, version), true);
        true
    }

    pub(super) fn expel(&mut self, word: Word, world: &mut dyn World) {
        if !self.expelled {
            self.expelled = true;
            world.event(Event::Expelled(word));
        }
    }
}
