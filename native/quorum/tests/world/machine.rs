//! One machine: a member, its disk, and the database that follows the log.

use std::collections::{BTreeMap, VecDeque};

use swarmlet_quorum::{
    Entry, HardState, Member, Members, Message, Place, Role, Snapshot, Start, Write, record,
};

/// The properties of a machine.
#[derive(Clone, Copy)]
pub struct Kind {
    pub votes_only: bool,
    /// Milliseconds that a write takes.
    pub disk_ms: u64,
    /// Entries after which the log is shortened.
    pub keep: u64,
}

pub const COORDINATOR: Kind = Kind {
    votes_only: false,
    disk_ms: 2,
    keep: 100_000,
};
pub const VOTES_ONLY: Kind = Kind {
    votes_only: true,
    disk_ms: 30,
    keep: 100_000,
};

/// Commands by their place. A voting-only member has no commands, only the list of members.
#[derive(Clone, Default)]
struct Database {
    applied: Place,
    members: Members,
    commands: BTreeMap<u64, u64>,
}

struct Live {
    member: Member,
    database: Database,
    /// Writes in progress, and when the first of them are done.
    writing: VecDeque<Write>,
    busy: Option<(u64, usize)>,
    tick: u64,
}

pub struct Machine {
    pub id: u64,
    pub kind: Kind,
    pub syncs: u64,
    /// Milliseconds for which the machine led.
    pub led: u64,
    /// The log as it is on the disk, and the index up to which its entries are dropped.
    file: Vec<u8>,
    dropped: u64,
    /// The database as it is on the disk.
    saved: Database,
    offered: Option<Snapshot>,
    live: Option<Live>,
    /// Whether an older copy of the machine's files was restored.
    pub is_older: bool,
}

/// The content of a machine's disk.
pub struct Copy(Vec<u8>, Database);

impl Machine {
    pub fn new(id: u64, kind: Kind, members: Members) -> Self {
        // The log of a group begins behind its first entry, which stands for the content of the first database.
        let before = if members.voters.is_empty() {
            Place::default()
        } else {
            Place { term: 1, index: 1 }
        };
        let saved = Database {
            applied: before,
            members,
            ..Database::default()
        };
        let state = HardState {
            term: before.term,
            commit: before.index,
            ..HardState::default()
        };
        Self {
            id,
            kind,
            syncs: 0,
            led: 0,
            file: record::begin(before, &[], &state),
            dropped: before.index,
            saved,
            offered: None,
            live: None,
            is_older: false,
        }
    }

    pub fn start(&mut self, seed: u64, now: u64, voting_only: &[u64]) {
        let found = record::read(&self.file).expect("a file that holds");
        self.file.truncate(found.length);
        let mut member = Member::new(Start {
            id: self.id,
            votes_only: self.kind.votes_only,
            applied: self.saved.applied,
            members: self.saved.members.clone(),
            before: found.before,
            entries: found.entries,
            state: found.state,
            origin: seed,
        })
        .expect("a log that fits");
        member.set_voting_only(voting_only.iter().copied());
        if let Some(snapshot) = &self.offered {
            member.offer(snapshot.clone());
        }
        self.live = Some(Live {
            member,
            database: self.saved.clone(),
            writing: VecDeque::new(),
            busy: None,
            tick: now + seed % 100,
        });
    }

    /// Ends the machine; the first `bytes` of its unfinished writes reach the disk.
    pub fn kill(&mut self, mut bytes: usize) {
        let live = self.live.take();
        for write in live.into_iter().flat_map(|live| live.writing) {
            if write.snapshot.is_some() {
                return; // the new file had no name yet
            }
            let added = record::add(&write);
            let count = added.len().min(bytes);
            self.file.extend(&added[..count]);
            bytes -= count;
        }
    }

    /// Copies the files of a machine that is off.
    pub fn copy(&self) -> Copy {
        Copy(self.file.clone(), self.saved.clone())
    }

    pub fn put_back(&mut self, copy: Copy) {
        (self.file, self.saved) = (copy.0, copy.1);
        self.is_older = true;
    }

    pub fn member(&mut self) -> Option<&mut Member> {
        self.live.as_mut().map(|live| &mut live.member)
    }

    pub fn role(&self) -> Option<Role> {
        self.live.as_ref().map(|live| live.member.role())
    }

    pub fn commands(&self) -> &BTreeMap<u64, u64> {
        let live = self.live.as_ref();
        live.map_or(&self.saved.commands, |live| &live.database.commands)
    }

    pub fn snapshot(&self) -> Option<Snapshot> {
        self.offered.clone()
    }

    /// Does all due work; returns the messages to send, and the tickets of the machine's own proposals that are done.
    pub fn run(&mut self, now: u64) -> (Vec<Message>, Vec<u64>) {
        let (mut sent, mut answered) = (vec![], vec![]);
        self.finish(now);
        let Some(live) = &mut self.live else {
            return (sent, answered);
        };
        assert!(
            self.is_older || !live.member.has_forgotten(),
            "a member is thought to have forgotten"
        );
        if now >= live.tick {
            live.tick += 100;
            live.member.tick();
        }
        self.led += u64::from(live.member.role().leader == self.id);
        for _ in 0..8 {
            let mut work = live.member.work();
            let is_idle = work.write.is_none() && work.committed.is_empty();
            sent.append(&mut work.send);
            live.writing.extend(work.write);
            for one in work.committed {
                live.database.applied = one.place;
                if let Some(members) = one.members {
                    live.database.members = members;
                } else if !self.kind.votes_only && !one.data.is_empty() {
                    let command = u64::from_be_bytes(one.data[..8].try_into().unwrap());
                    live.database.commands.insert(one.place.index, command);
                }
                answered.extend(one.ticket);
                live.member.applied(one.place.index);
            }
            if is_idle {
                break;
            }
        }
        if live.busy.is_none() && !live.writing.is_empty() {
            live.busy = Some((now + self.kind.disk_ms, live.writing.len()));
        }
        (sent, answered)
    }

    /// Completes the writes that are done by now: all that waited together take one sync.
    fn finish(&mut self, now: u64) {
        let Some(live) = &mut self.live else { return };
        let Some((_, count)) = live.busy.take_if(|(due, _)| *due <= now) else {
            return;
        };
        let done: Vec<Write> = live.writing.drain(..count).collect();
        self.syncs += 1;
        for write in done {
            let (number, snapshot) = (write.number, write.snapshot.clone());
            self.write(write);
            let Some(live) = &mut self.live else { return };
            if snapshot.is_some() {
                live.database = self.saved.clone();
            }
            live.member.written(number);
            live.member.applied(live.database.applied.index);
        }
    }

    fn write(&mut self, write: Write) {
        if write.snapshot.is_none() {
            self.file.extend(record::add(&write));
        }
        if let Some(snapshot) = write.snapshot {
            let about = snapshot.metadata.clone();
            let place = Place {
                term: about.term,
                index: about.index,
            };
            self.file = record::begin(place, &write.entries, &write.state);
            self.dropped = place.index;
            self.saved = Database {
                applied: place,
                members: about.conf_state,
                commands: unpack(&snapshot.data),
            };
            self.offered = Some(snapshot);
        }
    }

    pub fn is_long(&self) -> bool {
        let Some(live) = &self.live else { return false };
        live.writing.is_empty()
            && (live.member.wants_snapshot()
                || live.member.last().index - self.dropped > self.kind.keep)
    }

    /// Syncs the database and offers it as a snapshot. A voting-only member uses `lent` if its own log has that entry.
    pub fn shorten(&mut self, lent: Option<Snapshot>) {
        let Some(live) = &mut self.live else { return };
        let snapshot = if self.kind.votes_only {
            let found = record::read(&self.file).expect("a file that holds");
            let applied = live.database.applied.index;
            let known = |one: &Snapshot| {
                let same = |mine: &Entry| {
                    (mine.term, mine.index) == (one.metadata.term, one.metadata.index)
                };
                one.metadata.index <= applied && found.entries.iter().any(same)
            };
            let Some(lent) = lent.filter(known) else {
                return;
            };
            lent
        } else {
            self.saved = live.database.clone();
            let mut made = Snapshot::default();
            made.metadata.index = self.saved.applied.index;
            made.metadata.term = self.saved.applied.term;
            made.metadata.conf_state = self.saved.members.clone();
            made.data = pack(&self.saved.commands);
            made
        };
        if self.kind.votes_only {
            let about = &snapshot.metadata;
            self.saved.applied = Place {
                term: about.term,
                index: about.index,
            };
            self.saved.members = about.conf_state.clone();
        }
        let index = live.member.drop_to(snapshot.metadata.index);
        live.member.offer(snapshot.clone());
        self.offered = Some(snapshot);
        let found = record::read(&self.file).expect("a file that holds");
        let (gone, kept): (Vec<_>, Vec<_>) = found
            .entries
            .into_iter()
            .partition(|one| one.index <= index);
        let before = gone.last().map_or(found.before, |last| Place {
            term: last.term,
            index: last.index,
        });
        self.file = record::begin(before, &kept, &found.state);
        self.dropped = index;
    }
}

fn pack(commands: &BTreeMap<u64, u64>) -> Vec<u8> {
    let pairs = commands.iter().flat_map(|(at, what)| [*at, *what]);
    pairs.flat_map(u64::to_be_bytes).collect()
}

fn unpack(data: &[u8]) -> BTreeMap<u64, u64> {
    let number = |bytes: &[u8]| u64::from_be_bytes(bytes.try_into().unwrap());
    let pairs = data.chunks(16);
    pairs
        .map(|pair| (number(&pair[..8]), number(&pair[8..])))
        .collect()
}
