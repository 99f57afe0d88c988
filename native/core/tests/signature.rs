//! Ed25519: strict on vectors that fool careless verifiers; batches have the same results (T2).
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod common;

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use proptest::prelude::*;
use sha2::{Digest, Sha512};
use swarmlet_core::signature::{Signed, verify, verify_batch};

#[test]
fn t2_every_vector_gets_its_verdicts() {
    let vectors = common::vectors("signatures.txt");
    let good = part(&vectors, "good-1");
    let names: Vec<_> = vectors
        .keys()
        .filter_map(|name| name.strip_suffix(".verdicts"))
        .collect();
    assert!(names.len() >= 90, "{} vectors", names.len());
    for name in names {
        let case = part(&vectors, name);
        let [one, batch] = vectors[&format!("{name}.verdicts")][..] else {
            panic!("{name}")
        };
        assert_eq!(
            verify(case.key, case.message, case.signature),
            one == 1,
            "{name} alone"
        );
        assert_eq!(verify_batch(&[case]), batch == 1, "{name} as a batch");
        assert_eq!(
            verify_batch(&[good, case, good]),
            batch == 1,
            "{name} in a batch"
        );
        assert_eq!(
            verify_batch(&[case, case, case]),
            batch == 1,
            "{name} three times"
        );
    }
}

/// Verifies with the library's own strict function, which the product does not use. That function accepts unreduced
/// keys.
fn library_takes(item: &Signed<'_>) -> bool {
    let (Ok(key), Ok(signature)) = (item.key.try_into(), Signature::from_slice(item.signature))
    else {
        return false;
    };
    VerifyingKey::from_bytes(key)
        .is_ok_and(|key| key.verify_strict(item.message, &signature).is_ok())
}

#[test]
fn t2_the_librarys_strict_verification_agrees() {
    let vectors = common::vectors("signatures.txt");
    for name in vectors
        .keys()
        .filter_map(|name| name.strip_suffix(".verdicts"))
    {
        let case = part(&vectors, name);
        assert_eq!(
            library_takes(&case),
            verify(case.key, case.message, case.signature),
            "{name}"
        );
    }
}

/// Signs as the owner of a key can: with components of small order on top of the key and of R.
fn twisted(number: u32, on_key: EdwardsPoint, on_r: EdwardsPoint) -> ([u8; 32], Vec<u8>) {
    let hash =
        |parts: &[&[u8]]| Scalar::from_bytes_mod_order_wide(&Sha512::digest(parts.concat()).into());
    let number = number.to_be_bytes();
    let (secret, nonce) = (hash(&[b"key", &number]), hash(&[b"nonce", &number]));
    let key = (EdwardsPoint::mul_base(&secret) + on_key).compress().0;
    let r = (EdwardsPoint::mul_base(&nonce) + on_r).compress().0;
    let s = nonce + hash(&[&r, &key, b"message"]) * secret;
    (key, [r, s.to_bytes()].concat())
}

#[test]
fn t2_components_of_small_order_get_the_verdict_of_the_plain_equation() {
    let mut taken = 0;
    for number in 0..64 * 64 {
        let small = |at: u32| EIGHT_TORSION[at as usize % 8];
        let (key, signature) = twisted(number, small(number), small(number / 8));
        let item = Signed {
            key: &key,
            message: b"message",
            signature: &signature,
        };
        let holds = verify(item.key, item.message, item.signature);
        assert_eq!(holds, library_takes(&item), "signature {number}");
        taken += u32::from(holds);
    }
    // The components cancel each other in one of eight signatures.
    assert!((400..620).contains(&taken), "{taken}");
}

fn part<'a>(vectors: &'a std::collections::BTreeMap<String, Vec<u8>>, name: &str) -> Signed<'a> {
    Signed {
        key: &vectors[&format!("{name}.key")],
        message: &vectors[&format!("{name}.message")],
        signature: &vectors[&format!("{name}.signature")],
    }
}

/// Signatures by `signers` keys in turn.
fn signed(count: usize, signers: u8) -> Vec<(Vec<u8>, Vec<u8>, Vec<u8>)> {
    (0..count)
        .map(|number| {
            let key = SigningKey::from_bytes(&[number as u8 % signers; 32]);
            let message = format!("statement {number}").into_bytes();
            let signature = key.sign(&message).to_bytes().to_vec();
            (key.verifying_key().to_bytes().to_vec(), message, signature)
        })
        .collect()
}

fn refer(owned: &[(Vec<u8>, Vec<u8>, Vec<u8>)]) -> Vec<Signed<'_>> {
    owned
        .iter()
        .map(|(key, message, signature)| Signed {
            key,
            message,
            signature,
        })
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn t2_a_batch_holds_when_all_hold_and_fails_when_one_fails(
        count in 1usize..80, signers in 1u8..8, which: prop::sample::Index, part in 0usize..3, at: prop::sample::Index, bit in 0u8..8,
    ) {
        let mut items = signed(count, signers);
        prop_assert!(verify_batch(&refer(&items)));
        let (key, message, signature) = &mut items[which.index(count)];
        let damaged = [key, message, signature][part].as_mut_slice();
        damaged[at.index(damaged.len())] ^= 1 << bit;
        prop_assert!(!verify_batch(&refer(&items)));
        for item in refer(&items) {
            prop_assert_eq!(verify(item.key, item.message, item.signature), library_takes(&item));
        }
        prop_assert!(items.iter().any(|(key, message, signature)| !verify(key, message, signature)));
    }

    #[test]
    fn t2_swapped_messages_are_refused(count in 2usize..40, signers in 1u8..4) {
        let mut items = signed(count, signers);
        let first = items[0].1.clone();
        items[0].1 = std::mem::replace(&mut items[count - 1].1, first);
        prop_assert!(!verify_batch(&refer(&items)));
    }

    #[test]
    fn random_bytes_never_panic(key in prop::collection::vec(any::<u8>(), 0..40), signature in prop::collection::vec(any::<u8>(), 0..70)) {
        prop_assert!(!verify(&key, b"message", &signature));
        let item = Signed { key: &key, message: b"message", signature: &signature };
        prop_assert!(!verify_batch(&[item]));
    }
}

#[test]
fn an_empty_batch_holds() {
    assert!(verify_batch(&[]));
}
