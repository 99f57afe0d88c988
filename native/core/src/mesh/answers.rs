//! Answers questions of a membership's owner, and of the membership's other parts.

use super::health::transmit_limit;
use super::member::{Member, View};
use super::membership::{ME, Membership};
use super::packet::PeerKeys;
use super::{State, Stats};
use crate::Uid;

impl Membership {
    pub(super) fn me(&self) -> Option<&Member> {
        self.table.get(ME)
    }

    /// Returns the uid of this node.
    pub fn uid(&self) -> Uid {
        self.me().map_or([0; 16], |me| me.uid)
    }

    /// Returns a hash of all facts: equal at two nodes with the same facts.
    pub fn view_hash(&self) -> u64 {
        self.table.hash().wrapping_add(self.log.hash())
    }

    /// Returns how many members are known, this node included, whatever their state.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns whether there are no members; always false.
    pub fn is_empty(&self) -> bool {
        self.table.len() == 0
    }

    /// Returns every member, this node first.
    pub fn members(&self) -> impl Iterator<Item = View<'_>> {
        self.table.iter().map(Member::view)
    }

    /// Returns one member.
    pub fn member(&self, uid: &Uid) -> Option<View<'_>> {
        let slot = self.table.find(uid)?;
        self.table.get(slot).map(Member::view)
    }

    /// Returns the keys that encrypt packets to and from a member.
    pub fn keys_of(&self, uid: &Uid) -> Option<PeerKeys> {
        let member = self.table.get(self.table.find(uid)?)?;
        Some(PeerKeys {
            exchange: member.credential.says.exchange,
            boot: member.boot,
        })
    }

    /// Returns the state of a member; [`State::Gone`] when the uid is no member.
    pub fn state_of(&self, uid: &Uid) -> State {
        let member = self.table.find(uid).and_then(|slot| self.table.get(slot));
        member.map_or(State::Gone, |member| member.state)
    }

    /// Returns the local health score, 0 when well.
    pub fn health(&self) -> u8 {
        self.health.score()
    }

    /// Returns the counters.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// Returns how often one statement is sent at this number of members.
    pub(super) fn limit(&self) -> usize {
        transmit_limit(&self.config, self.table.reachable() + 1)
    }

    /// Returns whether this node was removed or revoked.
    pub fn is_expelled(&self) -> bool {
        self.expelled
    }

    /// Returns whether UDP reaches this node, and it therefore probes and gossips.
    pub(super) fn talks(&self) -> bool {
        !self.expelled && self.me().is_some_and(Member::has_udp)
    }
}
