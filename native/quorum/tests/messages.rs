//! Tests the encoding of messages, whose bytes come from other members.

use swarmlet_core::mesh::Rng;
use swarmlet_quorum::{Entry, Members, Message, MessageType, decode, encode};

fn message() -> Message {
    let entry = |index| Entry {
        term: 7,
        index,
        data: vec![1, 2, 3],
        context: vec![9; 16],
        ..Entry::default()
    };
    let mut made = Message {
        msg_type: MessageType::MsgAppend,
        to: 2,
        from: 1,
        entries: vec![entry(40), entry(41)],
        ..Message::default()
    };
    made.snapshot.metadata.conf_state = Members::from(([1, 2, 3], [4]));
    made
}

#[test]
fn a_message_is_read_as_it_was_written() {
    assert_eq!(decode::<Message>(&encode(&message())), Ok(message()));
}

#[test]
fn a_part_of_a_message_and_one_with_more_behind_it_are_refused() {
    let mut bytes = encode(&message());
    for end in 0..bytes.len() {
        assert!(decode::<Message>(&bytes[..end]).is_err(), "{end} bytes");
    }
    bytes.push(0);
    assert!(decode::<Message>(&bytes).is_err());
}

#[test]
fn damaged_bytes_are_refused_or_mean_what_they_say() {
    let (whole, mut rng) = (encode(&message()), Rng::new(1));
    for _ in 0..20_000 {
        let mut bytes = whole.clone();
        for _ in 0..=rng.below(3) {
            let at = rng.below(bytes.len());
            bytes[at] = rng.next() as u8;
        }
        if let Ok(read) = decode::<Message>(&bytes) {
            assert_eq!(encode(&read), bytes);
        }
    }
}
