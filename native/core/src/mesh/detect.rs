//! Detects failures: probes members, directly and through helpers, and accuses those that do not answer.

use super::config::MAX_HELPERS;
use super::health::{MS, smooth_rtt};
use super::membership::{ME, Membership, Timers};
use super::rng::Rng;
use super::statement::kind;
use super::table::Slot;
use super::wire::Message;
use super::{Config, Now, Peer, State, World};
use crate::Uid;

/// The most probes that this node does for others at a time, and for one of them.
pub(super) const MAX_RELAYS: usize = 32;
const MAX_RELAYS_EACH: usize = 4;
/// Answered probes in a row from which a node may be quiet. It counts one more, and each new suspicion takes one back:
/// a single crash changes nothing, and two end the quiet.
const CALM_PROBES: u8 = 5;
/// Time between checks out of turn, and how many may follow at once: all connections may end together.
const CHECKS: (u64, u64) = (10 * MS, 100);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Asked,
    AskedAgain,
    Helped,
}

/// The probe of this interval.
pub(super) struct Probe {
    slot: Slot,
    uid: Uid,
    nonce: u32,
    sent_mono: u64,
    started: u64,
    timeout: u64,
    ends: u64,
    stage: Stage,
    pub next: u64,
    helpers: [Uid; MAX_HELPERS as usize],
    asked: u8,
    nacks: u8,
}

/// A probe that another member asked for.
pub(super) struct Relay {
    for_whom: Peer,
    their_nonce: u32,
    slot: Slot,
    uid: Uid,
    nonce: u32,
    again: bool,
    ends: u64,
    pub next: u64,
}

impl Timers {
    pub fn first(now: Now, config: &Config, rng: &mut Rng) -> Self {
        // Nodes that were started together do not all probe at the same moment.
        let interval = u64::from(config.probe_interval_ms) * MS;
        Self {
            probe: now.mono_us + rng.below(interval as usize) as u64,
            gossip: u64::MAX,
            pause: 0,
            reconnect: now.mono_us + u64::from(config.reconnect_ms) * MS,
            join: u64::MAX,
            sync: now.mono_us + u64::from(config.sync_max_ms) * MS,
            refute: u64::MAX,
        }
    }
}

impl Membership {
    /// Does the work that is due. Returns when to call again, in boot-clock time.
    pub fn tick(&mut self, now: Now, world: &mut dyn World) -> u64 {
        self.advance(now);
        if !self.expelled {
            if self.at.run >= self.timers.refute {
                self.refute(world);
            }
            self.judge(world);
            self.relay(world);
            self.detect(world);
            self.gossip(world);
            self.reconnect(world);
            self.seek(world);
        }
        self.deadline()
    }

    /// Returns when the next work is due.
    pub(super) fn deadline(&mut self) -> u64 {
        let judge = self.deadlines.peek().map_or(u64::MAX, |first| first.0.0);
        let relay = self.relays.iter().map(|relay| relay.next).min();
        let probe = self.probe.as_ref().map_or(self.timers.probe, |p| p.next);
        let Timers {
            gossip,
            reconnect,
            join,
            sync,
            refute,
            ..
        } = self.timers;
        let times = [gossip, reconnect, join, sync, refute, judge, probe];
        let soonest = times.into_iter().chain(relay).min().unwrap_or(u64::MAX);
        let at = if self.expelled { u64::MAX } else { soonest };
        self.clock.promise(at)
    }

    /// Drops all probes after this node was paused: their answers may have come in the meantime.
    pub(super) fn woke(&mut self) {
        self.health.worse(1, &self.config);
        self.probe = None;
        self.relays.clear();
        let interval = u64::from(self.config.probe_interval_ms) * MS;
        self.timers.probe = self.timers.probe.max(self.at.run + interval / 4);
    }

    fn detect(&mut self, world: &mut dyn World) {
        if let Some(probe) = self.probe.take() {
            if self.at.run < probe.next {
                self.probe = Some(probe);
                return;
            }
            self.pursue(probe, world);
        }
        if self.probe.is_none() && self.at.run >= self.timers.probe {
            self.begin(world);
        }
    }

    fn begin(&mut self, world: &mut dyn World) {
        let interval = self.interval();
        let pause = self.quiet_pause().unwrap_or(0).max(interval);
        self.timers.probe = self.at.run + pause;
        if self.talks() {
            let chosen = self.table.next_probe(&mut self.rng);
            self.probe = chosen.and_then(|slot| self.probe_of(slot, world));
        }
    }

    /// Returns the length of a probe, which grows while this node is slow.
    fn interval(&self) -> u64 {
        self.health
            .stretch(u64::from(self.config.probe_interval_ms) * MS)
    }

    /// Draws the time until the next probe if this node is quiet.
    fn quiet_pause(&mut self) -> Option<u64> {
        let uid = self.config.watcher.filter(|_| self.calm >= CALM_PROBES)?;
        let watcher = self.table.get(self.table.find(&uid)?)?;
        let pause = u64::from(self.config.quiet_interval_ms()) * MS;
        (watcher.state == State::Alive && watcher.has_udp()).then(|| self.rng.about(pause))
    }

    /// Takes back so many answered probes; a node that is no longer quiet then probes again by the time `by`.
    pub(super) fn alarm(&mut self, weight: u8, by: u64) {
        let was_calm = self.calm >= CALM_PROBES;
        self.calm = self.calm.saturating_sub(weight);
        if was_calm && self.calm < CALM_PROBES && self.config.watcher.is_some() {
            self.timers.probe = self.timers.probe.min(by);
        }
    }

    /// Probes a member out of turn, and asks helpers at once. Returns when [`Membership::tick`] is due.
    ///
    /// Helpers accuse by themselves, so many members can be checked at a time.
    pub fn check(&mut self, uid: &Uid, now: Now, world: &mut dyn World) -> u64 {
        self.advance(now);
        let slot = self.table.find(uid).filter(|slot| {
            let member = self.table.get(*slot);
            *slot != ME && member.is_some_and(|one| one.state == State::Alive && one.has_udp())
        });
        let (period, burst) = CHECKS;
        let slot = slot.filter(|_| self.talks() && self.checks.allow(self.at.run, period, burst));
        if let Some(mut probe) = slot.and_then(|slot| self.probe_of(slot, world)) {
            self.ask_helpers(&mut probe, world);
            self.probe.get_or_insert(probe);
        }
        self.deadline()
    }

    /// Sends the first ping of a probe.
    fn probe_of(&mut self, slot: Slot, world: &mut dyn World) -> Option<Probe> {
        let run = self.at.run;
        let timeout = self
            .health
            .stretch(u64::from(self.config.probe_timeout_ms) * MS);
        let probe = Probe {
            slot,
            uid: self.table.get(slot)?.uid,
            nonce: self.rng.next() as u32,
            sent_mono: self.at.mono,
            started: run,
            timeout,
            ends: run + self.interval(),
            stage: Stage::Asked,
            next: run + timeout / 2,
            helpers: [[0; 16]; MAX_HELPERS as usize],
            asked: 0,
            nacks: 0,
        };
        self.stats.probes += 1;
        self.ping(slot, probe.nonce, world);
        Some(probe)
    }

    /// Moves an unanswered probe to its next stage.
    fn pursue(&mut self, mut probe: Probe, world: &mut dyn World) {
        let same = self.table.get(probe.slot).map(|member| member.uid) == Some(probe.uid);
        match probe.stage {
            _ if !same => {}
            Stage::Asked => {
                self.ping(probe.slot, probe.nonce, world);
                probe.stage = Stage::AskedAgain;
                probe.next = probe.started + probe.timeout;
                self.probe = Some(probe);
            }
            Stage::AskedAgain => {
                self.ask_helpers(&mut probe, world);
                self.probe = Some(probe);
            }
            Stage::Helped => {
                self.stats.unanswered += 1;
                self.alarm(u8::MAX, probe.ends);
                let missing = probe.asked.saturating_sub(probe.nacks);
                let by = if probe.asked == 0 { 1 } else { missing };
                self.health.worse(by, &self.config);
                self.accuse(probe.slot, world);
            }
        }
    }

    pub(super) fn ping(&mut self, slot: Slot, nonce: u32, world: &mut dyn World) {
        let Some(peer) = self.table.get(slot).map(|member| member.peer()) else {
            return;
        };
        self.out.clear();
        let hash = self.view_hash();
        Message::Ping(nonce, hash).put(&mut self.out);
        self.put_doubt(slot);
        self.piggyback();
        self.send(peer, world);
    }

    fn ask_helpers(&mut self, probe: &mut Probe, world: &mut dyn World) {
        (probe.stage, probe.next) = (Stage::Helped, probe.ends);
        let count = usize::from(self.config.helpers);
        let drawn = self.table.draw_some::<{ MAX_HELPERS as usize }>(
            count,
            Some(probe.slot),
            &mut self.rng,
        );
        for (slot, helper) in drawn.as_slice().iter().zip(&mut probe.helpers) {
            let Some(peer) = self.table.get(*slot).map(|member| member.peer()) else {
                continue;
            };
            *helper = peer.uid;
            probe.asked += 1;
            self.out.clear();
            Message::PingReq(probe.nonce, probe.uid).put(&mut self.out);
            self.piggyback();
            self.send(peer, world);
        }
    }

    /// Handles an answer: of the probed member, of a helper, or of a member that was probed for another.
    pub(super) fn acked(&mut self, nonce: u32, from: Peer, world: &mut dyn World) {
        let answered = self.probe.as_ref().is_some_and(|probe| {
            let helped = probe.asked > 0 && probe.helpers.contains(&from.uid);
            probe.nonce == nonce && (probe.uid == from.uid || helped)
        });
        if self.knocked.take_if(|knock| *knock == nonce).is_some() {
            self.stats.answered += 1;
        }
        if let Some(probe) = self.probe.take_if(|_| answered) {
            self.stats.answered += 1;
            self.calm = self.calm.min(CALM_PROBES) + 1;
            self.health.better();
            let rtt = self.at.mono.saturating_sub(probe.sent_mono);
            let member = self.table.get_mut(probe.slot);
            let first = probe.stage == Stage::Asked && probe.uid == from.uid;
            if let Some(member) = member.filter(|_| first) {
                member.rtt_us = smooth_rtt(member.rtt_us, rtt);
            }
            return;
        }
        let relayed = |relay: &Relay| relay.nonce == nonce && relay.uid == from.uid;
        while let Some(at) = self.relays.iter().position(relayed) {
            let relay = self.relays.swap_remove(at);
            self.out.clear();
            let hash = self.view_hash();
            Message::Ack(relay.their_nonce, hash).put(&mut self.out);
            self.piggyback();
            self.send(relay.for_whom, world);
        }
    }

    /// Handles the report of a helper that got no answer either. When all helpers report that, there is nothing to wait
    /// for.
    pub(super) fn nacked(&mut self, nonce: u32, from: Uid) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.nonce == nonce) {
            if let Some(helper) = probe.helpers.iter_mut().find(|uid| **uid == from) {
                *helper = [0; 16];
                probe.nacks += 1;
            }
            if probe.nacks >= probe.asked && probe.stage == Stage::Helped {
                probe.next = probe.next.min(probe.started + 2 * probe.timeout);
            }
        }
    }

    /// Probes a member for another one.
    pub(super) fn help(&mut self, nonce: u32, target: Uid, from: Peer, world: &mut dyn World) {
        let slot = self.table.find(&target).filter(|slot| *slot != ME);
        let Some(slot) = slot.filter(|_| self.relays.len() < MAX_RELAYS) else {
            return;
        };
        let theirs = self
            .relays
            .iter()
            .filter(|relay| relay.for_whom.uid == from.uid);
        if theirs.count() >= MAX_RELAYS_EACH
            || self.table.get(slot).is_none_or(|member| !member.has_udp())
        {
            return;
        }
        // A member that many others ask about is probed once for all of them, so that helpers do not multiply packets.
        let under_way = self.relays.iter().find(|relay| relay.uid == target);
        let shared = under_way.map(|relay| (relay.nonce, relay.ends));
        let timeout = u64::from(self.config.probe_timeout_ms) * MS;
        let (own, ends) = match shared {
            Some(shared) => shared,
            None => (self.rng.next() as u32, self.at.run + timeout * 9 / 10),
        };
        let again = shared.is_some();
        self.relays.push(Relay {
            for_whom: from,
            their_nonce: nonce,
            slot,
            uid: target,
            nonce: own,
            again,
            ends,
            next: if again {
                ends
            } else {
                self.at.run + timeout / 2
            },
        });
        if !again {
            self.ping(slot, own, world);
        }
    }

    /// Repeats probes for other members, or reports to them that there was no answer. A helper that got no answer may
    /// accuse, too.
    fn relay(&mut self, world: &mut dyn World) {
        let run = self.at.run;
        while let Some(at) = self.relays.iter().position(|relay| relay.next <= run) {
            let mut relay = self.relays.swap_remove(at);
            let same = self.table.get(relay.slot).map(|member| member.uid) == Some(relay.uid);
            if !same {
                continue;
            }
            if !relay.again {
                self.ping(relay.slot, relay.nonce, world);
                relay.again = true;
                relay.next = relay.ends.max(run + 1);
                self.relays.push(relay);
                continue;
            }
            let accusation = match self.health.may_second(&self.config) {
                true => self.accuse(relay.slot, world),
                false => None,
            };
            self.out.clear();
            Message::Nack(relay.their_nonce).put(&mut self.out);
            if let Some(whole) = accusation {
                super::wire::put(&mut self.out, kind::ACCUSATION, &[&whole]);
            }
            self.piggyback();
            self.send(relay.for_whom, world);
        }
    }

    /// Probes one of the lost members, so that both halves of a healed partition find each other.
    fn reconnect(&mut self, world: &mut dyn World) {
        if self.at.run < self.timers.reconnect {
            return;
        }
        let pause = u64::from(self.config.reconnect_ms) * MS;
        // Of the two halves, that without the coordinator is not quiet.
        let pause = match self.quiet_pause() {
            Some(quiet) => pause.max(2 * quiet),
            None => self.rng.about(pause),
        };
        self.timers.reconnect = self.at.run + pause;
        self.log.expire(
            self.at
                .cluster
                .saturating_sub(u64::from(self.config.event_ttl_ms)),
        );
        if !self.talks() {
            self.knock(world);
        } else if self.table.lost() > 0
            && let Some(slot) = self.table.draw_lost(&mut self.rng)
        {
            let nonce = self.rng.next() as u32;
            self.ping(slot, nonce, world);
        }
    }
}
