//! The log's file: its content after a cut, and the detection of damage.

use swarmlet_quorum::record::{Found, add, begin, read};
use swarmlet_quorum::{Entry, HardState, Place, Write};

fn entry(term: u64, index: u64) -> Entry {
    Entry {
        term,
        index,
        data: vec![7; 700],
        ..Entry::default()
    }
}

fn write(term: u64, indices: std::ops::Range<u64>) -> Write {
    Write {
        number: 1,
        state: HardState {
            term,
            vote: 1,
            commit: indices.start - 1,
        },
        entries: indices.map(|index| entry(term, index)).collect(),
        snapshot: None,
    }
}

/// Returns a file of three writes, and where each begins and the last ends. The last write replaces a part of the one
/// before.
fn file() -> (Vec<u8>, Vec<usize>) {
    let before = Place { term: 1, index: 4 };
    let mut file = begin(before, &[entry(1, 5)], &HardState::default());
    let mut places = vec![];
    for one in [write(2, 6..9), write(3, 7..8), write(3, 8..8)] {
        places.push(file.len());
        file.extend(add(&one));
    }
    places.push(file.len());
    (file, places)
}

fn indices(found: &Found) -> Vec<(u64, u64)> {
    found
        .entries
        .iter()
        .map(|one| (one.term, one.index))
        .collect()
}

#[test]
fn later_entries_replace_those_from_their_place_on() -> Result<(), swarmlet_quorum::record::Damaged>
{
    let (file, _) = file();
    let found = read(&file)?;
    assert_eq!(indices(&found), [(1, 5), (2, 6), (3, 7)]);
    assert_eq!((found.state.term, found.state.commit), (3, 7));
    assert_eq!(found.length, file.len());
    Ok(())
}

#[test]
fn a_write_may_take_back_entries_of_files_that_are_gone() {
    let before = Place { term: 1, index: 4 };
    let mut file = begin(before, &[entry(1, 5)], &HardState::default());
    file.extend(add(&write(2, 3..4)));
    file.extend(add(&write(2, 4..7)));
    let found = read(&file).unwrap_or_default();
    assert_eq!(found.before, Place { term: 2, index: 4 });
    assert_eq!(indices(&found), [(2, 5), (2, 6)]);
}

#[test]
fn room_behind_the_last_write_is_neither_damage_nor_a_torn_write() {
    let (mut file, _) = file();
    let length = file.len();
    file.resize(length + 10_000, 0);
    let found = read(&file).unwrap_or_default();
    assert_eq!((found.length, found.is_torn), (length, false));
    for at in 0..length {
        let mut bytes = file.clone();
        if let Some(byte) = bytes.get_mut(at) {
            *byte ^= 0x55;
        }
        assert!(read(&bytes).is_err(), "byte {at}");
    }
}

#[test]
fn a_file_that_was_cut_holds_every_write_before_the_cut() {
    let (file, places) = file();
    for end in 0..=file.len() {
        let whole = places.iter().rev().find(|place| **place <= end);
        let found = read(file.get(..end).unwrap_or_default());
        assert_eq!(
            found.map(|found| found.length).ok(),
            whole.copied(),
            "cut at {end}"
        );
    }
}

#[test]
fn a_write_whose_last_sectors_never_came_is_dropped() {
    let (file, places) = file();
    for end in places.get(1).copied().unwrap_or_default()..file.len() {
        let mut bytes = file.clone();
        let next = end.next_multiple_of(512);
        if let Some(rest) = bytes.get_mut(next..) {
            rest.fill(0);
            let found = read(&bytes);
            assert!(
                found.is_ok_and(|found| found.length <= next.max(end)),
                "nothing from {next} on"
            );
        }
    }
}

#[test]
fn a_changed_byte_anywhere_is_damage() {
    let (file, _) = file();
    for at in 0..file.len() {
        let mut bytes = file.clone();
        if let Some(byte) = bytes.get_mut(at) {
            *byte ^= 0x55;
        }
        assert!(read(&bytes).is_err(), "byte {at}");
    }
}
