//! One member of the group: accepts time, messages and proposals, and returns what to write, to send and to apply.
//!
//! The library decides. This wrapper protects its rules of order: messages that may leave only after a write wait here
//! until [`Member::written`].

mod changes;
mod copies;

use std::collections::{BTreeSet, VecDeque};
use std::mem;

use protobuf::Message as _;
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, Entry, EntryType, Message,
    MessageType,
};
use raft::{Config, RawNode, StateRole, Storage as _};

use crate::log::{Log, Place};
use crate::patience;
use crate::sound;
use crate::sparing::Sparing;
use crate::ticket::{self, Tickets};
use crate::work::{Committed, Role, Start, Work, Write};

/// A member of the group. Its caller does all [`Work`] after each call.
pub struct Member {
    raft: RawNode<Log>,
    votes_only: bool,
    /// The other members that only vote.
    voting_only: BTreeSet<u64>,
    tickets: Tickets,
    sparing: Sparing,
    /// Messages that wait for the disk, each list with the number of its write and whether there is anything to write.
    unwritten: VecDeque<(u64, bool, Vec<Message>)>,
    /// Messages that may leave now.
    free: Vec<Message>,
    role: Role,
    /// The newest entry that the database shows.
    shown: u64,
    /// The last term in which this member led, and the last entry when that began.
    began: Place,
    /// The newest entry when a member last got a copy of the database: the log of that member begins there.
    copied: u64,
    /// The entry that ended a change of several votes, until a majority knows that it is committed.
    spreading: Option<u64>,
    has_forgotten: bool,
}

impl Member {
    /// Starts a member.
    ///
    /// # Errors
    /// The entries do not fit the applied entry.
    pub fn new(start: Start) -> raft::Result<Self> {
        let (quiet, more) = patience::of(start.votes_only);
        let config = Config {
            id: start.id,
            applied: start.applied.index,
            heartbeat_tick: 1,
            election_tick: patience::of(false).0,
            min_election_tick: quiet,
            max_election_tick: quiet + more,
            check_quorum: true,
            pre_vote: true,
            max_size_per_msg: 1 << 20,
            max_inflight_msgs: 64,
            max_uncommitted_size: 64 << 20,
            ..Config::default()
        };
        let mut state = start.state;
        let last = start
            .entries
            .last()
            .map_or(start.before.index, |last| last.index);
        state.commit = state.commit.min(last).max(start.applied.index);
        let log = Log::new(start.before, start.entries, state, start.members);
        if log.term(start.applied.index) != Ok(start.applied.term) {
            let why = "the log is not the one that was applied";
            return Err(raft::Error::ConfigInvalid(why.into()));
        }
        let mut member = Self {
            raft: RawNode::new(&config, log, &slog::Logger::root(slog::Discard, slog::o!()))?,
            votes_only: start.votes_only,
            voting_only: BTreeSet::new(),
            tickets: Tickets::new(start.origin),
            sparing: Sparing::default(),
            unwritten: VecDeque::new(),
            free: Vec::new(),
            role: Role::default(),
            shown: start.applied.index,
            began: Place::default(),
            copied: 0,
            spreading: None,
            has_forgotten: false,
        };
        member.be_patient();
        if member.is_alone() {
            // No other member can object, so there is nothing to wait for.
            member.raft.campaign()?;
        }
        Ok(member)
    }

    /// Sets the other members that only vote.
    pub fn set_voting_only(&mut self, ids: impl IntoIterator<Item = u64>) {
        self.voting_only = ids.into_iter().collect();
    }

    /// Counts a tenth of a second.
    pub fn tick(&mut self) {
        self.sparing.tick();
        self.raft.tick();
        self.be_patient();
        if self.raft.raft.state == StateRole::Leader {
            self.leave_joint();
            if self.votes_only {
                self.hand_over(None);
            }
        }
    }

    /// Handles a message from another member. Drops one that makes no sense: its sender sends it again.
    pub fn receive(&mut self, message: Message) {
        self.has_forgotten |= sound::expects_more(&message, &self.raft.raft);
        if message.to != self.id() || !sound::can_be(&message, &self.raft.raft) {
            return;
        }
        self.sparing.heard(&message);
        let is_behind = self.votes_only
            && !self.voting_only.contains(&message.from)
            && self.refuses_older(&message);
        let _ = self.raft.step(message);
        if is_behind && self.raft.raft.state == StateRole::Follower {
            // Only this member has the newest entries: it leads for a moment to hand them on.
            let _ = self.raft.campaign();
        }
        self.be_patient();
    }

    /// Proposes an entry; returns false if this member does not lead or has too much in progress.
    pub fn propose(&mut self, ticket: u64, data: Vec<u8>) -> bool {
        let mark = self.tickets.mark(ticket, &[]);
        let is_kept = self.leads() && self.raft.propose(mark, data).is_ok();
        self.follow(ticket, is_kept)
    }

    /// Requests the index of the entry that must be applied before a read is answered; returns false if this member
    /// cannot tell.
    pub fn read(&mut self, ticket: u64) -> bool {
        let knows = self.leads() && self.raft.raft.commit_to_current_term();
        if knows {
            self.raft.read_index(self.tickets.mark(ticket, &[]));
        }
        knows
    }

    /// Proposes the members of the group in one step: voters, and standbys that follow without a vote.
    pub fn change(&mut self, ticket: u64, voters: &[u64], standbys: &[u64], data: &[u8]) -> bool {
        let now = self.members();
        let one = |node_id, change_type| ConfChangeSingle {
            node_id,
            change_type,
        };
        let (votes, stands) = (&now.voters, &now.learners);
        let added = voters.iter().filter(|id| !votes.contains(id));
        let waiting = standbys.iter().filter(|id| !stands.contains(id));
        let gone = votes.iter().chain(stands);
        let changes = gone
            .filter(|id| !voters.contains(id) && !standbys.contains(id))
            .map(|id| one(*id, ConfChangeType::RemoveNode))
            .chain(added.map(|id| one(*id, ConfChangeType::AddNode)))
            .chain(waiting.map(|id| one(*id, ConfChangeType::AddLearnerNode)))
            .collect();
        let change = ConfChangeV2 {
            changes,
            ..ConfChangeV2::default()
        };
        let is_settled = now.voters_outgoing.is_empty()
            && self.raft.raft.pending_conf_index <= self.raft.raft.raft_log.applied;
        let mark = self.tickets.mark(ticket, data);
        let may = !change.changes.is_empty()
            && is_settled
            && self.leads()
            && self.raft.raft.commit_to_current_term();
        let is_kept = may && self.raft.propose_conf_change(mark, change).is_ok();
        self.follow(ticket, is_kept)
    }

    /// Hands the lead over to `to`, or to the coordinator with the newest log among those that answer.
    pub fn hand_over(&mut self, to: Option<u64>) {
        if !self.leads() {
            return;
        }
        let me = self.id();
        let progress = self.raft.raft.prs();
        let able = progress.iter().filter(|(id, one)| {
            **id != me
                && one.recent_active
                && !self.voting_only.contains(id)
                && progress.conf().voters().contains(**id)
        });
        let best = able.max_by_key(|(_, one)| one.matched).map(|(id, _)| *id);
        if let Some(to) = to.or(best) {
            self.raft.transfer_leader(to);
        }
    }

    /// Records that a write and all earlier ones are on disk.
    pub fn written(&mut self, number: u64) {
        let mut done = None;
        while let Some((at, is_write, messages)) = self.unwritten.front_mut() {
            if *is_write && *at > number {
                break;
            }
            self.free.append(messages);
            done = Some(*at);
            self.unwritten.pop_front();
        }
        if let Some(done) = done {
            self.raft.on_persist_ready(done);
        }
    }

    /// Records that the database shows all entries up to `index`.
    pub fn applied(&mut self, index: u64) {
        self.shown = self.shown.max(index);
        if index > self.raft.raft.raft_log.applied {
            self.raft.advance_apply_to(index);
        }
    }

    /// Returns the work that is due now.
    pub fn work(&mut self) -> Work {
        let mut work = Work::default();
        while self.raft.has_ready() {
            self.take(&mut work);
            if work.write.is_some() {
                break;
            }
        }
        work.send.append(&mut self.free);
        self.spare(&mut work.send);
        work.role = self.new_role();
        self.spreading = self.spreading.filter(|index| self.has_to_spread(*index));
        work
    }

    /// Returns the leader.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns whether a leader relies on entries that this member had confirmed and does not have. Then its files are
    /// an older copy that may lack its last vote, so this member must not take part any more.
    pub fn has_forgotten(&self) -> bool {
        self.has_forgotten
    }

    /// Returns the index of the newest entry that the database shows.
    pub fn shown(&self) -> u64 {
        self.shown
    }

    /// Returns the members at the newest applied change.
    pub fn members(&self) -> ConfState {
        self.raft.raft.prs().conf().to_conf_state()
    }

    /// Returns the place of the last entry.
    pub fn last(&self) -> Place {
        self.raft.store().last()
    }

    /// Returns the index of the last entry that a majority has on disk.
    pub fn committed(&self) -> u64 {
        self.raft.raft.raft_log.committed
    }

    /// Returns whether there are other members.
    pub fn has_others(&self) -> bool {
        let members = self.members();
        let lists = [members.voters, members.learners, members.voters_outgoing];
        lists.iter().flatten().any(|id| *id != self.id())
    }

    // ---- inside

    /// Remembers a proposal until an entry is committed in its place.
    fn follow(&mut self, ticket: u64, is_kept: bool) -> bool {
        if is_kept {
            self.tickets
                .follow(self.raft.raft.raft_log.last_index(), ticket);
        }
        is_kept
    }

    fn id(&self) -> u64 {
        self.raft.raft.id
    }

    fn leads(&self) -> bool {
        self.raft.raft.state == StateRole::Leader && self.raft.raft.lead_transferee.is_none()
    }

    fn is_alone(&self) -> bool {
        let members = self.members();
        members.voters == [self.id()] && members.voters_outgoing.is_empty()
    }

    /// Replaces the random waiting time that the library chose.
    fn be_patient(&mut self) {
        let (voters, term) = (self.members().voters, self.raft.raft.term);
        let drawn = patience::draw(self.votes_only, self.id(), voters, term);
        self.raft.raft.set_randomized_election_timeout(drawn);
    }

    /// Returns whether a candidate lacks entries that this member has, while no member leads.
    fn refuses_older(&self, message: &Message) -> bool {
        let raft = &self.raft.raft;
        let theirs = Place {
            term: message.log_term,
            index: message.index,
        };
        let is_quiet = raft.leader_id == 0 || raft.election_elapsed >= raft.election_timeout();
        message.msg_type == MessageType::MsgRequestPreVote && is_quiet && theirs < self.last()
    }

    /// Takes one piece of work from the library.
    fn take(&mut self, work: &mut Work) {
        let mut ready = self.raft.ready();
        let number = ready.number();
        work.send.append(&mut ready.take_messages());
        let reads = ready.take_read_states();
        let asked = reads.iter();
        work.readable
            .extend(asked.filter_map(|one| Some((self.tickets.own(&one.request_ctx)?, one.index))));
        let snapshot = (!ready.snapshot().is_empty()).then(|| ready.snapshot().clone());
        let entries = ready.take_entries();
        let state = self.raft.raft.hard_state();
        let must_write = ready.must_sync();
        let held = ready.take_persisted_messages();
        let committed = ready.take_committed_entries();
        let log = self.raft.mut_store();
        if let Some(snapshot) = &snapshot {
            log.restart(snapshot);
        }
        log.append(&entries);
        self.raft.advance_append_async(ready);
        for entry in committed {
            work.lost.extend(self.tickets.settle(&entry));
            let told = self.commit(entry);
            // The library is done with the entry here, even if the database applies it later.
            self.raft.advance_apply_to(told.place.index);
            work.committed.push(told);
        }
        if must_write {
            work.write = Some(Write {
                number,
                state,
                entries,
                snapshot,
            });
        }
        self.unwritten.push_back((number, must_write, held));
        let has_changed = work.committed.iter().any(|one| one.members.is_some());
        if has_changed && self.is_alone() && self.raft.raft.state == StateRole::Follower {
            // The log removed the other voters after a start, and no time is counted for a member alone.
            let _ = self.raft.campaign();
        }
        // Messages without a write of their own wait only for earlier writes.
        self.written(0);
    }

    fn commit(&mut self, mut entry: Entry) -> Committed {
        let place = Place {
            term: entry.term,
            index: entry.index,
        };
        let mark = mem::take(&mut entry.context);
        let ticket = self.tickets.own(&mark);
        if entry.entry_type == EntryType::EntryNormal {
            return Committed {
                place,
                ticket,
                data: entry.data,
                members: None,
            };
        }
        let mut change = ConfChangeV2::default();
        let is_whole = change.merge_from_bytes(&entry.data).is_ok();
        let members = is_whole
            .then(|| self.raft.apply_conf_change(&change).ok())
            .flatten();
        if members.is_some() && change.changes.is_empty() {
            self.spreading = Some(place.index);
        }
        Committed {
            place,
            ticket,
            data: ticket::data(&mark).to_vec(),
            members,
        }
    }

    /// Removes messages that voting-only members do not need now. These members still get some entries at once: those
    /// before the newest change of members or copy of the database. A coordinator that is new, or had a copy, may lack
    /// them, and could not send them if it were alone with such members.
    fn spare(&mut self, messages: &mut Vec<Message>) {
        if self.voting_only.is_empty() || self.votes_only || !self.leads() {
            return;
        }
        let (me, last) = (self.id(), self.last().index);
        let progress = self.raft.raft.prs();
        let voters = progress.conf().to_conf_state().voters;
        let follow = voters.iter().filter(|id| {
            let matched = progress.get(**id).map_or(0, |one| one.matched);
            **id != me
                && !self.voting_only.contains(id)
                && self.sparing.follows(**id, matched, last)
        });
        if follow.count() + 1 > voters.len() / 2 {
            let common = self.copied.max(self.raft.raft.pending_conf_index);
            let has_common = |id: u64| progress.get(id).is_some_and(|one| one.matched >= common);
            let (sparing, voting_only) = (&mut self.sparing, &self.voting_only);
            messages.retain(|one| {
                !voting_only.contains(&one.to) || !has_common(one.to) || !sparing.spares(one)
            });
        }
    }

    fn new_role(&mut self) -> Option<Role> {
        let raft = &self.raft.raft;
        let leads = raft.state == StateRole::Leader;
        if leads && self.began.term != raft.term {
            self.began = Place {
                term: raft.term,
                index: raft.raft_log.last_index(),
            };
        }
        let role = Role {
            term: raft.term,
            leader: raft.leader_id,
            serves: leads && !self.votes_only && self.shown >= self.began.index,
        };
        (mem::replace(&mut self.role, role) != role).then_some(role)
    }
}
