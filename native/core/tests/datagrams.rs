//! Datagrams in a stream.
#![allow(missing_docs, clippy::unwrap_used, clippy::panic)]

use proptest::prelude::*;
use swarmlet_core::datagrams::{MOST, Reader, write};

proptest! {
    #[test]
    fn datagrams_arrive_whole_however_the_stream_is_cut(
        sent in prop::collection::vec((any::<u32>(), prop::collection::vec(any::<u8>(), 0..300)), 0..20),
        cuts in prop::collection::vec(1..50_usize, 1..20),
    ) {
        let mut stream = Vec::new();
        for (client, data) in &sent {
            prop_assert!(write(&mut stream, *client, data));
        }
        let (mut reader, mut received) = (Reader::default(), Vec::new());
        let mut rest = stream.as_slice();
        for cut in cuts.iter().cycle() {
            let (part, after) = rest.split_at((*cut).min(rest.len()));
            reader.read(part, |client, data| received.push((client, data.to_vec())));
            rest = after;
            if rest.is_empty() {
                break;
            }
        }
        prop_assert_eq!(received, sent);
    }

    #[test]
    fn any_bytes_are_datagrams(parts in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..2000), 0..50)) {
        let (mut reader, mut taken) = (Reader::default(), 0);
        for part in &parts {
            reader.read(part, |_, data| taken += data.len() + 6);
        }
        let all: usize = parts.iter().map(Vec::len).sum();
        prop_assert!(taken <= all && all - taken < 6 + MOST);
    }
}

#[test]
fn a_datagram_that_no_length_fits_is_left_out() {
    let mut out = Vec::new();
    assert!(!write(&mut out, 1, &vec![0; MOST + 1]));
    assert!(out.is_empty());
}
