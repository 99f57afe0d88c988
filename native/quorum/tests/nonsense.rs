//! Messages that no member would send: no message from another machine may end this one.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

use swarmlet_core::mesh::Rng;
use swarmlet_quorum::{HardState, Member, Members, Message, Place, Start, decode, encode};

const BEFORE: Place = Place { term: 1, index: 7 };

fn member(id: u64) -> Member {
    let state = HardState {
        term: BEFORE.term,
        commit: BEFORE.index,
        ..HardState::default()
    };
    let start = Start {
        id,
        applied: BEFORE,
        members: Members::from(([1, 2, 3], [])),
        before: BEFORE,
        state,
        origin: id,
        ..Start::default()
    };
    Member::new(start).unwrap()
}

/// Does all work that a member requests, and returns the messages that it sends.
fn settle(member: &mut Member) -> Vec<Message> {
    let mut sent = vec![];
    loop {
        let work = member.work();
        sent.extend(work.send);
        if work.write.is_none() && work.committed.is_empty() {
            return sent;
        }
        if let Some(write) = work.write {
            member.written(write.number);
        }
        if let Some(last) = work.committed.last() {
            member.applied(last.place.index);
        }
    }
}

/// Runs a group until so many messages were sent, and returns it with the next message.
fn group_at(count: usize) -> ([Member; 3], Message) {
    let mut members = [1, 2, 3].map(member);
    let mut seen = 0;
    loop {
        members.iter_mut().for_each(Member::tick);
        let _ = members.iter_mut().any(|one| one.propose(1, vec![9; 9]));
        let mut sent: Vec<_> = members.iter_mut().flat_map(settle).collect();
        while let Some(message) = sent.pop() {
            if seen == count {
                return (members, message);
            }
            seen += 1;
            let to = &mut members[message.to as usize - 1];
            to.receive(message);
            sent.extend(settle(to));
        }
    }
}

#[test]
fn a_member_outlives_messages_that_nobody_would_send() {
    let mut rng = Rng::new(5);
    for count in (0..60).flat_map(|count| [count; 60]) {
        let (mut members, message) = group_at(count);
        let mut bytes = encode(&message);
        let at = rng.below(bytes.len());
        bytes[at] ^= 1 << rng.below(8);
        let Ok(changed) = decode::<Message>(&bytes) else {
            continue;
        };
        println!("{message:?}, changed at byte {at}");
        let to = &mut members[message.to as usize - 1];
        to.receive(changed);
        settle(to);
    }
}
