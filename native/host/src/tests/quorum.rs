//! The coordinators' log on a disk: its content after an end at any moment, and the handling of a bad disk.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};

use swarmlet_quorum::{Committed, HardState, Member, Members, Start, Write};

use super::Scratch;
use crate::error::{HostError, Kind};
use crate::quorum::desk::{Desk, Files, Job};
use crate::quorum::told::Told;
use crate::quorum::{Place, Quorum};

const FOUNDED: Place = Place { term: 1, index: 7 };
const MEMBER: u64 = 5;

type Kept = (u64, Option<u64>, Vec<u8>);

/// Makes a group in a directory below the scratch one, and returns this directory.
fn founded(scratch: &Scratch) -> PathBuf {
    let directory = scratch.path().join("quorum");
    Quorum::found(&directory, MEMBER, FOUNDED).unwrap();
    directory
}

fn open(directory: &Path) -> Quorum {
    open_at(directory, FOUNDED).unwrap()
}

fn open_at(directory: &Path, applied: Place) -> Result<Quorum, HostError> {
    Quorum::open(directory, applied, alone(), false)
}

fn alone() -> Members {
    Members::from(([MEMBER], []))
}

/// Waits until `count` entries with data were committed, and returns them.
fn told(quorum: &Quorum, count: usize) -> Vec<Kept> {
    let mut told = Vec::new();
    while told.len() < count {
        let taken = quorum.take(100).unwrap();
        if taken.is_empty() {
            std::thread::yield_now();
        }
        let own = taken.into_iter().filter(|one| !one.data.is_empty());
        told.extend(own.map(|one| (one.place.index, one.ticket, one.data)));
    }
    told
}

/// Writes entries one after the other, each with a sync of its own.
fn keep(quorum: &Quorum, entries: &[&[u8]]) {
    for (ticket, entry) in entries.iter().enumerate() {
        assert!(quorum.propose(ticket as u64, entry.to_vec()));
        assert_eq!(told(quorum, 1)[0].1, Some(ticket as u64));
    }
}

/// Returns all entries that an opened log reports again, without those of elections.
fn all(quorum: &Quorum) -> Vec<Vec<u8>> {
    quorum.close();
    let taken = quorum.take(usize::MAX).unwrap().into_iter();
    taken
        .map(|one| one.data)
        .filter(|data| !data.is_empty())
        .collect()
}

/// Returns the files of the log, oldest first.
fn segments(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|one| one.unwrap().path());
    let mut logs: Vec<_> = paths
        .filter(|path| path.to_str().unwrap().contains("/log-"))
        .collect();
    logs.sort();
    logs
}

fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::create_dir(to).unwrap();
    for one in fs::read_dir(from).unwrap() {
        let one = one.unwrap();
        fs::copy(one.path(), to.join(one.file_name())).unwrap();
    }
}

#[test]
fn entries_come_back_after_a_close_without_their_tickets() {
    let scratch = Scratch::new("quorum-close");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    keep(&quorum, &[b"one", b"two"]);
    assert!(quorum.propose(9, b"three".to_vec()));
    quorum.close();
    quorum.close();
    assert!(!quorum.propose(10, b"late".to_vec()));
    assert_eq!(told(&quorum, 1)[0].1, Some(9));

    let again = told(&open(&directory), 3);
    let entries: Vec<_> = again.iter().map(|one| (one.1, one.2.as_slice())).collect();
    assert_eq!(
        entries,
        [(None, &b"one"[..]), (None, b"two"), (None, b"three")]
    );
}

#[test]
fn the_last_member_leads_when_its_database_has_lost_the_removal_of_the_others() {
    let scratch = Scratch::new("quorum-last");
    let directory = founded(&scratch);
    let open_with = |members| Quorum::open(&directory, FOUNDED, members, false).unwrap();
    let quorum = open_with(Members::from(([MEMBER], [6])));
    keep(&quorum, &[b"before"]);
    assert!(quorum.change(1, &[MEMBER], &[], b"removed"));
    told(&quorum, 1);
    keep(&quorum, &[b"after"]);
    quorum.close();

    let quorum = open_with(Members::from(([MEMBER, 6], [])));
    assert_eq!(quorum.role().leader, MEMBER);
}

#[test]
fn what_the_database_shows_is_not_told_again() {
    let scratch = Scratch::new("quorum-applied");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    assert!(!quorum.role().serves);
    keep(&quorum, &[b"one", b"two"]);
    let status = quorum.status();
    quorum.applied(status.committed);
    assert!(quorum.role().serves);
    quorum.close();

    let applied = Place {
        term: status.term,
        index: status.committed - 1,
    };
    let later = open_at(&directory, applied).unwrap();
    assert_eq!(told(&later, 1), [(status.committed, None, b"two".to_vec())]);
    assert!(later.status().term > status.term);
}

#[test]
fn a_power_cut_at_any_byte_leaves_every_entry_that_was_told() {
    let scratch = Scratch::new("quorum-cut");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    let mut ends = Vec::new();
    for entry in [b"one", b"two", b"six"] {
        keep(&quorum, &[entry]);
        ends.push(quorum.status().bytes);
    }
    let copied = scratch.path().join("copy");
    for end in ends[0]..=ends[2] {
        copy(&directory, &copied);
        let log = OpenOptions::new().write(true).open(&segments(&copied)[0]);
        log.unwrap().set_len(end).unwrap();
        let held = ends.iter().filter(|whole| **whole <= end).count();
        let again = open(&copied);
        let expected = [b"one".to_vec(), b"two".to_vec(), b"six".to_vec()];
        assert_eq!(all(&again), expected[..held], "cut at {end}");
        // An entry that was cut off must not come back behind later ones.
        let after = open(&copied);
        assert_eq!(all(&after), expected[..held], "cut at {end}, opened twice");
    }
}

#[test]
fn damage_is_refused_with_its_file_and_byte() {
    let scratch = Scratch::new("quorum-damage");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    keep(&quorum, &[b"one"]);
    let at = usize::try_from(quorum.status().bytes).unwrap();
    keep(&quorum, &[b"two"]);
    let end = usize::try_from(quorum.status().bytes).unwrap();
    keep(&quorum, &[b"three"]);
    quorum.close();
    let log = &segments(&directory)[0];
    let whole = fs::read(log).unwrap();
    for changed in at..end {
        let mut bytes = whole.clone();
        bytes[changed] ^= 1;
        fs::write(log, bytes).unwrap();
        let refused = open_at(&directory, FOUNDED).err().unwrap();
        assert_eq!(refused.kind, Kind::LogDamaged);
        let told = format!("{}: it is damaged at byte {at}", log.display());
        assert_eq!(refused.detail, told);
    }
}

#[test]
fn a_log_that_lacks_what_the_database_shows_is_refused() {
    let scratch = Scratch::new("quorum-strange");
    let directory = founded(&scratch);
    let applied = Place { term: 1, index: 8 };
    let refused = open_at(&directory, applied).err().unwrap();
    assert_eq!(refused.kind, Kind::LogDamaged);
    assert!(refused.detail.contains("entry 8 of term 1"), "{refused}");
}

#[test]
fn a_group_is_founded_once() {
    let scratch = Scratch::new("quorum-twice");
    let directory = founded(&scratch);
    keep(&open(&directory), &[b"one"]);
    let refused = Quorum::found(&directory, 6, FOUNDED).err().unwrap();
    assert_eq!(refused.kind, Kind::LogUnwritable);
    assert_eq!(told(&open(&directory), 1)[0].2, b"one");
    assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 1);
}

#[test]
fn old_files_go_once_the_database_has_their_entries() {
    let scratch = Scratch::new("quorum-old");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    let entry = vec![5; 1_500_000];
    keep(&quorum, &[entry.as_slice(); 9]);
    let files = segments(&directory);
    assert!(files.len() > 3, "{files:?}");
    let second = u64::from_str_radix(files[1].to_str().unwrap().rsplit('-').next().unwrap(), 16);
    let second = second.unwrap();
    let applied = quorum.status().committed;
    quorum.applied(applied);
    quorum.durable(second - 2);
    keep(&quorum, &[b"one"]);
    assert_eq!(segments(&directory), files);
    quorum.durable(second - 1);
    keep(&quorum, &[b"two", b"three"]);
    quorum.close();
    assert_eq!(segments(&directory), files[1..]);
    assert_eq!(quorum.status().first, second);

    let applied = Place {
        term: quorum.status().term,
        index: applied,
    };
    let again = open_at(&directory, applied).unwrap();
    assert_eq!(
        all(&again),
        [b"one".to_vec(), b"two".to_vec(), b"three".to_vec()]
    );
}

#[test]
fn a_missing_file_between_others_is_damage() {
    let scratch = Scratch::new("quorum-missing");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    keep(&quorum, &[vec![5; 3_000_000].as_slice(); 3]);
    quorum.close();
    fs::remove_file(&segments(&directory)[1]).unwrap();
    let refused = open_at(&directory, FOUNDED).err().unwrap();
    assert_eq!(refused.kind, Kind::LogDamaged);
}

#[test]
fn a_log_that_begins_anew_keeps_its_term_and_is_whole_after_any_interruption() {
    let scratch = Scratch::new("quorum-anew");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    keep(&quorum, &[b"one"]);
    quorum.close();
    let (term, old) = (quorum.status().term, scratch.path().join("old"));
    copy(&directory, &old);
    let copied = Place { term: 1, index: 90 };
    Quorum::begin_anew(&directory, copied).unwrap();
    let anew = segments(&directory);
    assert_eq!(anew.len(), 1);

    // The new file was written, and the process ended before the next step.
    let name = anew[0].file_name().unwrap().to_str().unwrap();
    fs::copy(&anew[0], old.join(name.replace("log-", "anew-"))).unwrap();
    for directory in [&directory, &old] {
        let again = open_at(directory, copied).unwrap();
        assert_eq!(again.status().term, term + 1);
        assert_eq!((again.status().first, all(&again).len()), (91, 0));
    }
    assert_eq!(segments(&old).len(), 1);
}

#[test]
fn a_copy_takes_nothing_from_a_log_that_has_its_entry_or_is_newer() {
    let scratch = Scratch::new("quorum-kept");
    let directory = founded(&scratch);
    let quorum = open(&directory);
    keep(&quorum, &[b"one", b"two"]);
    quorum.close();
    let before = fs::read(&segments(&directory)[0]).unwrap();
    let (term, index) = (quorum.status().term, quorum.status().last - 1);
    Quorum::begin_anew(&directory, Place { term, index }).unwrap();
    let older = Place { term: 1, index: 6 };
    let refused = Quorum::begin_anew(&directory, older).err().unwrap();
    assert_eq!(refused.kind, Kind::LogDamaged);
    assert_eq!(fs::read(&segments(&directory)[0]).unwrap(), before);
}

#[test]
fn a_change_of_votes_is_told_whole() {
    let both = Members {
        voters_outgoing: vec![1],
        ..Members::from(([1, 2, 3], []))
    };
    let after = Members::from(([1, 2, 3], []));
    let changes = [None, Some(both), None, Some(after.clone()), None];
    let mut entries = (1..).zip(changes).map(|(index, members)| Committed {
        place: Place { term: 1, index },
        ticket: None,
        data: vec![],
        members,
    });
    let mut told = Told::default();
    told.add(entries.by_ref().take(3).collect());
    assert_eq!(told.take(9).len(), 1);
    assert!(told.is_empty(), "the end of the change is not there");
    told.add(entries.collect());
    let members: Vec<_> = told.take(1).into_iter().map(|one| one.members).collect();
    assert_eq!(members, [None, None, Some(after)]);
    assert_eq!(told.take(9).len(), 1);
}

/// Returns the next write for the disk.
fn write(desk: &Desk) -> Write {
    match desk.next() {
        Some(Job::Write(write)) => write,
        _ => panic!("nothing to write"),
    }
}

#[test]
fn what_is_proposed_while_the_disk_syncs_shares_the_next_sync() {
    let start = Start {
        id: MEMBER,
        applied: FOUNDED,
        members: alone(),
        before: FOUNDED,
        state: HardState {
            term: 1,
            commit: FOUNDED.index,
            ..HardState::default()
        },
        ..Start::default()
    };
    let desk = Desk::new(Member::new(start).unwrap(), Files::default()).unwrap();
    let propose = |tickets: std::ops::Range<u64>| {
        tickets.for_each(|ticket| assert!(desk.offer(|member| member.propose(ticket, vec![1]))));
    };
    propose(0..5);
    let first = write(&desk);
    propose(5..9);
    assert!(desk.take(100).unwrap().is_empty(), "none is on the disk");
    desk.ask(|member| member.written(first.number));
    let second = write(&desk);
    assert_eq!((first.entries.len(), second.entries.len()), (6, 4));
    let tickets = || {
        let taken = desk.take(100).unwrap().into_iter();
        taken.filter_map(|one| one.ticket).collect::<Vec<_>>()
    };
    assert_eq!(tickets(), [0, 1, 2, 3, 4]);
    desk.ask(|member| member.written(second.number));
    assert_eq!(tickets(), [5, 6, 7, 8]);
}
